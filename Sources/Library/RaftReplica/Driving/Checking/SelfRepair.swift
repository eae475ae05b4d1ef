import RaftCore

/// The rules by which an outvoted node repairs itself, for a machine whose equal states may have different bytes.
///
/// Only a majority with the node's own build counts, because another build may write the same state in another way. A node that is
/// outvoted again right after its repair goes on serving. Otherwise, one unsorted `Set` would take it out for good.
struct SelfRepair: Sendable {
  /// The time from one attempt to the next, in milliseconds.
  private static var retryMilliseconds: Int { 10_000 }

  private let id: NodeID
  /// The version that this node runs, with its build.
  private let version: String
  /// The check that has outvoted this node; nil if the node serves.
  private var verdict: ConsistencyCheckRound?
  /// The entry of the last check that was judged, or of a later state that has replaced this node's.
  private var judgedThrough = EntryID.zero
  /// Whether the state was replaced, and no check has agreed with it since.
  private var isUnconfirmed = false
  private var nextAttempt = Ticks.zero

  init(id: NodeID, version: String) { (self.id, self.version) = (id, version) }

  var isWithdrawn: Bool { verdict != nil }

  /// Draws the conclusions from the checks that are new.
  mutating func judge(_ ledger: ConsistencyCheckTable) -> [ConsistencyCheckEffect] {
    guard let round = ledger.rounds.last(where: { $0.entry > judgedThrough && $0.outvotes(id) != nil }) else {
      return []
    }
    guard round.outvotes(id) == true else {
      (judgedThrough, isUnconfirmed) = (round.entry, false)
      guard verdict.take() != nil else { return [] }
      return [.notify(.reinstated, "the state of this node equals the majority's again"), .updateWithdrawal]
    }
    // More digests of this check may still arrive.
    guard !majority(in: round).isEmpty else { return [] }
    judgedThrough = round.entry
    guard !isUnconfirmed else {
      let text =
        "the state of this node differs again right after its repair, so it goes on serving. Either apply isn't "
        + "deterministic, or equal states have different bytes, as with an unsorted Set"
      return [.notify(.difference, text)]
    }
    guard exchange(&verdict, with: round) == nil else { return [] }
    let text =
      "the state of this node differs from the majority's: it serves no clients until it has repaired itself"
    return [.notify(.outvoted, text), .updateWithdrawal]
  }

  /// Returns the voters that have outvoted this node; none unless they are a majority with its build.
  private func majority(in round: ConsistencyCheckRound) -> [NodeID] {
    let equals = round.answers.filter { $0.version == version }
    let voters = equals.filter { $0.isVoter && round.outvotes($0.node) == false }.map(\.node)
    let isValid =
      equals.contains { $0.node == id } && 2 * voters.count > round.answers.count(where: \.isVoter)
    return isValid ? voters : []
  }

  /// Returns whether a repair should begin now.
  func isDue(among checks: ConsistencyChecker, in node: ConsistencyCheckInputs) -> Bool {
    guard let verdict, node.now >= nextAttempt, !checks.isRunning(in: node) else { return false }
    let round = checks.record.ledger.rounds.first { $0.entry == verdict.entry } ?? verdict
    // Outvoted members take turns in the order of the check. One that doesn't know its verdict yet is about to withdraw.
    for earlier in round.answers.prefix(while: { $0.node != id }) where round.outvotes(earlier.node) == true {
      guard let note = checks.note(of: earlier.node, in: node) else { continue }
      let knowsVerdict = note.ledger.rounds.contains { $0.entry > round.entry || $0 == round }
      if note.isWithdrawn || !knowsVerdict { return false }
    }
    return true
  }

  /// Returns the member to copy; nil if there is none just now.
  func source(among checks: ConsistencyChecker, in node: ConsistencyCheckInputs) -> NodeID? {
    verdict.map(majority)?.first { member in
      checks.note(of: member, in: node).map { $0.version == version && !$0.isWithdrawn } ?? false
    }
  }

  mutating func willAttempt(in node: ConsistencyCheckInputs) {
    nextAttempt = node.deadline(in: Self.retryMilliseconds)
  }

  /// Handles a snapshot that has replaced the state, from a repair or from the leader.
  mutating func didReplaceState(at last: EntryID) -> [ConsistencyCheckEffect] {
    judgedThrough = max(judgedThrough, last)
    guard verdict.take() != nil else { return [] }
    (isUnconfirmed, nextAttempt) = (true, .zero)
    return [.updateWithdrawal]
  }
}
