import RaftCore
import RaftServer
import RaftTransport

/// Evicts keys through the log while this node's data is larger than its limit.
///
/// The size of the data isn't replicated, so every node does this for itself. The cluster thereby evicts for the one
/// with the largest excess. The state machine ignores an eviction that another one has overtaken.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class Evictor: @unchecked Sendable {
  /// The settings that this node had applied at the last ``refresh()``.
  private(set) var settings = ClusterSettings() {
    didSet { bytesMax = settings.dataBytesMax(own: nil) ?? .max }
  }
  /// The limit on the data in those settings, which each request needs.
  private var bytesMax = Int.max
  /// Whether an eviction is being chosen or proposed, or a tick that reclaims.
  private(set) var isRunning = false
  /// Whether the policy found no key to evict the last time.
  private(set) var isStuck = false
  /// Runs after each eviction, and after the attempt that ends a series of them.
  var afterRound: () -> Void = {}
  private var summary: KeyValueShortcuts?
  private var size: DataSize?
  /// The times at which the current series of excesses began, and at which one was last seen, in milliseconds.
  private var pressure: (first: UInt64, last: UInt64)?

  var policy: DataPolicy {
    DataPolicy(bytesMax: settings.dataBytesMax(own: nil), evicts: makesRoom)
  }

  func attach(to replica: KeyValueReplica) {
    (summary, size) = (replica.shortcuts as? KeyValueShortcuts, replica.dataSize)
  }

  func refresh() {
    if let latest = summary?.settings, latest != settings { (settings, isStuck) = (latest, false) }
  }

  /// Whether the data exceeds any limit.
  var isOverLimit: Bool {
    guard let size else { return false }
    return size.bytes > min(bytesMax, size.limit ?? .max)
  }

  /// Whether evictions bring the data within all limits. They don't follow a limit that may soon rise again.
  /// Counter-example: another program fills the disk for ten seconds, and an idle cache loses most of its keys.
  var makesRoom: Bool {
    settings.policy != .noEviction && !isStuck && size?.limit ?? .max >= target
  }

  /// The size down to which keys are evicted.
  private var target: Int { min(bytesMax, size?.lastingLimit ?? .max) }

  /// The target, and the bytes beyond it; nil if there are none.
  private var excess: (limit: Int, bytes: Int)? {
    guard let size else { return nil }
    let (limit, bytes) = (target, size.bytes)
    return bytes > limit ? (limit, bytes - limit) : nil
  }

  /// Whether the data exceeds the limit by a twentieth, although keys can be evicted.
  var isFarOver: Bool {
    guard let excess, settings.policy != .noEviction, !isStuck else { return false }
    return excess.bytes > excess.limit / 20
  }

  /// Whether the data is too large, and only the members of removed collections can make room.
  var needsReclaiming: Bool { isOverLimit && !makesRoom && summary?.hasGarbage == true }

  /// Whether keys have to be evicted, and can be.
  var hasWork: Bool { settings.policy != .noEviction && !isStuck && excess != nil }

  /// Returns whether to wait for the other nodes to report their reads, which the first eviction after a quiet second
  /// does. Counter-example: a client reads old keys at one node and then writes at another, which evicts just those.
  private func awaitsReports(at now: UInt64) -> Bool {
    let first = pressure.flatMap { now - $0.last < 1_000 ? $0.first : nil } ?? now
    pressure = (first, now)
    return settings.policy.followsUse && !isStuck && !isFarOver && now - first < 3 * ReadReporter.period
  }

  /// Starts to reclaim or evict, if that is needed and allowed.
  func start(on replica: KeyValueReplica) {
    if !isRunning, needsReclaiming { return propose(.tick, on: replica) }
    guard !isRunning, settings.policy != .noEviction else { return }
    guard let limit = excess?.limit else {
      isStuck = false
      return
    }
    guard !awaitsReports(at: replica.loop.milliseconds) else { return }
    isRunning = true
    replica.read(.run([ReservedCall.victims(bytesMax: limit).call]), .linearizable, within: nil) {
      [self] answer in
      guard case .success(.replies(let replies)) = answer else { return end() }
      // Counter-example to trusting `limit`: it is lifted while the read waits, so the choice is newer than that change.
      refresh()
      guard target == limit else { return goOn(on: replica) }
      // Clients are served between the steps of a search.
      if replies == [ReservedCall.undecided] { return replica.loop.async { self.goOn(on: replica) } }
      isStuck = replies == [.null]
      guard case .bulk(let word)? = replies.first else { return end() }
      propose(.run([KeyValueCall(namespace: [], arguments: [word])]), on: replica)
    }
  }

  private func propose(_ command: KeyValueCommand, on replica: KeyValueReplica) {
    isRunning = true
    replica.propose(command, within: nil) { [self] outcome in
      guard case .success = outcome else { return end() }
      goOn(on: replica)
    }
  }

  private func goOn(on replica: KeyValueReplica) {
    isRunning = false
    start(on: replica)
    afterRound()
  }

  private func end() {
    isRunning = false
    afterRound()
  }
}
