import RaftCore
import RaftTransport

/// A client that reads and writes a hundred times a second, through each node in turn, and measures the
/// latency.
///
/// `@unchecked Sendable` because one thread runs it, and others read it only after that thread has ended.
final class HonestClient: @unchecked Sendable {
  private static let period = 10.0
  /// The time after the end of a run at which the client gives up the requests that it's behind with.
  private static let lateMax = 10_000.0
  private static let patienceSeconds = 5

  private let nodes: [Endpoint]
  private var sockets: [NodeSocket?]
  private(set) var latencies: [Double] = []
  private(set) var errors: [String: Int] = [:]

  init(_ nodes: [Endpoint]) {
    self.nodes = nodes
    sockets = nodes.map { _ in nil }
  }

  /// Runs until the given time on the monotonic clock.
  func run(until end: Double) {
    var due = MonotonicClock.milliseconds
    var number = 0
    while max(due, MonotonicClock.milliseconds - Self.lateMax) < end {
      MonotonicClock.sleep(until: due)
      let node = number % nodes.count
      let key = "honest\(number % 20)"
      let error = ask(
        node, RedisRequest.bytes(number / nodes.count % 2 == 0 ? "SET \(key) \(number)" : "GET \(key)"))
      // Measure from the time the request was due. While one request hangs, those behind it would have hung
      // as well.
      latencies.append(MonotonicClock.milliseconds - due)
      if let error { errors[error, default: 0] += 1 }
      due += Self.period
      number += 1
    }
  }

  /// Sends a request whose answer contains no line breaks.
  ///
  /// - Returns: A description of the error; nil if the request succeeded.
  private func ask(_ node: Int, _ request: Bytes) -> String? {
    if sockets[node] == nil {
      sockets[node] = NodeSocket(nodes[node], patienceSeconds: Self.patienceSeconds)
      let select = RedisRequest.bytes("SELECT honest")
      if sockets[node]?.send(select) != true || sockets[node]?.receive(through: [0x0A]) == nil {
        sockets[node] = nil
        return "no connection"
      }
    }
    guard let socket = sockets[node], socket.send(request), let line = socket.receive(through: [0x0A]) else {
      sockets[node] = nil
      return "no answer"
    }
    if line.first == UInt8(ascii: "-") { return String(decoding: line.dropLast(2), as: UTF8.self) }
    // This line only contains the length, and the value follows.
    if line.first == UInt8(ascii: "$"), !line.starts(with: "$-1".utf8), socket.receive(through: [0x0A]) == nil
    {
      sockets[node] = nil
      return "no answer"
    }
    return nil
  }

  /// Returns the latency that a given share of the requests didn't exceed, in milliseconds.
  func latency(_ share: Double) -> Double {
    let sorted = latencies.sorted()
    return sorted.isEmpty ? 0 : sorted[min(Int(Double(sorted.count) * share), sorted.count - 1)]
  }
}
