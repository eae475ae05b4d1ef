import RaftCore

/// Finds a cluster's time that differs from its members' clocks, and computes its correction.
final class ClusterClockCorrector {
  /// The largest error that is no problem, in milliseconds. Clocks that count as equal may differ by half of it.
  private static var timeErrorMax: UInt64 { 2 * ClusterHealthVerdict.clockMillisecondsMax }

  private let context: HostComponentContext
  private let machine: any AnyMachineAdapter

  init(_ context: HostComponentContext, machine: any AnyMachineAdapter) {
    self.context = context
    self.machine = machine
  }

  var offset: LogToWallClockOffset { context.running?.driver.timeOffset ?? .zero }

  /// Returns the problem of the cluster's time, if this node leads.
  func problem(_ status: NodeStatus) -> Problem? {
    guard context.running?.driver.isLeader == true, let error = context.running?.driver.timeError,
      error.magnitude > Self.timeErrorMax, context.running?.driver.areClocksSettled == true
    else { return nil }
    // Readings that wait on a narrow link make the other clocks look slow.
    let delay = (status.activeMembers.compactMap(\.roundTripMicroseconds).max() ?? 0) / 1_000
    guard error.magnitude > Self.timeErrorMax + delay else { return nil }
    let (distance, harm) = error > 0 ? ("ahead of", "early") : ("behind", "late")
    let effect =
      machine.hasShortcuts
      ? "keys keep their remaining lifetimes"
      : "that moves ApplyContext.timeOfDay, and never ApplyContext.time"
    return Problem(
      .clusterTime, at: nil,
      "The cluster's time is \(TextFormatting.time(error.magnitude)) \(distance) the clocks of its members, "
        + "so whatever expires at a given date does so too \(harm).",
      advice: "If the clocks are wrong, set them. If they are right, correct the cluster's time; \(effect):",
      commands: [TextFormatting.command("raftnode", "clock", "correct", "--ip", status.address)])
  }

  /// Returns the offset that sets the cluster's time of day to the clocks that most members agree on; nil if the time is
  /// right. Call this only while the state is current.
  func correctedOffset() -> Result<LogToWallClockOffset?, ReplicaError> {
    guard let error = context.withDriver({ $0.areClocksSettled ? $0.timeError : nil }) ?? nil else {
      return .failure(.notExecuted(.notReady))
    }
    guard error.magnitude > ClusterHealthVerdict.clockMillisecondsMax else { return .success(nil) }
    // The entry has the whole offset. With a difference, two operators at once would correct the time twice.
    return .success(LogToWallClockOffset(milliseconds: offset.milliseconds &- error))
  }
}
