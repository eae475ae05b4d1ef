import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

// For a simulator, which has one thread and so can't await anything. Call all of this on the loop.

extension Replica {
  /// Starts a replica on the loop of a `SimulatedLoopEnvironment`, with a store that is open.
  ///
  /// - Parameter budget: The memory that the node's clients share. Commands and long reads don't draw from it, because they
  ///   would block the only thread.
  /// - Parameter outcomeFiles: The files for recorded outcomes. Each type of state machine counts as another build.
  package static func start(
    _ machine: Machine, at endpoint: Endpoint, peers: [String], store: any LogStore & SnapshotStore,
    kind: StoreKind, options: ReplicaOptions, seed: UInt64, on loop: EventLoop, budget: MemoryBudget? = nil,
    outcomeFiles: (any ReplayCheckFile, any ReplayCheckFile)? = nil,
    clients: @escaping (Replica<Machine>, StreamConnection, Bytes) -> (any StreamHandler)?
  ) throws -> Replica<Machine> {
    var (options, random) = (
      try options.validated().completed(for: machine, isSimulated: true), RandomSource(seed: seed)
    )
    options.machineVersion = UInt32(clamping: Machine.version)
    let blank = Applier(machine, options: options)
    var opened = try OpenedStore(
      store, kind, blank: blank, address: endpoint.description, newNode: NodeID(max(random.next(), 1)))
    try opened.confirm(site: options.site)
    opened.checkReplay(in: outcomeFiles, of: "", options: options) { _ in }
    let replica = Replica(
      opened, blank, endpoint: endpoint, peers: peers, memberFile: nil, options: options, random: random,
      loop: loop)
    replica.host.activity.gauge = nil
    replica.host.memory.budget = budget
    let accept = replica.addingClients { [unowned replica] in clients(replica, $0, $1) }
    try replica.host.start(on: endpoint, security: nil, accept: accept)
    replica.host.resume(opened, since: loop.milliseconds)
    return replica
  }

  /// Stops like ``stop()``, but waits at most `milliseconds` for requests and the next leader.
  package func stop(within milliseconds: UInt64?, then done: @escaping @Sendable () -> Void) {
    host.stopGracefully(within: milliseconds, then: done)
  }

  /// The ID of the replica's cluster; nil while it is in none.
  package var clusterID: ClusterID? { host.cluster.identity.cluster }

  /// Whether committed entries wait for the end of an inline disk write.
  package var hasPostponedEntries: Bool {
    guard host.machineRunner.isApplyingPutOff, let running = host.running else { return false }
    return running.driver.appliedIndex < running.driver.node.commitIndex
  }

  /// Calls the handler on the loop with each notice about checks from now on.
  package func observeChecks(_ handler: @escaping @Sendable (CheckNotice) -> Void) {
    host.observers.checks.observe(handler)
  }

  /// Calls the handler on the loop with each command that the replica applies from now on.
  package func observeChanges(
    _ handler: @escaping @Sendable (AppliedCommand<Machine.Command, Machine.Outcome>) -> Void
  ) {
    access.changes.observe(handler)
  }
}
