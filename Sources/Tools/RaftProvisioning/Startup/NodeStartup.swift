import RaftCore
import RaftServer

/// Decides whether an empty node waits, joins, restores or bootstraps, and what it reports about that afterwards. It has no I/O and
/// no timer; ``NodeStartupRunner`` is its shell. Times are in milliseconds.
///
/// A node restores only where it would otherwise bootstrap an empty cluster. If an empty directory were reason enough, a node
/// that lost its disk would form a second cluster. Only one node bootstraps, and the others get its snapshot. If each restored
/// by itself, they could see different ends of a growing log archive.
package struct NodeStartup {
  private enum Phase {
    case starting
    /// The node is in no cluster. `isCleared` lasts for one look, so that no old listing permits a bootstrap.
    case empty(isCleared: Bool)
    case restoring
    /// The restored data is ready, but not in use.
    case drafted
    case member
    case stopped
  }

  /// The reason why a restored node isn't ready. Until the others vote, acknowledged writes are on a single disk.
  package static let hold = "the other initial nodes have not joined the restored cluster yet"
  private static var startedEmptyMilliseconds: UInt64 { 86_400_000 }

  private let options: Options
  private var directory: Directory
  private var phase = Phase.starting
  /// The listing before a bootstrap, and the one after it, which is nil unless it is needed.
  private var listingBefore = RepeatedRequest(pauses: 5_000...5_000)
  private var listingAfter: RepeatedRequest?
  /// The reason for which the node waits, and whether that is backups that it has seen.
  private var obstacle: (problem: Problem, isSeen: Bool)?
  /// The reason why the latest listing has failed.
  private var listingFailure: String?
  private var ignoredRestore: IgnoredRestoreCheck
  private var firstNode: FirstNodeCheck
  private var steps: [Step] = []

  package init(_ options: Options, in directory: Directory) {
    (self.options, self.directory) = (options, directory)
    ignoredRestore = IgnoredRestoreCheck(options, origin: directory.origin)
    firstNode = FirstNodeCheck(options, in: directory)
  }

  /// Makes a replica leave its bootstrap and its readiness to this value.
  package func configure(_ replica: inout ReplicaOptions) {
    if options.source != nil || options.listsBeforeBootstrap { replica.defersBootstrap = true }
    // Any initial node may be the one with the data, but only the one with the lowest address bootstraps.
    replica.refusesBootstrap = options.foreignData != nil
    if directory.firstNode?.claimant != nil { replica.withdrawnCluster = directory.firstNode?.cluster }
    if directory.isRestored { replica.readinessHolds.append(Self.hold) }
  }

  /// The time until the next look is useful; nil if only an answer can change anything.
  package var pause: UInt64? {
    switch phase {
    case .stopped: nil
    case .member where directory.isRestored: 200
    case .member: listingAfter == nil && ignoredRestore.isDone ? nil : 500
    default: 100
    }
  }

  /// Returns the next steps. Carry them out before the cluster's state can change.
  ///
  /// - Parameter answer: The result of an earlier step, if that is the reason for this look.
  package mutating func look(at cluster: ClusterState, after answer: Answer? = nil, now: UInt64) -> [Step] {
    if let answer { take(answer, now: now) }
    if case .stopped = phase { return exchange(&steps, with: []) }
    steps += ignoredRestore.look(at: cluster, now: now) + firstNode.look(at: cluster)
    if let id = cluster.id { followMember(of: id, cluster, now: now) } else { followEmpty(cluster, now: now) }
    return exchange(&steps, with: [])
  }

  private mutating func take(_ answer: Answer, now: UInt64) {
    switch answer {
    case .obstacle(let result):
      listingBefore.didAnswer(at: now)
      if case .empty = phase { judge(result) }
    case .earlierBackups(.success(let warning)): endListing(finding: warning)
    case .earlierBackups(.failure(let failure)):
      listingAfter?.didAnswer(at: now)
      reportUnlisted(failure.reason)
    case .sourceCluster(let id): steps += ignoredRestore.take(sourceCluster: id, now: now)
    case .restored: phase = .drafted
    case .restoreFailed:
      phase = .stopped
      steps.append(.stop)
    }
  }

  // MARK: - Without a cluster

  private mutating func followEmpty(_ cluster: ClusterState, now: UInt64) {
    if case .starting = phase {
      phase = .empty(isCleared: false)
      wait(for: options.foreignData.map { ($0, true) })
      if options.awaitsMembers, obstacle == nil { steps.append(.notice(Self.awaitsMembers)) }
    }
    if case .drafted = phase, cluster.isBootstrapDue {
      phase = .stopped
      return steps.append(.restartRestored)
    }
    guard case .empty = phase else { return }
    if listingBefore.becomesOverdue(at: now) { judge(.failure(.timeout)) }
    guard case .empty(let isCleared) = exchange(&phase, with: .empty(isCleared: false)),
      cluster.isBootstrapDue
    else {
      return
    }
    // A listing that hangs can't be repeated, so its timeout holds until it ends.
    let isGivenUp = listingBefore.isOverdue && obstacle == nil
    guard isCleared || isGivenUp || !options.listsBeforeBootstrap else {
      if listingBefore.begin(at: now) { steps.append(.findObstacle) }
      return
    }
    guard let source = options.source else { return steps.append(.bootstrap) }
    phase = .restoring
    steps += [.notice("all initial nodes are empty: restoring the cluster from \(source.name)"), .restore]
  }

  private mutating func judge(_ listing: Result<Problem?, ListingFailure>) {
    let destination = options.destination ?? ""
    switch listing {
    case .success(let found):
      listingFailure = nil
      wait(for: found.map { ($0, true) })
    // Backups that were seen don't vanish with an outage.
    case .failure where obstacle?.isSeen == true: break
    case .failure(let failure) where options.requiresListing:
      wait(for: (.waitsForListing(of: destination, failure.reason, restores: options.source != nil), false))
    case .failure(let failure):
      listingFailure = failure.reason
      steps.append(
        .warning("bootstrapping without a look at the earlier backups in \(destination): \(failure.reason)"))
    }
    phase = .empty(isCleared: obstacle == nil)
  }

  private mutating func wait(for found: (problem: Problem, isSeen: Bool)?) {
    guard exchange(&obstacle, with: found)?.problem != found?.problem else { return }
    steps += found.map { [.warning($0.problem), .raise($0.problem)] } ?? [.clear(.bootstrapWaits)]
  }

  // MARK: - In a cluster

  private mutating func followMember(of id: ClusterID, _ cluster: ClusterState, now: UInt64) {
    switch phase {
    // The draft can't be discarded while it is being written.
    case .restoring, .stopped: return
    case .member: break
    case .starting, .empty, .drafted: becomeMember(of: cluster)
    }
    if listingAfter?.begin(at: now) == true { steps.append(.findEarlierBackups(besides: id)) }
    if listingAfter?.becomesOverdue(at: now) == true { reportUnlisted(ListingFailure.timeout.reason) }
    guard directory.isRestored else { return }
    let missing = options.peers.filter { !cluster.voters.contains($0) }
    directory.isRestored = !missing.isEmpty
    steps.append(missing.isEmpty ? .finishRestore : .admit(missing))
  }

  private mutating func becomeMember(of cluster: ClusterState) {
    let former = exchange(&phase, with: .member)
    wait(for: nil)
    if directory.hasMemberFile { steps.append(.removeMemberFile) }
    if options.source != nil {
      steps.append(.discardDraft)
      if case .starting = former {} else { steps.append(.notice(Self.joinedInstead)) }
    }
    guard options.destination != nil, cluster.isInitialMember || directory.isUnlisted else { return }
    listingAfter = RepeatedRequest(pauses: 1_000...30_000)
    if let reason = listingFailure.take() { reportUnlisted(reason) }
  }

  private static var awaitsMembers: String {
    "this node is empty, and waits for --bootstrap-wait in case it is a member that has lost its disk; "
      + "--bootstrap-wait 0 starts a new cluster at once"
  }

  private static var joinedInstead: String {
    "this node restores nothing, because it has joined an existing cluster. "
      + "That cluster started from the backup only if its initial nodes had --restore-from"
  }

  /// The directory keeps the doubt. Otherwise, the restart that brings the right credentials would end it without a listing.
  private mutating func reportUnlisted(_ reason: String) {
    let problem = Problem.unlisted(options.destination ?? "", reason)
    if exchange(&listingFailure, with: reason) == nil { steps.append(.warning(problem)) }
    steps.append(.raise(problem))
    if options.isDurable, !exchange(&directory.isUnlisted, with: true) { steps.append(.markUnlisted(true)) }
  }

  private mutating func endListing(finding warning: Problem?) {
    listingAfter = nil
    if listingFailure.take() != nil { steps.append(.clear(.backupsUnlisted)) }
    if exchange(&directory.isUnlisted, with: false) { steps.append(.markUnlisted(false)) }
    guard let warning else { return }
    steps += [.warning(warning), .raise(warning, milliseconds: Self.startedEmptyMilliseconds)]
  }
}

extension Problem {
  fileprivate static func waitsForListing(of destination: String, _ reason: String, restores: Bool) -> Problem
  {
    Problem(
      .bootstrapWaits, at: nil,
      "All initial nodes are empty, and wait, because the backups in \(destination) cannot be listed: \(reason).",
      advice: "Let the nodes list that destination. "
        + (restores
          ? "To restore without a look, restart them without --require-backup-listing."
          : "To start empty without a look, restart them with --start-empty.")
    )
  }

  fileprivate static func unlisted(_ destination: String, _ reason: String) -> Problem {
    Problem(
      .backupsUnlisted, at: nil,
      "This cluster has started empty, and the earlier backups in \(destination) cannot be listed: \(reason).",
      advice:
        "Let the nodes list that destination. They then report whether it has the data of an earlier cluster."
    )
  }
}
