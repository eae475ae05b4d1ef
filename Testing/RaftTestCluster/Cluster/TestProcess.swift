import RaftCore
import RaftReplica
import RaftSimulation
import RaftTransport

/// One life of a node of a ``TestCluster``, whatever its machine is.
package struct TestProcess<Node: Sendable>: Sendable {
  let node: Node
  let ready: @Sendable () async throws -> Void
  let isReady: @Sendable () -> Bool
  let isStopping: @Sendable () -> Bool
  let isUpgradeComplete: @Sendable () -> Bool
  /// Returns the number of writes that it has accepted, and that are pending or have succeeded.
  let writeCount: @Sendable () -> Int
  let status: @Sendable () -> NodeStatus
  /// Returns the term in which the replica leads and has applied all earlier terms.
  let leadingTerm: @Sendable () -> Term?
  let switchSite: @Sendable (String) async throws -> Void
  /// Makes the replica refuse all calls from now on.
  let halt: @Sendable () -> Void
  /// Waits until the process has left its disk.
  let close: @Sendable () async -> Void
  /// Passes the commands of clients that the replica applies from now on to a handler.
  let observeRuns: @Sendable (@escaping @Sendable (ClientAudit.Run) -> Void) -> Void
  /// The way to compare its state; nil if that isn't done.
  var probe: StateProbe?

  package init<Machine>(
    _ node: Node, around replica: Replica<Machine>, close: @escaping @Sendable () async -> Void
  ) {
    (self.node, self.close) = (node, close)
    ready = { try await replica.ready() }
    isReady = { replica.unreadyReason == nil }
    isStopping = { replica.isStopping }
    isUpgradeComplete = { replica.isUpgradeComplete }
    writeCount = {
      let metrics = replica.currentMetrics
      return metrics.pendingWrites + Int(metrics.writeDurations.count)
    }
    status = { replica.currentStatus }
    leadingTerm = { replica.leadingTerm }
    switchSite = { try await replica.switchSite(to: $0) }
    observeRuns = { handler in
      replica.observeChanges { [weak replica] in
        guard $0.stamp.owner != 0 else { return }
        handler(
          .init(stamp: $0.stamp, revision: $0.revision, cluster: replica?.clusterID, command: $0.command))
      }
    }
    halt = { replica.loop.async { replica.stop(within: 0) {} } }
  }
}

/// The place at which a ``TestProcess`` starts.
///
/// `@unchecked Sendable` because it is confined to the scheduler's thread.
package struct TestProcessLocation: @unchecked Sendable {
  package let system: SimulatedSystem
  let run: TestRun

  /// Starts a replica on the host's disk. A failure of its store or machine ends the run.
  ///
  /// - Parameter observe: Runs before the replica's first turn.
  package func start<Machine>(
    _ machine: Machine, options: ReplicaOptions, folder: String? = nil,
    observe: (Replica<Machine>) -> Void = { _ in },
    clients: @escaping (Replica<Machine>, StreamConnection, Bytes) -> (any StreamHandler)? = { _, _, _ in nil
    }
  ) throws -> Replica<Machine> {
    guard folder != nil || !Machine.traits.hasOwnFiles else {
      throw run.error("a DurableMachine needs `in: folder`")
    }
    // Every other node keeps its tables in a database, so that a test meets both stores.
    let hasDatabase = machine.hosted.hasTables && system.host % 2 == 1
    let disk =
      system.machine.disk
      ?? SimulatedDisk(
        seed: system.random.next(), keepsState: hasDatabase || Machine.traits.isStored,
        folder: Machine.traits.hasOwnFiles ? folder : nil)
    system.machine.disk = disk
    var options = options
    options.checks?.folder = nil
    if Machine.isTyped {
      options.servesClients = true
      if options.trustedNetworks.isEmpty { options.trustedNetworks = [SocketNetwork.allHosts] }
    }
    system.machine.configure(&options)
    let loop = SimulatedThread.makeLoop(in: system)
    return try loop.run {
      let replica = try Replica<Machine>.start(
        machine, at: Endpoint(SocketNetwork.address(of: system.host)),
        peers: system.machine.peers.map(SocketNetwork.address), store: disk.open(),
        kind: .durable, options: options, seed: system.random.next(), on: loop,
        outcomeFiles: system.machine.outcomeFiles, clients: clients)
      replica.observeEvents { event in
        guard system.hasPower, case .storeFailed(let reason) = event else { return }
        fail("node \(system.host) has failed: \(reason)")
      }
      replica.resumeSchemas(from: system.machine.schemas) {
        if system.hasPower { system.machine.schemas = $0 }
      }
      replica.observeQueues { [weak replica] activity in
        guard let broken = run.queuePromises.check(activity, in: replica?.history?.cluster) else { return }
        fail("on node \(system.host), \(broken)")
      }
      observe(replica)
      return replica
    }
  }

  /// Ends the run after the current turn.
  func fail(_ reason: String) { run.scheduler.post { run.end(run.error(reason)) } }
}
