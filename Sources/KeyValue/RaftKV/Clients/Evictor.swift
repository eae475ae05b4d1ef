import RaftCore
import RaftServer
import RaftTransport

/// Evicts keys through the log while this node's data is larger than its limit.
///
/// The size of the data isn't replicated, so every node does this for itself. The cluster thereby evicts for the one
/// with the largest excess. The state machine ignores an eviction that another one has overtaken.
///
/// The size of a namespace with its own limit is replicated, so only the leader evicts for those. The unused part of such a limit
/// counts as data here, as ``ReservedRoom`` describes.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class Evictor: @unchecked Sendable {
  /// The settings that this node had applied at the last ``refresh()``.
  private(set) var settings = ClusterSettings() {
    didSet { bytesMax = settings.dataBytesMax(own: nil) ?? .max }
  }
  private(set) var namespaces = NamespaceSettingsCache.empty
  /// The limit on the data in those settings, which each request needs.
  private var bytesMax = Int.max
  /// Whether an eviction is being chosen or proposed, or a tick that reclaims.
  private(set) var isRunning = false
  /// Whether the policy found no key to evict the last time.
  private(set) var isStuck = false
  /// Runs after each eviction, and after the attempt that ends a series of them.
  var afterRound: () -> Void = {}
  private var summary: KeyValueFastPaths?
  private var size: ReplicaDataUsage?
  /// The times at which the current series of excesses began, and at which one was last seen, in milliseconds.
  private var pressure: (first: UInt64, last: UInt64)?

  /// Whether it also keeps namespaces within their own limits, and whether they have the next turn.
  private let guardsNamespaces: Bool
  private var prefersNamespaces = false

  init(guardsNamespaces: Bool = false) { self.guardsNamespaces = guardsNamespaces }

  /// Whether any policy evicts for the cluster's limit.
  private var mayEvict: Bool {
    guard settings.policy == .noEviction else { return true }
    guard let room = summary?.room, room.holds(in: target), room.overdrawnBytes(in: target) == 0 else {
      return namespaces.directory.evicts
    }
    return namespaces.directory.evictsWithoutLimit
  }

  /// Whether the policy of the cluster, or that of any namespace, follows the use of keys, or counts it.
  var followsUse: Bool { settings.policy.followsUse || namespaces.directory.followsUse }
  var followsFrequency: Bool { settings.policy.followsFrequency || namespaces.directory.followsFrequency }

  var policy: ReportedMaxmemorySettings {
    ReportedMaxmemorySettings(bytesMax: settings.dataBytesMax(own: nil), evicts: makesRoom)
  }

  func attach(to replica: KeyValueReplica) {
    (summary, size) = (replica.shortcuts as? KeyValueFastPaths, replica.dataSize)
  }

  func refresh() {
    if let latest = summary?.settings, latest != settings { (settings, isStuck) = (latest, false) }
    if let latest = summary?.namespaces, latest !== namespaces { namespaces = latest }
  }

  /// Whether the data, with the room that is reserved, exceeds any limit.
  var isOverLimit: Bool {
    // This comes first, so that the size needn't be retained across a call.
    let heldBytes = heldBytes
    guard let size else { return false }
    return size.bytes &+ heldBytes > min(bytesMax, size.limit ?? .max)
  }

  @inline(__always)
  private var heldBytes: Int { summary?.hasLimits == true ? heldBytesOfLimits() : 0 }

  @inline(never)
  private func heldBytesOfLimits() -> Int { summary?.room.heldBytes(in: target) ?? 0 }

  /// Whether namespaces with a limit may add data although the node is over its own. A disk that other files fill has no tolerance.
  var sparesLimited: Bool {
    guard let size, summary?.room.admitsLimited(in: target) == true else { return false }
    return size.limit ?? .max >= target || size.bytes <= size.limit ?? .max
  }

  /// Whether scripts must not add data to namespaces without a limit any more, whatever they have deleted before.
  var isBeyondMargin: Bool {
    summary?.room.isBeyondMargin(dataBytes: size?.bytes ?? 0, in: target) == true
  }

  /// Whether evictions bring the data within all limits. They don't follow a limit that may soon rise again.
  /// Counter-example: another program fills the disk for ten seconds, and an idle cache loses most of its keys.
  var makesRoom: Bool {
    mayEvict && !isStuck && size?.limit ?? .max >= target
  }

  /// The size down to which keys are evicted.
  private var target: Int { min(bytesMax, size?.lastingLimit ?? .max) }

  /// The target, and the bytes beyond it; nil if there are none.
  private var excess: (limit: Int, bytes: Int)? {
    guard let size else { return nil }
    let (limit, bytes) = (target, size.bytes &+ heldBytes)
    return bytes > limit ? (limit, bytes - limit) : nil
  }

  /// Whether the data exceeds the limit by a twentieth, although keys can be evicted.
  var isFarOver: Bool {
    guard let excess, mayEvict, !isStuck else { return false }
    return excess.bytes > excess.limit / 20
  }

  /// Whether the data is too large, and only garbage can make room.
  var needsReclaiming: Bool { isOverLimit && !makesRoom && summary?.hasGarbage == true }

  /// The namespaces whose versions may grow on this node. They are those in which a write that adds data neither fails nor waits.
  var versionRoom: VersionRoom {
    guard isOverLimit, !makesRoom || isFarOver else { return .free }
    return sparesLimited ? .reserved : .exhausted
  }

  /// Whether keys have to be evicted, and can be.
  func hasWork(on replica: KeyValueReplica) -> Bool {
    mayEvict && !isStuck && excess != nil || fullNamespaces(on: replica).contains(where: \.evicts)
  }

  private func fullNamespaces(on replica: KeyValueReplica) -> [NamespaceSettingsCache.OverLimitNamespace] {
    guardsNamespaces && !namespaces.excesses.isEmpty && replica.isLeader ? namespaces.excesses : []
  }

  /// Returns whether to wait for the other nodes to report their reads, which the first eviction after a quiet second
  /// does. Counter-example: a client reads old keys at one node and then writes at another, which evicts just those.
  private func awaitsReports(at now: UInt64) -> Bool {
    let first = pressure.flatMap { now - $0.last < 1_000 ? $0.first : nil } ?? now
    pressure = (first, now)
    return followsUse && now - first < 3 * KeyAccessBroadcaster.period
  }

  /// Starts to reclaim or evict, if that is needed and allowed. The cluster's limit and those of namespaces take turns.
  func start(on replica: KeyValueReplica) {
    guard !isRunning else { return }
    prefersNamespaces.toggle()
    if prefersNamespaces { startForNamespaces(on: replica) }
    if !isRunning { startForCluster(on: replica) }
    if !isRunning, !prefersNamespaces { startForNamespaces(on: replica) }
  }

  private func startForCluster(on replica: KeyValueReplica) {
    if needsReclaiming { return propose(.tick, on: replica) }
    guard mayEvict else { return }
    guard let limit = excess?.limit else {
      isStuck = false
      return
    }
    guard !awaitsReports(at: replica.loop.milliseconds) || isStuck || isFarOver else { return }
    evict(asking: .victims(bytesMax: limit), on: replica) { [self] replies in
      // Counter-example to trusting `limit`: it is lifted while the read waits, so the choice is newer than that change.
      guard target == limit else { return false }
      if replies != [InternalOperationCall.undecided] { isStuck = replies == [.null] }
      return true
    }
  }

  private func startForNamespaces(on replica: KeyValueReplica) {
    let full = fullNamespaces(on: replica)
    guard !full.isEmpty else { return }
    // Only the members of removed collections can make room in the others.
    guard full.contains(where: \.evicts) else {
      let mayReclaim = full.contains { summary?.namespacesWithGarbage.contains($0.name) == true }
      return mayReclaim ? propose(.tick, on: replica) : ()
    }
    guard !awaitsReports(at: replica.loop.milliseconds) || full.contains(where: { $0.evicts && $0.isFar })
    else {
      return
    }
    evict(asking: .namespaceVictims, on: replica) { _ in true }
  }

  /// Takes a step of a search for victims, and proposes their eviction if `isCurrent` accepts the replies.
  private func evict(
    asking query: InternalOperationCall, on replica: KeyValueReplica,
    if isCurrent: @escaping ([Reply]) -> Bool
  ) {
    isRunning = true
    replica.read(.run([query.call]), .linearizable, within: nil) { [self] answer in
      guard case .success(.replies(let replies)) = answer else { return end() }
      refresh()
      guard isCurrent(replies) else { return goOn(on: replica) }
      // Clients are served between the steps of a search.
      if replies == [InternalOperationCall.undecided] { return replica.loop.async { self.goOn(on: replica) } }
      guard case .bulk(let word)? = replies.first else {
        // A cache that has no key left waits for its garbage.
        let mayReclaim = summary?.hasGarbage == true && fullNamespaces(on: replica).contains(where: \.evicts)
        return mayReclaim ? propose(.tick, on: replica) : end()
      }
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
    if guardsNamespaces { refresh() }
    start(on: replica)
    afterRound()
  }

  private func end() {
    isRunning = false
    afterRound()
  }
}
