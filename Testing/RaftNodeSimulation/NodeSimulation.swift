import RaftCore
// It has the simulated time, threads and sockets, which nearly every file here uses.
@_exported import RaftTesting

/// A run of three whole nodes and their clients, on the caller's thread. See Docs/internals/simulation.md.
package struct NodeSimulation {
  private let plan: NodeSimulationPlan
  private let timeline = SimulationTimeline()
  private let hosts: SimulatedHosts
  private let stage: ClientRunContext
  private let admin: SimulatedClient
  private let guest: SimulatedClient
  private let workers: [SimulatedClient]
  private let listeners: [SimulatedClient]
  private let caches: [ClientCache]
  private let expiries: ExpiryProbe

  /// The time in which a cluster without faults must finish any step of the run, in milliseconds.
  private static let patience = 20_000

  /// Runs a plan.
  ///
  /// - Parameter log: Receives a line for each request, reply, fault and event of a node.
  package static func run(_ plan: NodeSimulationPlan, log: ((String) -> Void)? = nil) -> NodeSimulationReport
  {
    let simulation = NodeSimulation(plan)
    simulation.timeline.log = log
    simulation.timeline.note("\(plan)")
    simulation.live()
    let report = simulation.timeline.report
    simulation.end()
    return report
  }

  private init(_ plan: NodeSimulationPlan) {
    var random = RandomSource(seed: RandomSource.mix(plan.seed))
    self.plan = plan
    hosts = SimulatedHosts(plan, on: timeline, random: random.split())
    let stage = ClientRunContext(plan, hosts: hosts)
    self.stage = stage
    func client(_ number: Int, isJSON: Bool, user: String?) -> SimulatedClient {
      SimulatedClient(number, isJSON: isJSON, user: user, on: stage, random: random.split())
    }
    admin = client(0, isJSON: false, user: nil)
    guest = client(1, isJSON: plan.seed % 4 == 0, user: "guest")
    listeners = (2...3).map { client($0, isJSON: $0 == 3, user: "app") }
    workers = (4...9).map { client($0, isJSON: $0 >= 8, user: $0 % 4 == 0 ? nil : "app") }
    caches = (10...11).map { ClientCache(of: client($0, isJSON: false, user: "app")) }
    expiries = ExpiryProbe(numberingClientsFrom: 12, on: stage, random: random.split())
  }

  private var clients: [SimulatedClient] {
    [admin, guest] + workers + listeners + caches.map(\.client) + expiries.clients
  }

  private func live() {
    guard wait("the cluster doesn't form", until: { hosts.isWhole }), perform("the setup", admin.prepare),
      perform("the writes of a single client", admin.writeInSequence)
    else { return }
    stage.isWorking = true
    for worker in workers { worker.work() }
    for listener in listeners { listener.listen() }
    for cache in caches { cache.start() }
    admin.operate()
    guest.visit()
    expiries.start()
    hosts.beginFaults()
    guard pass(plan.milliseconds) else { return }
    timeline.note("the faults end")
    hosts.endFaults()
    stage.isWorking = false
    // A client may need room for the element that another one waits for.
    guard wait("a request gets no reply", until: { !admin.isBusy }),
      perform("lifting the limit", { admin.insist(on: { admin.configure("maxmemory", "0") }, then: $0) }),
      wait(
        "a request gets no reply",
        until: { !guest.isBusy && !(workers + caches.map(\.client)).contains(where: \.isBusy) }),
      wait("the cluster doesn't recover", until: { hosts.isWhole }),
      // Keys expire meanwhile, and the last values reach the listeners.
      pass(1_000)
    else { return }
    for cache in caches { guard perform("comparing a cache", cache.compareAll) else { return } }
    for host in 0..<plan.hosts {
      guard perform("the last reads", { admin.readBack(at: host, then: $0) }) else { return }
    }
    if perform("emptying the queue", admin.emptyQueue), expireDuringOutage() { stage.history.judge() }
  }

  /// Lets a key age in an idle cluster, and expire during an outage. Beside other clients, the next write would bring the
  /// log's time up to date, and hide a read that relies on it.
  private func expireDuringOutage() -> Bool {
    expiries.probeKey(lifetime: 550, reads: 6)
    guard pass(450) else { return false }
    hosts.beginLastOutage()
    return wait("a request gets no reply") { !expiries.isBusy }
  }

  private var hasFailed: Bool { !timeline.report.violations.isEmpty }

  /// Lets time pass. Like the next two functions, it returns whether the run goes on.
  private func pass(_ milliseconds: Int) -> Bool {
    !timeline.run(until: timeline.now + .milliseconds(milliseconds)) { hasFailed }
  }

  private func wait(_ complaint: String, until isDone: () -> Bool) -> Bool {
    let end = timeline.now + .milliseconds(Self.patience)
    while !isDone(), timeline.now < end, pass(10) {}
    if !isDone(), !hasFailed {
      let pending = clients.compactMap { client in
        client.link?.pending.first.map { "client \(client.number) awaits \($0.summary)" }
      }
      for process in hosts.processes { timeline.note("\(process.status.map { "\($0)" } ?? "no status")") }
      timeline.fail("\(complaint): \(pending.joined(separator: ", "))")
    }
    return !hasFailed
  }

  private func perform(_ name: String, _ work: (@escaping () -> Void) -> Void) -> Bool {
    var isDone = false
    work { isDone = true }
    return wait("a step doesn't end: \(name)") { isDone }
  }

  /// Stops everything, so that its memory is freed.
  private func end() {
    (stage.isWorking, stage.isOver, stage.awaitedLists, timeline.log) = (false, true, [], nil)
    hosts.endFaults()
    hosts.end()
    for client in clients { client.link?.close() }
    timeline.run(until: timeline.now + .milliseconds(3_000))
    timeline.end()
  }
}
