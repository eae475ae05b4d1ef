import RaftCore
import RaftTransport
import RaftTwin

/// A client that sends pipelines of requests from ``CommandGenerator`` or ``JSONRequestGenerator`` to a node.
///
/// `@unchecked Sendable` because one thread runs it, and others read it only after that thread has ended.
final class HostileClient: @unchecked Sendable {
  private let node: Endpoint
  private let speaksJSON: Bool
  private var random: FuzzRandom
  private(set) var sent = 0
  /// The most recent pipelines, with the newest at the end. If the node crashed, one of them may be the
  /// cause.
  private(set) var last: [Bytes] = []

  init(_ node: Endpoint, speaksJSON: Bool, seed: UInt64) {
    self.node = node
    self.speaksJSON = speaksJSON
    random = FuzzRandom(seed: seed)
  }

  /// Runs until the given time on the monotonic clock, or until `isOver` returns true.
  func run(until end: Double, _ isOver: () -> Bool) {
    var socket: NodeSocket?
    while MonotonicClock.milliseconds < end, !isOver() {
      socket = socket ?? NodeSocket(node, patienceSeconds: 5)
      guard let current = socket else {
        MonotonicClock.sleep(until: MonotonicClock.milliseconds + 200)
        continue
      }
      let (batch, mark) = speaksJSON ? requests() : commands()
      last.append(batch)
      if last.count > 3 { last.removeFirst() }
      // Some requests end the connection or turn off replies.
      if !current.send(batch) || current.receive(through: mark) == nil { socket = nil }
      MonotonicClock.sleep(until: MonotonicClock.milliseconds + Double(random.below(40)))
    }
  }

  private func commands() -> (Bytes, mark: Bytes) {
    let isTransaction = random.isOne(in: 3)
    let count = 1 + random.below(random.isOne(in: 20) ? 500 : 10)
    var batch = isTransaction ? RedisRequest.bytes("MULTI") : []
    let repeated = random.isOne(in: 10) ? CommandGenerator.command(CommandGenerator.data, &random) : nil
    for _ in 0..<count {
      let infos = random.isOne(in: 20) ? CommandGenerator.all : CommandGenerator.data
      batch += RedisRequest.bytes(repeated ?? CommandGenerator.command(infos, &random))
    }
    if isTransaction { batch += RedisRequest.bytes("EXEC") }
    sent += count
    let mark = "mark-\(random.next())"
    return (batch + RedisRequest.bytes("ECHO \(mark)"), Bytes("\(mark)\r\n".utf8))
  }

  private func requests() -> (Bytes, mark: Bytes) {
    let count = 1 + random.below(10)
    var batch: Bytes = []
    for _ in 0..<count { batch += JSONRequestGenerator.request(&random) + [0x0A] }
    sent += count
    let mark = "mark-\(random.next())"
    return (batch + Bytes("{\"type\":\"ping\",\"id\":\"\(mark)\"}\n".utf8), Bytes(mark.utf8))
  }
}
