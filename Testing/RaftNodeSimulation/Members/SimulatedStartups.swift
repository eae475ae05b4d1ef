import RaftCore
import RaftKV
import RaftProvisioning
import RaftServer
import RaftSimulation

/// Runs the production `NodeStartup` on each node, beside a model of the backup destination and of the data directories.
///
/// A restore takes time, and makes its node the only voter of a new cluster, but brings back no data. `raftsim backups` checks that.
final class SimulatedStartups {
  enum Access: CaseIterable {
    case granted, denied, silent
  }

  var access = Access.granted
  /// Whether the destination has the backups of a lost cluster.
  var hasBackups = false
  /// The options of the next starts.
  var requiresListing = false
  var restores = false
  /// The hosts that have stopped to start again with a restored directory.
  private(set) var restoredHosts: [Int] = []
  private var directories: [NodeStartup.Directory]
  private let timeline: SimulationTimeline
  private var random: RandomSource

  init(hosts: Int, on timeline: SimulationTimeline, seed: UInt64) {
    directories = Array(repeating: NodeStartup.Directory(), count: hosts)
    (self.timeline, random) = (timeline, RandomSource(seed: seed))
  }

  func emptyDirectory(of host: Int) { directories[host] = NodeStartup.Directory() }

  func isRestored(_ host: Int) -> Bool { directories[host].isRestored }

  private func startup(of host: Int) -> NodeStartup {
    let peers = SimulatedOrchestrator.permanentHosts.filter { $0 != host }
    var options = NodeStartup.Options(isDurable: true, peers: peers.map(SocketNetwork.address))
    (options.destination, options.requiresListing) = ("the destination", requiresListing)
    if restores { options.source = .init(name: "the backup", text: "the backup", isOpenEnded: false) }
    return NodeStartup(options, in: directories[host])
  }

  func configure(_ options: inout ReplicaOptions, of host: Int) {
    startup(of: host).configure(&options)
    // This bootstrap stands for the restored directory.
    if isRestored(host) { (options.defersBootstrap, options.automation.bootstrapMilliseconds) = (false, 0) }
  }

  /// Starts the decision of a node. Returns the action for the node's end.
  ///
  /// - Parameter restart: Ends the process, as the launcher does after a restore.
  func run(on replica: KeyValueReplica, of host: Int, restart: @escaping () -> Void) -> () -> Void {
    let environment = Environment { [weak self] step, answer in
      self?.perform(step, on: host, answer: answer)
      if step == .restartRestored { restart() }
    }
    var runner: NodeStartupRunner? = NodeStartupRunner(startup(of: host), of: replica, in: environment)
    return { _ = runner.take() }
  }

  private func perform(_ step: NodeStartup.Step, on host: Int, answer: @escaping (NodeStartup.Answer) -> Void)
  {
    switch step {
    case .findObstacle: list(finding: restores ? nil : .bootstrapWaits) { answer(.obstacle($0)) }
    case .findEarlierBackups: list(finding: restores ? nil : .startedEmpty) { answer(.earlierBackups($0)) }
    case .restore: timeline.after(random.duration(milliseconds: 10...3_000)) { answer(.restored) }
    case .restartRestored:
      directories[host].isRestored = true
      restoredHosts.append(host)
    case .finishRestore: directories[host].isRestored = false
    case .saveOrigin(let line): directories[host].origin = line
    case .markUnlisted(let isUnlisted): directories[host].isUnlisted = isUnlisted
    case .notice(let text), .warning(let text): timeline.note("node \(host): \(text)")
    case .saveFirstNode(let record): directories[host].firstNode = record
    case .findSourceCluster, .discardDraft, .bootstrap, .stop, .admit, .raise, .clear,
      .removeMemberFile, .yieldToClaim:
      break
    }
  }

  /// A silent destination answers once access has changed.
  private func list(
    finding kind: ProblemKind?, then answer: @escaping (Result<Problem?, NodeStartup.ListingFailure>) -> Void
  ) {
    timeline.after(random.duration(milliseconds: access == .silent ? 500...500 : 1...50)) { [weak self] in
      guard let self else { return }
      switch access {
      case .granted:
        answer(.success(hasBackups ? kind.map { Problem($0, at: nil, "There are earlier backups.") } : nil))
      case .denied: answer(.failure(NodeStartup.ListingFailure("access is denied")))
      case .silent: list(finding: kind, then: answer)
      }
    }
  }

  /// `@unchecked Sendable` because a simulation runs on one thread.
  private final class Environment: NodeStartupEnvironment, @unchecked Sendable {
    private let body: (NodeStartup.Step, @escaping @Sendable (NodeStartup.Answer) -> Void) -> Void

    init(_ body: @escaping (NodeStartup.Step, @escaping @Sendable (NodeStartup.Answer) -> Void) -> Void) {
      self.body = body
    }

    func perform(_ step: NodeStartup.Step, answer: @escaping @Sendable (NodeStartup.Answer) -> Void) {
      body(step, answer)
    }
  }
}
