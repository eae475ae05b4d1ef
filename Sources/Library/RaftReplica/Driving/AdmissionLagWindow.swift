import RaftCore

/// The entries that this node has applied most recently, about `unappliedBytesMax` of them.
///
/// It measures lag in bytes for the ``AdmissionController``: a member that hasn't reached the window is about to drop entries.
struct AdmissionLagWindow: Sendable {
  private static var stepCount: Int { 8 }

  /// The last entry of each recent step.
  private var steps: [LogIndex] = []
  private var bytesSinceStep = 0
  /// The entry before the window.
  private(set) var start = LogIndex.zero

  mutating func add(_ bytes: Int) { bytesSinceStep += bytes }

  /// Ends a step at the last applied entry if one is due, and returns whether it was.
  mutating func step(at index: LogIndex, windowBytes: Int) -> Bool {
    let stepBytes = max(windowBytes / Self.stepCount, 1 << 20)
    guard bytesSinceStep >= stepBytes else { return false }
    while bytesSinceStep >= stepBytes {
      bytesSinceStep -= stepBytes
      steps.append(index)
      if steps.count > Self.stepCount { start = steps.removeFirst() }
    }
    return true
  }
}

extension DriverCore {
  /// Returns whether every reachable majority includes a voter that hasn't reached the ``AdmissionLagWindow``.
  mutating func isMajorityLagging() -> Bool {
    let (situation, voters) = (situation, node.configuration.voters)
    var (lagging, current) = (0, 0)
    for voter in voters where voter == id || links.isReachable(voter, now: now.ticks) {
      if let note = checks.note(of: voter, in: situation), note.applied < machine.window.start {
        lagging += 1
      } else {
        current += 1
      }
    }
    return lagging > 0 && current <= voters.count / 2
  }
}
