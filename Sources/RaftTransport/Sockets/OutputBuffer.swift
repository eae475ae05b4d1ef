import RaftCore

/// Written data that the system has not accepted yet.
struct OutputBuffer {
  private var bytes: Bytes = []
  private var start = 0

  /// The maximum number of sent bytes kept in memory, unless more than that are waiting.
  private static let sentBytesKept = 4 << 10

  var count: Int { bytes.count - start }
  var isEmpty: Bool { count == 0 }

  /// Appends bytes. If the buffer is empty, they are not copied.
  mutating func append(_ more: Bytes) {
    if isEmpty {
      bytes = more
      start = 0
      return
    }
    bytes.append(contentsOf: more)
  }

  mutating func removeFirst(_ sent: Int) {
    start += sent
    if isEmpty {
      self = OutputBuffer()
    } else if start > Self.sentBytesKept, start >= count {
      // A new array is needed, because the old one would keep its memory.
      bytes = Bytes(bytes[start...])
      start = 0
    }
  }

  /// Passes as much data to the system as it accepts in one call.
  func send(on descriptor: Int32, of loop: EventLoop) -> SocketCallResult {
    bytes.withUnsafeBytes {
      Socket.send(UnsafeRawBufferPointer(rebasing: $0[start...]), on: descriptor, of: loop)
    }
  }
}
