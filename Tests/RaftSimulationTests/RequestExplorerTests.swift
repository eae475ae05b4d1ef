import RaftServer
import RaftTestSupport
import Testing

@testable import RaftExplorer

@Suite("Every timing of a few requests and faults", .long)
struct RequestExplorerTests {
  @Test("a write runs once and is answered, whichever frame is lost")
  func lostFrame() throws {
    let report = try RequestExplorer(RequestPlan("short", .write, .loseFrame)).run()
    #expect(report.violation == nil, "\(report)")
    // At each of the three nodes, a write needs at least two appends and two replies.
    #expect(report.completeRuns >= 12)
  }

  /// Returns the name of the rule that `events` break, after two writes have begun at the first node.
  private func brokenRule(_ events: (inout RequestInvariants) throws -> Void) -> Substring? {
    var rules = RequestInvariants()
    rules.begin(1, at: 0, excused: [.notExecuted(.deadline)])
    rules.begin(2, at: 0)
    guard case .failure(let error) = Result(catching: { try events(&rules) }) else { return nil }
    return "\(error)".prefix { $0 != ":" }
  }

  @Test("each broken promise is reported by its name")
  func rules() {
    func answers(_ completions: FinishedWriteResult<CommandListMachine>..., thenRead count: Int? = nil)
      -> Substring?
    {
      brokenRule { rules in
        try rules.check([2, 1])
        for completion in completions { try rules.check(completion, at: 0) }
        guard let count else { return }
        rules.begin(3, at: 0)
        try rules.check(read: 3, count: count, at: 0)
      }
    }
    let second = FinishedWriteResult<CommandListMachine>.write(ticket: 2, .success(.outcome(1)))
    let found = [
      answers(second, thenRead: 1), answers(second, thenRead: 0),
      answers(second, second), answers(.write(ticket: 2, .success(.outcome(2)))),
      answers(second, .write(ticket: 1, .success(.outcome(2)))),
      answers(.write(ticket: 2, .failure(.unknown(.deadline)))),
      answers(.write(ticket: 1, .failure(.notExecuted(.deadline)))), brokenRule { try $0.check([1, 1]) },
      brokenRule { for journal in [[1], [2]] { try $0.check(journal) } },
    ]
    let expected: [Substring?] = [
      nil, "current reads", "own outcome", "own outcome", "order of writes", "availability", "exactly once",
      "exactly once", "state-machine safety",
    ]
    #expect(found == expected)
  }
}
