import RaftCore
import RaftJSON
import RaftKVMachine
import RaftServer
import RaftSimulation

/// Whole nodes with their real limits, on machines whose conditions the caller sets. Nothing fails by itself.
///
/// Time passes only inside the calls, and is given in milliseconds. The nodes start when it first does.
package final class SimulatedCluster {
  let timeline = SimulationTimeline()
  let hosts: SimulatedHosts
  private var random: RandomSource

  /// - Parameter log: Receives a line for each request, reply, fault and event of a node.
  package init(
    hosts count: Int = 3, hasDisks: Bool = true, hasLogStore: Bool = false, seed: UInt64 = 1,
    log: ((String) -> Void)? = nil
  ) {
    random = RandomSource(seed: RandomSource.mix(seed))
    timeline.log = log
    var plan = NodeSimulationPlan(seed: seed, hosts: count, hasDisks: hasDisks)
    plan.hasLogStore = hasLogStore
    hosts = SimulatedHosts(plan, on: timeline, random: random.split())
  }

  deinit {
    timeline.log = nil
    hosts.endFaults()
    hosts.end()
    timeline.run(until: timeline.now + .milliseconds(10_000))
    timeline.end()
  }

  package var machines: [SimulatedHostConditions] { hosts.network.machines }
  /// The failures of stores and starts, and the rules that a judge has found broken.
  package var violations: [String] { timeline.report.violations }
  package var elections: Int { timeline.report.counts[.election] ?? 0 }
  /// Whether all nodes run, know a leader, and know each other as the only voters.
  package var isWhole: Bool { hosts.isWhole }
  /// The hosts whose nodes run.
  package var running: [Int] { machines.indices.filter { !hosts.processes[$0].isEnding } }

  /// The running node that leads in the highest term.
  package var leader: Int? {
    running.filter { status(of: $0)?.role == .leader }
      .max { (status(of: $0)?.term ?? .zero) < (status(of: $1)?.term ?? .zero) }
  }

  package func address(of host: Int) -> String { SocketNetwork.address(of: host) }

  /// Returns a status that is at most 100 ms old; nil if the node doesn't run.
  package func status(of host: Int) -> NodeStatus? {
    hosts.processes[host].isEnding ? nil : hosts.processes[host].status
  }

  // MARK: - Time

  /// The true time of day, in milliseconds since 1970.
  package var now: Int { timeline.calendar }

  package func pass(_ milliseconds: Int) { timeline.run(until: timeline.now + .milliseconds(milliseconds)) }

  /// Lets time pass until a condition holds, which may itself send requests. Returns whether it does.
  package func wait(atMost milliseconds: Int, until isDone: () -> Bool) -> Bool {
    let end = now + milliseconds
    while !isDone() {
      guard now < end else { return false }
      pass(50)
    }
    return true
  }

  /// Repeats a check, with growing pauses, until it has no complaint. If time runs out first, the run fails.
  func require(within milliseconds: Int, _ check: () -> String?) {
    let begin = now
    while violations.isEmpty, let complaint = check() {
      guard now < begin + milliseconds else { return timeline.fail(complaint) }
      pass(500 + (now - begin) / 4)
    }
  }

  /// Moves all clocks forward at once. To running nodes, it is as if their machines had been suspended.
  package func skip(days: Int) {
    timeline.note("\(days) days pass")
    timeline.skipped += .milliseconds(days * 86_400_000)
  }

  // MARK: - The network

  /// Sets the links between two groups of hosts, in both directions. By default, a group has all hosts.
  package func link(_ some: [Int]? = nil, _ others: [Int]? = nil, roundTrip: Int, bitsPerSecond: Int? = nil) {
    let route = SimulatedRoute(latency: .milliseconds(roundTrip) / 2, bitsPerSecond: bitsPerSecond)
    for one in some ?? Array(machines.indices) {
      for other in others ?? Array(machines.indices) {
        hosts.network.routes[one][other] = route
        hosts.network.routes[other][one] = route
      }
    }
  }

  /// Cuts some nodes off from the others, and ends all other cuts. Clients still reach every node.
  package func isolate(_ some: [Int]) {
    timeline.note("cut off: \(some)")
    let others = machines.indices.filter { !some.contains($0) }
    hosts.network.cuts = some.flatMap { one in others.flatMap { [(from: one, to: $0), (from: $0, to: one)] } }
  }

  // MARK: - Processes

  /// Cuts the power of some nodes at the same moment. If it is silent, their peers get no resets.
  package func crash(_ some: [Int], isSilent: Bool = false) {
    timeline.note("nodes \(some) crash")
    for host in some where running.contains(host) {
      timeline.count(.crash)
      hosts.processes[host].kill(isSilent: isSilent)
    }
  }

  /// Stops some nodes as SIGTERM does, and waits for their end.
  package func stop(_ some: [Int]) {
    timeline.note("nodes \(some) are told to stop")
    for host in some where running.contains(host) {
      timeline.count(.stop)
      hosts.processes[host].stop()
    }
    awaitEnd(of: some)
  }

  /// Stops some nodes as SIGTERM does with `--safe-stop`, and waits for their end.
  package func stopSafely(_ some: [Int]) {
    for host in some where running.contains(host) { hosts.processes[host].stopSafely {} }
    awaitEnd(of: some)
  }

  /// Starts nodes that have crashed or stopped, with the current settings of their machines.
  package func start(_ some: [Int]) {
    awaitEnd(of: some)
    for host in some { hosts.boot(host) }
    pass(5)
  }

  /// Gives a machine an empty volume for its next start.
  package func emptyVolume(of host: Int) { machines[host].disk = hosts.makeDisk() }

  private func awaitEnd(of some: [Int]) {
    if wait(atMost: 60_000, until: { some.allSatisfy { hosts.processes[$0].hasStopped } }) { return }
    timeline.fail("a node doesn't stop: one of \(some)")
  }

  // MARK: - Requests

  /// Sends a command of Redis on a new connection. Returns nil if no reply arrives in time.
  @discardableResult
  package func call(_ words: String..., at host: Int, within milliseconds: Int = 15_000) -> Reply? {
    let request = SimulatedRequest(form: .redis(words)) { _ in true }
    let reply = send(request.bytes, to: host, within: milliseconds) { try $0.nextReply(version: 2) }
    timeline.note(
      "node \(host) answers \(request.summary) with \(reply.map(SimulatedClientConnection.show) ?? "nothing")"
    )
    return reply
  }

  /// Sends a JSON request on a new connection. Returns nil if no reply arrives in time.
  @discardableResult
  package func ask(_ json: String, at host: Int, within milliseconds: Int = 15_000) -> JSONValue? {
    send(Bytes(json.utf8) + [0x0A], to: host, within: milliseconds) { try $0.nextObject() }
  }

  private func send<Value>(
    _ bytes: Bytes, to host: Int, within milliseconds: Int, read: (inout StrictReplyReader) throws -> Value?
  ) -> Value? {
    let connection = connect(to: host)
    defer { connection.close() }
    return connection.send(bytes, within: milliseconds, read: read)
  }

  /// Opens a connection, which lasts until it is closed.
  package func connect(to host: Int) -> SimulatedConnection {
    let socket = SimulatedSocket(
      on: machines.count, in: hosts.network, capacity: .max, random: random.split())
    socket.connect(to: host)
    return SimulatedConnection(socket, on: timeline)
  }
}
