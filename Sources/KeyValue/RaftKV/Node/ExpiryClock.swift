import RaftCore
import RaftServer
import RaftTransport

/// Advances the log's time in an otherwise idle cluster. The leader proposes a tick when a key is about to
/// expire. While any key has an expiry, it also proposes one from time to time, which keeps the time in snapshots and
/// backups current.
///
/// The log's time never goes back, stalls, or jumps, whichever node leads. If there is a leader, a key
/// is removed within some tens of milliseconds of its expiry. A linearizable read that comes sooner proposes its own tick.
///
/// On every node, it also evicts keys while the data is too large, if a `maxmemory-policy` allows it. And it
/// keeps commands within the memory of the members, and versions within the limit on the data.
///
/// `@unchecked Sendable`: confined to the replica's loop.
package final class ExpiryClock: @unchecked Sendable {
  /// The minimum interval between checks for expired keys, in milliseconds.
  private let period: UInt64 = 20
  /// The maximum lag of the log's time while any key can expire, in milliseconds.
  private let lagMax: UInt64 = 500
  /// Counter-example to `unowned`: a node ends, and releases both while a timer of the clock is running.
  private weak let replica: KeyValueReplica?
  private var task: ThrottledTask?
  /// Whether a read of the clock or a tick is under way.
  private var isBusy = false
  private var isLimitingVersions = false
  /// The time before which the clock isn't read again.
  private var nextRead: UInt64 = 0
  private let evictor = Evictor(guardsNamespaces: true)
  private let limiter = MemberMemoryLimiter()
  private let warnings = NamespaceLimitWarner()
  private let reporter: KeyAccessBroadcaster

  /// Starts to advance the clock of a replica, for as long as the replica exists.
  ///
  /// - Parameter replica: The replica. All work happens on its loop.
  package init(of replica: KeyValueReplica) {
    self.replica = replica
    reporter = KeyAccessBroadcaster(on: replica.loop)
    evictor.attach(to: replica)
    replica.loop.async { [weak self] in
      guard let self, let replica = self.replica else { return }
      task = ThrottledTask(following: replica, period: period) { [weak self] in self?.look() }
      reporter.task = task
    }
  }

  /// Tells the state machine if the ``VersionRoom`` has changed.
  private func limitVersions(on replica: KeyValueReplica) {
    guard !isLimitingVersions, let summary = replica.shortcuts as? KeyValueFastPaths, summary.isAvailable
    else { return }
    let room = summary.keepsVersions ? evictor.versionRoom : .free
    guard room != summary.versionRoom, replica.committedLevel >= FeatureLevel.ofVersionRoom else { return }
    isLimitingVersions = true
    replica.propose(.run([InternalOperationCall.limitVersions(room).call]), within: nil) { [weak self] _ in
      self?.isLimitingVersions = false
      self?.task?.runSoon()
    }
  }

  private func look() {
    guard let replica else { return }
    evictor.refresh()
    if evictor.followsUse { reporter.report(to: replica, counting: evictor.followsFrequency) }
    evictor.start(on: replica)
    replica.dataPolicy = evictor.policy
    limiter.look(at: replica)
    if evictor.namespaces.directory.count > 0 { warnings.look(at: replica) }
    // An eviction that fails or waits changes nothing, so nothing else would start the next one.
    if evictor.hasWork(on: replica) { task?.runSoon() }
    guard replica.isLeader else { return }
    limitVersions(on: replica)
    let (loop, begin) = (replica.loop, replica.loop.milliseconds)
    guard !isBusy, begin >= nextRead, !replica.isMachineBusy else { return task?.run(by: nextRead) ?? () }
    isBusy = true
    // The read can be slow, so it neither holds up the loop nor follows the last one at once. Counter-example: the
    // table of expiries lies beside a value of 64 MiB. Each new leader loads that value all the time, and is deposed.
    replica.readStaleSoon(.clock) { [weak self] answer in
      guard let self, let replica = self.replica else { return }
      (isBusy, nextRead) = (false, loop.milliseconds + min(4 * (loop.milliseconds - begin), lagMax))
      guard case .success(.clock(let now, let nextExpiry?)) = answer else { return }
      let time = replica.proposalTime
      let due = min(nextExpiry, now + lagMax)
      guard time >= due else { return task?.run(by: loop.milliseconds + min(due - time, lagMax)) ?? () }
      isBusy = true
      // Counter-example to a shorter deadline than that of clients: with slow disks, every tick counts as a failed write.
      replica.propose(.tick, within: nil) { [weak self] _ in
        self?.isBusy = false
        self?.task?.runSoon()
      }
    }
  }
}
