import Dispatch
import RaftCore
import RaftTransport

/// Attacks the nodes of a running cluster while it measures how well they serve an honest client.
///
/// `@unchecked Sendable` because threads change shared state only on `queue`.
final class ClusterFuzzRun: @unchecked Sendable {
  private static let latencyMax = 100.0

  private let nodes: [Endpoint]
  private let isPatient: Bool
  private let honest: HonestClient
  private let hostile: [HostileClient]
  private let queue = DispatchQueue(label: "troubles")
  private var foundProblems: [String] = []
  private var isOver = false

  /// - Parameter isPatient: Whether only a node that no longer answers counts as a failure.
  init(_ nodes: [Endpoint], seed: UInt64, isPatient: Bool) {
    (self.nodes, self.isPatient) = (nodes, isPatient)
    honest = HonestClient(nodes)
    hostile = nodes.enumerated().flatMap { number, node in
      (0..<3).map { HostileClient(node, speaksJSON: $0 == 0, seed: seed &* 1_000 &+ UInt64(3 * number + $0)) }
    }
  }

  /// Runs for a given time and prints the results.
  ///
  /// - Returns: Whether all nodes are alive, the leader hasn't changed, and the honest client was served in
  ///   time.
  func run(seconds: Int) -> Bool {
    let end = MonotonicClock.milliseconds + Double(seconds) * 1_000
    let group = DispatchGroup()
    func start(_ body: @escaping @Sendable () -> Void) {
      let queue = DispatchQueue(label: "client")
      queue.async(group: group) { body() }
    }
    start { [self] in honest.run(until: end) }
    start { [self] in watch(until: end) }
    for client in hostile {
      start { [self] in client.run(until: end) { self.queue.sync { self.isOver } } }
    }
    group.wait()
    return report()
  }

  private func tell(_ finding: String, isEnd: Bool = false) {
    queue.sync {
      if !foundProblems.contains(finding) { foundProblems.append(finding) }
      isOver = isOver || isEnd
    }
  }

  /// Asks all nodes for the leader twice a second.
  private func watch(until end: Double) {
    var term: UInt64?
    while MonotonicClock.milliseconds < end - 500 {
      for node in nodes {
        // A busy node may reject one connection.
        guard let found = status(of: node) ?? status(of: node) else {
          tell("\(node) does not answer", isEnd: true)
          return
        }
        if let known = term, found > known { tell("the leader changed: term \(known) became term \(found)") }
        term = max(term ?? found, found)
      }
      MonotonicClock.sleep(until: MonotonicClock.milliseconds + 500)
    }
  }

  private func status(of node: Endpoint) -> UInt64? {
    guard let socket = NodeSocket(node, patienceSeconds: 10),
      socket.send(Bytes("{\"type\":\"status\"}\n".utf8)),
      let line = socket.receive(through: [0x0A])
    else { return nil }
    let text = String(decoding: line, as: UTF8.self)
    guard let field = text.firstRange(of: "\"term\":") else { return nil }
    return UInt64(text[field.upperBound...].prefix { $0.isNumber })
  }

  private func report() -> Bool {
    func rounded(_ milliseconds: Double) -> String { "\((milliseconds * 10).rounded() / 10) ms" }
    let slow = honest.latency(0.99)
    print(
      "\(hostile.reduce(0) { $0 + $1.sent }) hostile commands; \(honest.latencies.count) honest requests: "
        + "p50 \(rounded(honest.latency(0.5))), p99 \(rounded(slow)), max \(rounded(honest.latency(1)))")
    for (error, count) in honest.errors.sorted(by: { $0.key < $1.key }) { print("\(count) times: \(error)") }
    if slow > Self.latencyMax, !isPatient {
      tell("one in a hundred honest requests took longer than \(Int(Self.latencyMax)) ms")
    }
    for finding in foundProblems { print("! \(finding)") }
    if isOver {
      for client in hostile {
        for batch in client.last { print("sent before: \(Corpus.escaped(Bytes(batch.prefix(2_000))))") }
      }
    }
    return isPatient ? !isOver : foundProblems.isEmpty
  }
}
