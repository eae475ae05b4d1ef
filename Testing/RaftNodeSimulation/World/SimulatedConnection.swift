import RaftCore
import RaftKVMachine
import RaftSimulation

/// A client's connection to a node of a ``SimulatedCluster``. Time passes while it waits.
package final class SimulatedConnection {
  private let socket: SimulatedSocket
  private let timeline: SimulationTimeline
  private var reader = StrictReplyReader()

  init(_ socket: SimulatedSocket, on timeline: SimulationTimeline) {
    (self.socket, self.timeline) = (socket, timeline)
  }

  package func close() { socket.close() }

  /// Sends inline commands of Redis, and returns the next reply or message; nil if none arrives in time.
  @discardableResult
  package func call(_ lines: String...) -> Reply? {
    send(lines.flatMap { "\($0)\r\n".utf8 }, within: 15_000) { try $0.nextReply(version: 2) }
  }

  /// Sends inline commands without letting time pass. ``call(_:)`` without any then returns their replies.
  package func post(_ lines: String...) {
    _ = lines.flatMap { "\($0)\r\n".utf8 }.withUnsafeBytes { socket.send($0) }
  }

  func send<Value>(_ bytes: Bytes, within milliseconds: Int, read: (inout StrictReplyReader) throws -> Value?)
    -> Value?
  {
    let end = timeline.now + .milliseconds(milliseconds)
    timeline.run(until: end) { socket.isWritable }
    if !bytes.isEmpty { _ = bytes.withUnsafeBytes { socket.send($0) } }
    do {
      while true {
        if let value = try read(&reader) { return value }
        guard timeline.run(until: end, or: { socket.isReadable }) else { return nil }
        let arrived = socket.take(atMost: .max)
        if arrived.isEmpty { return nil }
        reader.append(arrived)
      }
    } catch {
      timeline.fail("a reply is malformed: \(error)")
      return nil
    }
  }
}
