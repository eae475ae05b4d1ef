import RaftCore
import RaftKV
import RaftKVMachine
import RaftServer
import RaftSimulation
import RaftStore
import RaftSystem
import RaftTransport

/// One life of a node: the production replica, port and expiry clock, assembled as in `raftnode`.
///
/// `@unchecked Sendable` because a simulation runs on one thread.
final class SimulatedProcess: @unchecked Sendable {
  /// Adds parts to a node at its start. Returns the action for its crash or end, which keeps those parts alive.
  typealias Equip = (KeyValueReplica, SimulatedSystem) -> (() -> Void)?

  let system: SimulatedSystem
  /// Whether the process was killed or told to stop.
  private(set) var isEnding = false
  private(set) var hasStopped = false
  /// The answer to the last ``askForStatus()``.
  private(set) var status: NodeStatus? { didSet { statusTime = timeline.calendar } }
  /// The true time of that answer, in milliseconds since 1970.
  private(set) var statusTime = 0
  private let timeline: SimulationTimeline
  private var disk: SimulatedDisk?
  private let audit: NodeActionChecker?
  private let equip: Equip
  private var loop: EventLoop?
  private var whenSafe: (() -> Void)?
  private var node: (replica: KeyValueReplica, clock: ExpiryClock, endParts: (() -> Void)?)?

  /// The size from which a command travels in parts.
  static let commandBytesMax = 8 << 10

  init(_ system: SimulatedSystem, plan: NodeSimulationPlan, audit: NodeActionChecker?, equip: @escaping Equip)
  {
    (self.system, timeline, self.audit, self.equip) = (system, system.network.timeline, audit, equip)
    let loop = SimulatedThread.makeLoop(in: system)
    self.loop = loop
    loop.async { [self] in
      do { try start(plan, on: loop) } catch { timeline.fail("a node can't start: \(error)") }
    }
  }

  /// Returns limits so low that a few seconds reach them, unless the plan is calm.
  private static func options(_ plan: NodeSimulationPlan) -> ReplicaOptions {
    var options = ReplicaOptions()
    options.trustedNetworks = [SocketNetwork.allHosts]
    options.foundsWithLeaseReads = plan.usesLeases
    // Most runs have no operator who could admit a node. ``StrangerSimulation`` has the default.
    options.joiningNeedsPermission = false
    if plan.isUncongested { return options }
    (options.commandBytesMax, options.largeCommandBytesMax) = (commandBytesMax, 1 << 20)
    (options.retainedEntries, options.logEntriesMax, options.snapshotEntries) = (20, 100, 150)
    (options.stateBytes, options.requestMilliseconds) = (32 << 10, 1_500)
    options.checks = StateCheckOptions()
    options.checks?.intervalMilliseconds = 1_000
    return options
  }

  private func start(_ plan: NodeSimulationPlan, on loop: EventLoop) throws {
    var (json, resp) = (JSONProtocolOptions(), RESPOptions())
    (json.outputBytesMax, resp.outputBytesMax) = (4 * plan.socketBytes, 4 * plan.socketBytes)
    let memory = system.machine.memoryBytes.map(SimulatedMemory.init)
    let port = try ClientPort(json, resp, budgetBytes: memory?.budget.bytes ?? .max)
    var options = Self.options(plan)
    system.machine.configure(&options)
    disk = system.machine.disk
    options.isLogStore = disk != nil && plan.hasLogStore
    let store: any LogStore & SnapshotStore =
      try disk?.open() ?? MemoryLogStore(within: memory?.budget ?? .shared)
    let replica = try KeyValueReplica.start(
      KeyValueMachine(), at: Endpoint(SocketNetwork.address(of: system.host)),
      peers: system.machine.peers.map(SocketNetwork.address), store: store,
      kind: disk == nil ? .memory : .durable,
      options: options, seed: system.random.next(), on: loop, budget: memory?.budget, clients: port.accept)
    memory?.measure(replica, holdsData: disk == nil || options.isLogStore)
    if let summary = replica.shortcuts as? KeyValueFastPaths {
      system.appliedUnits = { summary.work.appliedUnits }
    }
    node = (replica, ExpiryClock(of: replica), equip(replica, system))
    replica.observeEvents { [weak self] in self?.note($0) }
    if let audit { replica.observeChanges { audit.check($0) } }
    if !plan.isUncongested { replica.observeChecks { [weak self] in self?.note(check: $0) } }
  }

  private func note(check notice: CheckNotice) {
    guard system.hasPower else { return }
    timeline.note("node \(system.host): \(notice)")
    if notice.kind == .passed { timeline.count(.passedCheck) }
    if notice.isError { timeline.fail("a check of the states fails: \(notice)") }
  }

  private func note(_ event: ReplicaEvent) {
    guard system.hasPower else { return }
    timeline.note("node \(system.host): \(event)")
    system.machine.events.append(event)
    switch event {
    case .roleChanged(.leader, _): timeline.count(.election)
    case .snapshotInstalled: timeline.count(.snapshot)
    case .violation where !system.network.plan.hasOneHistory: break
    case .storeFailed(let reason) where !system.network.plan.hasOneHistory && reason.contains("is a copy"):
      stop()
    case .removed where !system.network.plan.hasOneHistory: stop()
    case .violation, .storeFailed, .tooOld: timeline.fail("a node reports a fault: \(event)")
    default: break
    }
  }

  var hasPostponedEntries: Bool { node?.replica.hasPostponedEntries == true }

  /// Whether no request waits for its turn, and every grant has been returned.
  var isAdmissionIdle: Bool { node?.replica.admission.isIdle ?? true }
  var waitFigures: [AdmissionWaitTotals] { node?.replica.admission.figures ?? [] }
  var largeWriteProgress: LargeWriteProgress? { node?.replica.admission.largeWriteProgress }

  func askForStatus() { loop?.async { [self] in status = node?.replica.currentStatus } }

  /// Cuts the process off from the network and its disk. It then stops unnoticed, which frees its memory.
  func kill(isSilent: Bool) {
    system.cutPower(isSilent: isSilent)
    disk?.cutPower()
    node?.endParts?()
    stop(within: 0)
  }

  func stop(within milliseconds: UInt64? = nil) {
    isEnding = true
    loop?.async { [self] in node?.replica.stop(within: milliseconds) { [self] in didStop() } }
  }

  /// Stops as on SIGTERM with `--safe-stop`. The handler runs when the wait is over, before the node stops serving.
  func stopSafely(then handler: @escaping () -> Void) {
    whenSafe = handler
    loop?.async { [self] in
      node?.replica.whenSafeToStop { [self] in
        guard !isEnding else { return }
        status = node?.replica.currentStatus
        whenSafe?()
        stop()
      }
    }
  }

  var isToldToStop: Bool { whenSafe != nil || isEnding }

  private func didStop() {
    hasStopped = true
    whenSafe = nil
    node?.endParts?()
    timeline.after(0) { [self] in (node, loop) = (nil, nil) }
    // The last timers of the transport hold it until they fire.
    timeline.after(.milliseconds(2_100)) { [system] in system.isGone = true }
  }
}
