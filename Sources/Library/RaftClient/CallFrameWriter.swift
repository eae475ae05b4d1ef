import RaftCore
import RaftTransport

/// Collects the frames that one turn of the loop makes for a connection, and sends them in one write.
///
/// `@unchecked Sendable` because it is confined to the loop.
package final class CallFrameWriter: @unchecked Sendable {
  private let connection: StreamConnection
  private var writer = ByteWriter()
  private var isPosted = false
  /// Runs after the write at the end of a turn.
  package var didSend: (() -> Void)?

  package init(for connection: StreamConnection) {
    self.connection = connection
    writer.writeRaw(CallFrame.preface)
  }

  /// The size of the output that the system hasn't accepted yet.
  package var unsentBytes: Int { writer.count + connection.pendingBytes }

  @inline(__always)
  package func add(_ kind: UInt8, id: UInt64, _ body: (inout ByteWriter) -> Void = { _ in }) {
    writer.writeCallFrame(kind, id: id, body)
    guard !exchange(&isPosted, with: true) else { return }
    connection.loop.async { [self] in
      isPosted = false
      send()
      didSend?()
    }
  }

  package func send() {
    connection.write(writer.bytes)
    writer.bytes.removeAll(keepingCapacity: writer.bytes.capacity <= 64 << 10)
  }
}
