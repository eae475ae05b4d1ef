import RaftServer

/// Words the differences of a node's provision file for `status`, and decides whether they are a problem or only a note.
struct ProvisionDifferenceReporter {
  struct StatusMessage {
    var what: String
    var advice: String
    var isProblem: Bool
  }

  /// The time for which copies may differ, because a new file reaches one node after the other.
  private static let grace = Duration.seconds(600)

  private var differingSince: ContinuousClock.Instant?

  /// Returns nil if nothing differs. A change by a command is never a problem: it is how an operator reacts to an incident.
  mutating func finding(in outcome: ProvisionReconciler.Outcome, at now: ContinuousClock.Instant)
    -> StatusMessage?
  {
    differingSince = outcome.otherNodes.isEmpty ? nil : differingSince ?? now
    guard !outcome.differing.isEmpty else { return nil }
    let other =
      outcome.otherNodes.isEmpty ? "the cluster" : "the copy at \(TextFormatting.list(outcome.otherNodes))"
    return StatusMessage(
      what:
        "its copy \(outcome.isHeld ? "is held back, because it may be stale. It " : "")differs from \(other) in "
        + ProvisionItemKey.text(of: outcome.differing),
      advice: Self.advice(on: outcome),
      isProblem: outcome.isHeld || now - (differingSince ?? now) >= Self.grace)
  }

  private static func advice(on outcome: ProvisionReconciler.Outcome) -> String {
    guard outcome.otherNodes.isEmpty else {
      return
        "Give all nodes the same file and password files. A return to an earlier value takes effect once all members have it; "
        + "if one of them is down, make that change with a command."
    }
    return outcome.isHeld
      ? "A former member had a newer copy. Put its values into the files of all nodes, or undo them with a command."
      : "A command or another node has changed the cluster. Put that change into the files of all nodes, or undo it. "
        + "Otherwise, this node overwrites it when it restarts or its file changes."
  }
}
