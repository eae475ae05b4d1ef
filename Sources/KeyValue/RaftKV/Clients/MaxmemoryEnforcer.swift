import RaftCore
import RaftServer
import RaftTransport

/// Applies the limit on the data to a node's clients. Without eviction, it says when writes are rejected. With
/// eviction, it says when writes outrun it. Writes also wait for the room of removed collections.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class MaxmemoryEnforcer: @unchecked Sendable {
  /// The minimum interval for looking at the settings, in milliseconds.
  private static let period: UInt64 = 50

  private let evictor = Evictor()
  private weak var replica: KeyValueReplica?
  private var summary: KeyValueFastPaths?
  private var task: ThrottledTask?

  /// Connects to a replica. Only the first call has an effect, because there is only one replica.
  func attach(to replica: KeyValueReplica) {
    guard self.replica == nil else { return }
    (self.replica, summary) = (replica, replica.shortcuts as? KeyValueFastPaths)
    evictor.attach(to: replica)
    evictor.afterRound = { [weak replica] in replica?.admission.conditionsChanged() }
    evictor.refresh()
    task = ThrottledTask(following: replica, period: Self.period) { [weak self] in self?.look() }
  }

  /// Returns the settings that this node has applied by now.
  @discardableResult
  func currentSettings() -> ClusterSettings {
    evictor.refresh()
    return evictor.settings
  }

  /// Returns the own settings of a namespace that this node has applied by now.
  func settings(of namespace: Bytes) -> NamespaceSettings {
    summary?.namespaces.directory[namespace] ?? NamespaceSettings()
  }

  /// The costs from which to estimate a write's work; nil unless namespaces take turns.
  @inline(__always)
  var costs: MeasuredCommandCosts? { if let summary, summary.hasTenants { summary.work.costs } else { nil } }

  private func look() {
    guard let replica else { return }
    evictor.refresh()
    if evictor.isStuck { evictor.start(on: replica) }
    // A large write takes seconds to enter the log. Without this second check, each node could add several to full data.
    if staysFull { replica.rejectLargeWrites(with: .dataFull) { admissible($0) == nil } }
  }

  /// The ceiling for a ``CallListFlags/retry`` that is proposed now; nil if the data has no limit. A cache is always full, so the
  /// ceiling leaves some room even then.
  var growthCeiling: UInt64? {
    guard let size = replica?.dataSize, let limit = size.limit, let summary else { return nil }
    return summary.grownBytes &+ UInt64(max(limit - size.bytes, limit / 8))
  }

  /// Whether writes that may add data are rejected, except in the ``sparedNamespaces``.
  var isFull: Bool { evictor.isOverLimit && !evictor.makesRoom }

  /// Whether the data is full, and waiting wouldn't help. Counter-example to rejecting whenever it's full: a client
  /// deletes a long list to make room, and gets OOM until enough of its elements are reclaimed.
  var staysFull: Bool { isFull && !evictor.needsReclaiming }

  /// The settings of namespaces while those with a limit have their room; otherwise nil.
  var sparedNamespaces: NamespaceSettingsCache? { evictor.sparesLimited ? summary?.namespaces : nil }

  /// Returns whether a command neither waits nor fails for the limit of the whole cluster.
  func spares(_ command: KeyValueCommand) -> Bool {
    sparedNamespaces.map { command.usesReservedRoom($0.directory) } ?? false
  }

  /// Returns a command in the form that may be proposed now; nil if there is no room for it.
  @inline(__always)
  func admissible(_ command: KeyValueCommand) -> KeyValueCommand? {
    isFull ? admissibleWhileFull(command) : command
  }

  @inline(never)
  private func admissibleWhileFull(_ command: KeyValueCommand) -> KeyValueCommand? {
    let isSpared = spares(command)
    guard isSpared || command.mayGrowData || command.managesScripts else { return command }
    let marked = isSpared ? command.withOnlyReservedRoom : command.whileFull
    return evictor.isBeyondMargin ? marked?.adding(.beyondMargin) : marked
  }

  /// Returns whether calls may be proposed now with those of other clients, and therefore without marks.
  @inline(__always)
  func admitsShared(_ calls: [KeyValueCall]) -> Bool {
    admitsAll(in: calls.firstNamespace) && (!isFull || staysInReservedRoom(calls))
  }

  @inline(never)
  private func staysInReservedRoom(_ calls: [KeyValueCall]) -> Bool {
    guard let spared = sparedNamespaces else { return false }
    return calls.allSatisfy { $0.staysInNamespace && spared.directory.hasLimit($0.namespace) }
  }

  /// Returns whether no write to a namespace has to wait for room.
  @inline(__always)
  func admitsAll(in namespace: @autoclosure () -> Bytes) -> Bool {
    (!evictor.isOverLimit || !isFull && !evictor.isFarOver
      || sparedNamespaces?.directory.hasLimit(namespace()) == true)
      && (summary?.hasExcess != true || !crowdedNamespaces.contains(namespace()))
  }

  /// The namespaces whose writes wait while the leader makes room within their own limits.
  private var crowdedNamespaces: [Bytes] {
    guard let summary, summary.hasExcess else { return [] }
    return summary.namespaces.excesses.filter {
      $0.evicts ? $0.isFar : summary.namespacesWithGarbage.contains($0.name)
    }.map(\.name)
  }

  /// Whether the limit on the data is that of the disks.
  var isLimitedByDisks: Bool {
    guard let replica, replica.chosenDataBytesMax == nil, let room = replica.dataSize.limit else {
      return false
    }
    return evictor.settings.dataBytesMax(own: room) == room
  }

  /// Returns whether a write should wait for room, and starts to make it if so.
  func makesRoom(for command: KeyValueCommand) -> Bool {
    guard evictor.isFarOver || evictor.needsReclaiming, command.mayGrowData, !spares(command), let replica
    else {
      return summary?.hasExcess == true && crowdedNamespaces.contains(command.firstNamespace)
        && command.mayGrowData
    }
    evictor.start(on: replica)
    return true
  }

  /// The state of the data, for the admission controller. Writes wait only while the evictor works, because only it wakes them.
  var conditions: DataMemoryPressure {
    var conditions = DataMemoryPressure()
    conditions.isEvicting = evictor.isRunning && evictor.isFarOver
    conditions.isReclaiming = evictor.isRunning && evictor.needsReclaiming
    conditions.fullTenants = crowdedNamespaces.map(NamespaceWork.tenant)
    conditions.isPostponing = summary?.isPostponing ?? true
    return conditions
  }
}
