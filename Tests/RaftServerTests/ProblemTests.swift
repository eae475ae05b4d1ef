import Foundation
import RaftCore
import RaftTestSupport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport
@testable import RaftServer

@Suite("The list of problems")
struct ProblemTests {
  private func manual(_ name: String) throws -> String {
    let folder = URL(filePath: #filePath).deletingLastPathComponent()
    return try String(contentsOf: folder.appending(path: "../../Docs/operating/\(name)"), encoding: .utf8)
  }

  @Test(
    "each problem is in the manual, and sets a metric that an alert covers", arguments: ProblemKind.allCases)
  func covered(_ kind: ProblemKind) throws {
    let isExplained = try manual("troubleshooting.md").contains("`\(kind.rawValue)`")
    #expect(isExplained)
    let alerts = try manual("alerts.yml")
    guard let signal = kind.signal else { return #expect(alerts.contains("code: \(kind.rawValue),")) }
    let row = try manual("monitoring.md").split(separator: "\n").first {
      $0.hasPrefix("| `\(signal.rawValue)` |")
    }
    #expect(signal == kind || row?.contains("`\(kind.rawValue)`") == true)
    let severity = #"severity="\#(signal.severity.rawValue)""#
    #expect(alerts.contains("(raftnode_problem{\(severity)} * on (job, instance)"))
    for problems in [[], [Problem(signal, at: nil, "")]] {
      var metrics = PrometheusText()
      metrics.write(problems: problems)
      #expect(
        metrics.text.contains(
          #"raftnode_problem{code="\#(signal.rawValue)",\#(severity)} \#(problems.count)"#))
    }
  }

  @Test("the metrics have the backlogs and the crashed commands of the status")
  func waitingWork() {
    var (status, metrics) = (NodeStatus(), PrometheusText())
    (status.outboxes, status.timers) = ([OutboxBacklog(name: "mail", count: 7, limit: 10)], 3)
    status.crashedCommands = Array(repeating: CrashedCommand(), count: 3)
    status.crashedCommands[0].isSkipped = true
    metrics.write(status)
    let lines = [
      #"outbox_events{name="mail"} 7"#, #"outbox_limit_events{name="mail"} 10"#, "timers 3",
      #"crashed_commands{state="waiting"} 2"#, #"crashed_commands{state="skipped"} 1"#,
    ]
    for line in lines { #expect(metrics.text.contains("\nraftnode_\(line)\n")) }
  }

  @Test(
    "a replica of any machine shows a raised problem in its status, verdict and metrics until it ends",
    .realTime)
  func embedded() async throws {
    let replica = try await Replica.start(Register(), at: reservedAddress(), store: .memory())
    try await replica.ready()
    let problem = Problem(.clock, at: nil, "It is late.", advice: "Set it.")
    for expected in [[problem], []] {
      replica.raise(problem, for: expected.isEmpty ? 0 : nil)
      let (verdict, metrics) = replica.onLoop { (replica.verdict, replica.metricsText().text) }
      #expect(replica.currentStatus.problems == expected && verdict.problems == expected)
      #expect(metrics.contains(#"raftnode_problem{code="clock",severity="warning"} \#(expected.count)"#))
    }
    await replica.stop()
  }

  /// Returns the seconds at which a node reports a problem, if `change` runs before each of its looks.
  private func seconds(
    with kind: ProblemKind, _ change: (UInt64, inout RecurringProblemDetector, inout NodeStatus) -> Void
  )
    -> [UInt64]
  {
    var (watch, board, status) = (RecurringProblemDetector(), ActiveProblems(), NodeStatus())
    status.leaderAddress = "n:1"
    return (1...600).filter { second in
      change(second, &watch, &status)
      watch.look(at: status, refused: 0, now: second * 1_000, on: &board)
      return board.own(at: second * 1_000).contains { $0.kind == kind }
    }
  }

  @Test("a leader that is deposed again and again is reported, but not rare elections or transfers")
  func elections() {
    func reported(_ losses: [UInt64], areAsked: Bool = false) -> [UInt64] {
      seconds(with: .frequentElections) { second, watch, _ in
        if areAsked, losses.contains(second) { watch.transferredAt = second * 1_000 }
        watch.note(losses.contains(second) ? ReplicaRole.follower : .leader)
      }
    }
    #expect(reported([10, 30, 50]) == Array(50..<110))
    #expect(reported([10, 200, 400, 590]).isEmpty && reported([10, 30, 50], areAsked: true).isEmpty)
  }

  @Test("writes that keep failing are reported, but not a single burst")
  func writes() {
    let reported = seconds(with: .writesFailing) { second, watch, _ in
      watch.hasWriteFailed = [5, 6, 100, 110, 120].contains(second)
    }
    #expect(reported == Array(120..<135))
  }

  @Test("a node that stands still is behind, but not one that follows a steady load or catches up")
  func lag() {
    func reported(_ applied: (UInt64) -> UInt64) -> [UInt64] {
      seconds(with: .behind) { second, _, status in
        (status.commitIndex, status.appliedIndex) = (
          LogIndex(9_000 + 100 * second), LogIndex(applied(second))
        )
      }
    }
    #expect(reported { $0 < 20 ? 9_000 : 9_000 + 100 * $0 } == Array(6..<20))
    #expect(reported { 8_950 + 100 * $0 }.isEmpty && reported { 110 * $0 }.isEmpty)
  }
}
