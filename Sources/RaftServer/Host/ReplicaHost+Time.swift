import RaftCore

// A cluster's time that differs from its members' clocks, and its correction.

extension ReplicaHost {
  /// The largest error that is no problem, in milliseconds. Clocks that count as equal may differ by half of it.
  private static var timeErrorMax: UInt64 { 2 * ClusterVerdict.clockMillisecondsMax }

  var timeOffset: TimeOffset { running?.driver.timeOffset ?? .zero }

  /// Returns the problem of the cluster's time, if this node leads.
  func problemOfTime(_ status: NodeStatus) -> Problem? {
    guard running?.driver.isLeader == true, let error = running?.driver.timeError,
      error.magnitude > Self.timeErrorMax
    else { return nil }
    // Readings that wait on a narrow link make the other clocks look slow.
    let delay = (status.members.compactMap(\.roundTripMicroseconds).max() ?? 0) / 1_000
    guard error.magnitude > Self.timeErrorMax + delay else { return nil }
    let (distance, harm) = error > 0 ? ("ahead of", "early") : ("behind", "late")
    let effect =
      machine.hasShortcuts
      ? "keys keep their remaining lifetimes"
      : "that moves ApplyContext.timeOfDay, and never ApplyContext.time"
    let canCorrect = running?.driver.configuration.level ?? 0 >= FeatureLevel.ofTimeOffsets
    return Problem(
      .clusterTime, at: nil,
      "The cluster's time is \(Prose.time(error.magnitude)) \(distance) the clocks of its members, "
        + "so whatever expires at a given date does so too \(harm).",
      advice: "If the clocks are wrong, set them. If they are right, "
        + (canCorrect ? "" : "finish the upgrade to feature level \(FeatureLevel.ofTimeOffsets), and ")
        + "correct the cluster's time; \(effect):",
      commands: [Prose.command("raftnode", "clock", "correct", "--ip", status.address)])
  }

  /// Sets the cluster's time of day to the clocks that most members agree on. The handler learns whether it was wrong.
  func correctTime(then handler: @escaping (Result<Bool, ReplicaError>) -> Void) {
    whenCurrent(within: nil) { [self] result in
      if case .failure(let error) = result { return handler(.failure(error)) }
      proposeCorrection(then: handler)
    }
  }

  private func proposeCorrection(then handler: @escaping (Result<Bool, ReplicaError>) -> Void) {
    guard let error = withDriver({ $0.timeError }) ?? nil else {
      return handler(.failure(.notExecuted(.notReady)))
    }
    guard error.magnitude > ClusterVerdict.clockMillisecondsMax else { return handler(.success(false)) }
    // The entry has the whole offset. With a difference, two operators at once would correct the time twice.
    let offset = TimeOffset(milliseconds: timeOffset.milliseconds &- error)
    write(
      .timeOffset, session: .none, level: FeatureLevel.ofTimeOffsets, within: nil,
      command: { offset.encode(into: &$0) }, then: { handler($0.map { _ in true }) })
  }
}
