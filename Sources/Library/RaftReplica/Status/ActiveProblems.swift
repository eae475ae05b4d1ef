import RaftCore
import RaftTransport

extension FrameKind {
  /// The problems that a node has found, as JSON. It sends them once a second, unless there are none.
  static let problems = FrameKind(rawValue: 40)
}

/// The problems that a node has to remember: those of past events, and those that other members have sent.
struct ActiveProblems {
  /// The size of the largest frame that is read.
  static let bytesMax = 64 << 10
  /// The time for which a member's problems count, unless it repeats them.
  private static let heardMilliseconds: UInt64 = 2_500

  /// The node's own remarks, which don't count against its health.
  var notes: [String] = []
  private var raised: [(problem: Problem, until: UInt64)] = []
  private var heard: [(member: NodeID, problems: [Problem], until: UInt64)] = []

  mutating func raise(_ problem: Problem, for milliseconds: UInt64?, at now: UInt64) {
    raised.removeAll { $0.until <= now || $0.problem.isSame(as: problem) }
    raised.append((problem, milliseconds.map { now + $0 } ?? .max))
  }

  /// Reports that a limit has turned a client away.
  mutating func raise(rejectionOf limit: String, at address: String, advice: String, now: UInt64) {
    let what =
      "\(address) has rejected clients in the last 30 s, because it reached its limit of \(limit)."
    raise(Problem(.clientsRejected, at: address, what, advice: advice), for: 30_000, at: now)
  }

  mutating func clear(_ kind: ProblemKind) { raised.removeAll { $0.problem.kind == kind } }

  func own(at now: UInt64) -> [Problem] { raised.compactMap { now < $0.until ? $0.problem : nil } }

  mutating func take(_ problems: [Problem], from member: NodeID, at now: UInt64) {
    heard.removeAll { $0.until <= now || $0.member == member }
    heard.append((member, problems, now + Self.heardMilliseconds))
  }

  func problems(of member: NodeID, at now: UInt64) -> [Problem]? {
    heard.first { $0.member == member && now < $0.until }?.problems
  }
}
