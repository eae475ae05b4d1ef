import RaftCore
import RaftStore
import RaftTransport

/// The changes of whole sites that an operator or a program asks for.
///
/// `@unchecked Sendable`: confined to the replica's loop.
struct SiteAdministration: @unchecked Sendable {
  typealias Handler = (Result<Void, MembershipError>) -> Void

  private let context: HostComponentContext
  private let members: MemberAdministration
  private let forks: ForkShell
  private let disk: DiskQueue

  init(_ context: HostComponentContext, members: MemberAdministration, forks: ForkShell, disk: DiskQueue) {
    (self.context, self.members, self.forks, self.disk) = (context, members, forks, disk)
  }

  /// Makes a change. Before one that relies on a standby, a majority of that must store one more entry.
  ///
  /// Counter-example to going by what the leader has heard so far: the cluster is idle, and the standby's disks hang, or its link
  /// has just broken. Once the joint change is in the log, the active site can commit nothing without that standby.
  /// Nor does the leader refuse before that: a healthy member looks late for a moment when writes follow a pause.
  func change(_ change: SiteChange, then handler: @escaping Handler) {
    context.loop.preconditionOnLoop()
    if let obstacle = members.obstacleToLeading { return handler(.failure(obstacle)) }
    guard change.needsProbe,
      context.inputs?.status.sites.contains(where: { $0.name == change.site && !$0.isActive }) == true,
      let probe = context.withDriver({ $0.appendEmptyEntry() })
    else { return awaitStandby(for: change, toStore: .zero, until: 0, then: handler) }
    let deadline = context.loop.milliseconds + 2 * UInt64(context.options.electionMilliseconds)
    awaitStandby(for: change, toStore: probe, until: deadline, then: handler)
  }

  private func awaitStandby(
    for change: SiteChange, toStore probe: LogIndex, until deadline: UInt64,
    then handler: @escaping Handler
  ) {
    switch decide(change, after: probe) {
    case .success(nil): handler(.success(()))
    case .success(let step?):
      members.changeMembers(step.changes, sites: step.policy, within: nil) { [self] result in
        guard case .success = result, !step.isLast else { return handler(result) }
        self.change(change, then: handler)
      }
    case .failure(.waiting) where context.loop.milliseconds < deadline:
      nonisolated(unsafe) let handler = handler
      context.loop.schedule(after: UInt64(context.options.tickMilliseconds)) { [self] in
        awaitStandby(for: change, toStore: probe, until: deadline, then: handler)
      }
    case .failure(let error):
      guard case .waiting = error,
        let step = context.running.flatMap({ change.undoing(in: $0.driver.configuration.sites) })
      else {
        return handler(.failure(error))
      }
      members.changeMembers([], sites: step.policy, within: nil) { _ in handler(.failure(error)) }
    }
  }

  private func decide(_ change: SiteChange, after probe: LogIndex) -> Result<
    SiteChange.Step?, MembershipError
  > {
    Result { () throws(MembershipError) in
      if let obstacle = members.obstacleToLeading { throw obstacle }
      guard let running = context.running, let status = context.inputs?.status else {
        throw .failed(.notExecuted(.notReady))
      }
      // Another request may have revoked a site's right since the probe, and that site must have stored this too.
      let needed = max(probe, running.driver.node.configurationIndex)
      return try change.step(
        in: status, running.driver.configuration, tickMilliseconds: context.options.tickMilliseconds,
        storedThrough: needed, at: running.driver.proposalTime)
    }
  }

  // MARK: - Failovers

  /// Reports a success only once this node has stored it. Otherwise, a power failure could leave the site unfinished after all.
  func failOver(to site: String, then handler: @escaping Handler) {
    nonisolated(unsafe) let handler = handler
    forks.failOver(to: site) { [self] result in
      guard case .success = result else { return handler(result) }
      disk.use { _ throws(StoreError) in
      } then: {
        handler($0.mapError { _ in .failed(.unknown(.stopping)) })
      }
    }
  }
}
