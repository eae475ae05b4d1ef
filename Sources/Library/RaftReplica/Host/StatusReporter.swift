import RaftCore
import RaftTransport
import Synchronization

/// Assembles a node's status, problems and metrics from the driver, the cluster and the host's other parts.
final class StatusReporter {
  private let context: HostComponentContext
  private let measurements: ReplicaMetricsStorage
  private let disk: DiskQueue
  private let space: DiskSpaceMonitor
  private let clock: ClusterClockCorrector
  private let health: MemberHealthExchange
  private let duplicates: DuplicateNodeDetector
  private let forks: ForkShell
  private let safeStop: SafeStopCoordinator
  private let certificates: CertificateMonitor
  private let timeouts: TimeoutTuner

  init(
    _ context: HostComponentContext, measurements: ReplicaMetricsStorage, disk: DiskQueue,
    space: DiskSpaceMonitor,
    clock: ClusterClockCorrector, health: MemberHealthExchange, duplicates: DuplicateNodeDetector,
    forks: ForkShell, safeStop: SafeStopCoordinator, certificates: CertificateMonitor,
    timeouts: TimeoutTuner
  ) {
    self.context = context
    self.measurements = measurements
    self.disk = disk
    self.space = space
    self.clock = clock
    self.health = health
    self.duplicates = duplicates
    self.forks = forks
    self.safeStop = safeStop
    self.certificates = certificates
    self.timeouts = timeouts
  }

  /// Returns the current status of this node.
  func status(in cluster: ClusterMembership, dataPolicy: ReportedMaxmemorySettings, trust: ClientTrust)
    -> NodeStatus
  {
    context.loop.preconditionOnLoop()
    var status = context.running?.driver.statusInPlace ?? NodeStatus()
    status.id = context.identity.node
    status.address = context.address
    status.clusterID = context.running == nil ? nil : context.identity.cluster
    status.fork = context.identity.fork.map(ForkStatus.init)
    (status.store, status.isLogStore) = (context.identity.store, context.identity.isLogStore)
    status.version = context.options.version
    status.sharedOptions = context.options.sharedOptions
    status.memoryLimit = context.options.memoryLimit
    status.memoryLimitSource = context.options.memoryLimitSource
    status.isSynced = context.identity.store == .durable ? disk.isLogSynced : nil
    status.isEncrypted = context.transport.isProtected
    status.needsLogin = measurements.needsLogin?()
    trust.add(to: &status)
    status.space = space.volume
    status.founders = cluster.founders
    if cluster.around.given.isEmpty, cluster.around.joinAddresses.isEmpty, status.members.count > 1 {
      status.lacksPeers = true
    }
    status.dataBytes = context.running?.driver.estimatedDataBytes ?? 0
    status.dataBytesMax = [space.dataSize.limit, dataPolicy.bytesMax].compactMap { $0 }.min()
    status.evicts = dataPolicy.evicts ? true : nil
    context.running?.measureQueues()
    if let backlog = context.running?.queueBacklog {
      (status.timers, status.outboxes) = (backlog.timers, backlog.outboxes)
    }
    health.addHealth(to: &status)
    if let awaited = cluster.awaited { status.awaited = awaited }
    status.joinObstacle = cluster.joinObstacle
    for position in status.members.indices {
      status.members[position].lastWords = cluster.around.lastWords(
        of: status.members[position].id, now: context.loop.milliseconds)
    }
    status.problems = ownProblems(status)
    status.problems += cluster.problemsOfNewcomers(now: context.loop.milliseconds)
    status.notes = measurements.board.notes
    return status
  }

  var metrics: ReplicaMetrics {
    context.loop.preconditionOnLoop()
    var metrics = measurements.metrics
    metrics.syncDurations = disk.syncDurations.withLock { $0 }
    metrics.certificateExpiry = context.transport.certificate?.expirySeconds
    metrics.clientsCertificateExpiry = context.transport.certificateForClients?.certificate.expirySeconds
    metrics.authorityExpiry = context.transport.authorityExpirySeconds
    metrics.refusedConnections = context.transport.refusals
    guard let running = context.running else { return metrics }
    metrics.idempotencyKeys = idempotencyKeys
    metrics.logBytes = running.driver.withNode { $0.appliedBytes }
    metrics.sentSnapshots = running.driver.withNode { $0.sentSnapshots }
    metrics.peers = running.driver.configuration.members.filter { $0.id != context.identity.node }.map {
      member in
      PeerMetrics(
        address: member.address, sentBytes: context.transport.sentBytes(to: member.address),
        roundTrips: measurements.health.peer(member.id)?.roundTrips ?? DurationHistogram())
    }
    return metrics
  }

  private var idempotencyKeys: IdempotencyKeyUsage? {
    context.running?.measureIdempotencyKeys(context.options)
    return context.running?.idempotencyKeys
  }

  // MARK: - Problems

  /// Reports a problem for some time, or until the node stops. It replaces one of the same kind and node.
  func raise(_ problem: Problem, for milliseconds: UInt64? = nil) {
    measurements.board.raise(problem, for: milliseconds, at: context.loop.milliseconds)
  }

  /// Returns the problems that this node has found. It runs once a second, and for each request of the status.
  private func ownProblems(_ status: NodeStatus) -> [Problem] {
    var problems = status.problems
    problems += duplicates.problems(of: status) + forks.problems
    if let problem = clock.problem(status) { problems.append(problem) }
    if let problem = space.room.own.flatMap({ status.problem(ofStandbyWithRoom: $0.lasting) }) {
      problems.append(problem)
    }
    if let problem = safeStop.problem { problems.append(problem) }
    if let problem = idempotencyKeys?.problem { problems.append(problem) }
    if let problem = status.outboxes.problem { problems.append(problem) }
    problems += certificates.problems(at: status.address)
    problems += measurements.board.own(at: context.loop.milliseconds)
    if context.running != nil, !timeouts.problems.isEmpty { problems.merge(timeouts.problems) }
    return problems
  }
}
