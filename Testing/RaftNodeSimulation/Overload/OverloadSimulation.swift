import RaftCore
import RaftKVMachine
import RaftServer

/// Gives three whole nodes more work than they can do, and checks who gets served. See Docs/internals/simulation.md.
package final class OverloadSimulation {
  let plan: OverloadPlan
  let cluster: SimulatedCluster
  /// The node that the clients use.
  private(set) var host = 0
  private var random: RandomSource
  private(set) var clients: [LoadClient] = []
  private var hasNamedWaits = false
  /// The texts of the problems about namespaces that wait, as far as they were seen.
  private(set) var reportsOfWaits: [String] = []

  /// The speed that the nodes assume for their state machines, which is a fiftieth of the real one. Simulating a slow command
  /// then takes a millisecond.
  static let workUnitsPerMillisecond = TenantCharge.unitsPerMillisecond / 50

  /// The longest time without a successful small write, in milliseconds.
  private static let progressMilliseconds = 8_000

  /// Runs a plan, and returns the rules that it has broken.
  package static func run(_ plan: OverloadPlan, log: ((String) -> Void)? = nil) -> [String] {
    let simulation = OverloadSimulation(plan, log: log)
    simulation.live()
    return simulation.cluster.violations
  }

  private init(_ plan: OverloadPlan, log: ((String) -> Void)?) {
    self.plan = plan
    random = RandomSource(seed: plan.seed)
    cluster = SimulatedCluster(hasDisks: plan.hasDisks, seed: plan.seed, log: log)
    cluster.timeline.note("\(plan)")
  }

  private func live() {
    for machine in cluster.machines { shrink(machine) }
    guard cluster.wait(atMost: 20_000, until: { cluster.isWhole }), let leader = cluster.leader else {
      return fail("the cluster doesn't form")
    }
    // The nodes raise their feature level.
    cluster.pass(3_000)
    host = plan.isAtLeader ? leader : (leader + 1) % 3
    switch plan.shortage {
    case .slowFlushes: queueJobs()
    case .scarceMemory: sendLargeRequests()
    case .noRoomForSnapshot: restartMember(besides: leader)
    case .laggingMajority: outrunFollowers()
    case .busyNeighbor: crowdOutNeighbor()
    case .fullCache: floodCache()
    case .slowCommands: runSlowCommands()
    case .longReads: runLongReads()
    case .garbage: leaveGarbage()
    }
    if !hasFailed { checkRecovery() }
  }

  /// Lowers the limits, so that megabytes reach them.
  private func shrink(_ machine: SimulatedHostConditions) {
    machine.socketBytes = 256 << 10
    if plan.shortage == .scarceMemory { machine.memoryBytes = 64 << 20 }
    if plan.shortage == .noRoomForSnapshot { machine.memoryBytes = 32 << 20 }
    machine.configure = { [plan] options in
      (options.stateBytes, options.requestBytesMax) = (2 << 20, 8 << 20)
      (options.logBytesMax, options.retainedBytesMax) = (16 << 20, 2 << 20)
      (options.raft.unappliedBytesMax, options.raft.uncommittedBytesMax) = (8 << 20, 8 << 20)
      options.checks = StateCheckOptions()
      if plan.shortage == .slowCommands { options.workUnitsPerMillisecond = Self.workUnitsPerMillisecond }
    }
  }

  private var namesWaits: Bool {
    cluster.status(of: host)?.problems.contains { $0.kind == .requestsWaiting } == true
  }

  /// Checks that the operator could see that requests have waited long, and why.
  func requireReport(of reason: AdmissionWaitReason) {
    let figures = cluster.hosts.processes[host].waitFigures
    cluster.timeline.note("\(figures)")
    if figures.first(where: { $0.reason == reason })?.milliseconds ?? 0 < 1_000 || !hasNamedWaits {
      fail("the metrics or status don't show that requests wait for \(reason.awaited)")
    }
  }

  func draw(_ range: ClosedRange<Int>) -> Int { random.draw(range) }

  var hasFailed: Bool { !cluster.violations.isEmpty }

  func fail(_ rule: String) { if !hasFailed { cluster.timeline.fail(rule) } }

  // MARK: - Clients

  /// Starts clients, some of which share an address. `requests` gets the number of the client.
  @discardableResult
  func add(
    _ count: Int, _ name: String, database: Int = 0, at node: Int? = nil, isJSON: Bool = false,
    requests: @escaping (Int) -> [LoadClient.Request]
  ) -> [LoadClient] {
    let added = (0..<count).map { number in
      LoadClient(
        "\(name) \(number)", at: node ?? host, from: random.draw(0...3), database: database, isJSON: isJSON,
        in: cluster, random: random.split()
      ) { requests(number) }
    }
    for client in added { client.start() }
    clients += added
    return added
  }

  /// Lets the clients work beside the probes of progress and order, and then waits for their last replies.
  ///
  /// - Parameter quitters: The clients of which one disconnects now and then.
  func work(forSeconds seconds: Int, quitters: [LoadClient] = [], probesOrder: Bool = true) {
    let database = plan.hasOneNamespace ? 0 : 9
    let probes = [
      add(1, "the small writer", database: database) { _ in [.init("INCR", "small")] }[0],
      add(1, "the remover", database: database) { _ in [.init("DEL", "small")] }[0],
    ]
    for probe in probes { probe.pause = 100 }
    if probesOrder { addOrderProbe() }
    var progress = probes.map { _ in (count: 0, time: cluster.now) }
    for _ in 0..<2 * seconds where !hasFailed {
      cluster.pass(500)
      noteReports()
      if !quitters.isEmpty, random.oneIn(6) { random.pick(quitters).reconnect() }
      for (place, probe) in probes.enumerated() {
        if probe.successCount > progress[place].count { progress[place] = (probe.successCount, cluster.now) }
        if cluster.now - progress[place].time > Self.progressMilliseconds {
          fail("small requests make no progress: \(probe.name) got \(probe.errors.last ?? "no reply")")
        }
      }
    }
    for client in clients { client.stop() }
    _ = cluster.wait(atMost: 60_000) { hasFailed || !clients.contains(where: \.isBusy) }
    // Each node judges its waits once a second.
    cluster.pass(1_200)
    noteReports()
  }

  private func noteReports() {
    hasNamedWaits = hasNamedWaits || namesWaits
    let problems = cluster.status(of: host).map { ClusterHealthVerdict($0).problems } ?? []
    for problem in problems
    where problem.kind == .namespaceWaiting && !reportsOfWaits.contains(problem.what) {
      reportsOfWaits.append(problem.what)
    }
  }

  /// Pipelines writes that wait in different queues. Their versions show the order in which they have run.
  private func addOrderProbe() {
    let namespace = plan.hasOneNamespace ? "default" : "order"
    let requests = [80_000, 1, 80_000, 1].map { size in
      let value = String(repeating: "v", count: size)
      return LoadClient.Request(
        json:
          #"{"type":"put","keep":true,"namespace":"\#(namespace)","key":"k","value":"\#(value)","version":true}"#
      )
    }
    let probe = add(1, "the pipeline", isJSON: true) { _ in requests }[0]
    var latest: Int64 = 0
    probe.pause = 2_000
    probe.onReply = { [unowned self] reply in
      guard case .integer(let version) = reply, version > exchange(&latest, with: version) else {
        return fail("a connection doesn't keep its order: a write has run before an earlier one")
      }
    }
  }

  // MARK: - The end

  /// Ends the shortage, and checks that the nodes are as free as at the start.
  private func checkRecovery() {
    for client in clients { client.disconnect() }
    for machine in cluster.machines {
      (machine.flushMilliseconds, machine.syncMilliseconds, machine.longReadMilliseconds) = (0, 0, 0)
    }
    cluster.link(roundTrip: 0)
    cluster.require(within: 30_000) {
      cluster.call("SET", "last", "1", at: host) == .ok ? nil : "the cluster doesn't recover"
    }
    cluster.require(within: 30_000) {
      cluster.hosts.processes[host].isAdmissionIdle
        ? nil : "a grant isn't returned, or a request waits for good"
    }
    cluster.require(within: 5_000) { namesWaits ? "status names a wait that is over" : nil }
  }
}
