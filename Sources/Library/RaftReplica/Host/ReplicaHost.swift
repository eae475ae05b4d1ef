import DequeModule
import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

/// The shell around one ``Driver``: sockets, the clock, the store, and the waiting callers. Every other concern is
/// a part with private state, which reaches the host through the ``HostComponentContext``, or gets it as an argument. Only
/// ``machine`` and the waiting callers know the type of the state machine. The extensions have no state, and route events to the parts.
///
/// It is `@unchecked Sendable` because all of its state is used only on its event loop, which every entry
/// point checks.
final class ReplicaHost: HostComponentDelegate, @unchecked Sendable {
  typealias WriteHandler = (Result<WriteResult<AnyOutcome>, WriteFailure>) -> Void

  let loop: EventLoop
  let options: ReplicaOptions
  let address: String
  let transport: DispatchTransport
  let report: @Sendable (ReplicaEvent) -> Void
  let observers = ReplicaObservers()
  let disk: DiskQueue
  let measurements = ReplicaMetricsStorage()
  let activity = StatusPageHistory()
  /// The progress of reapplying the log after a restart; nil once that is done.
  var replay: LogReplayProgress? { didSet { noticeAvailability() } }
  private(set) var accept: ((StreamConnection, Bytes) -> (any StreamHandler)?)?

  /// The driver; nil while the node isn't in a cluster, and after it has stopped.
  var running: DriverBox? {
    didSet {
      context.driverDidChange(to: running)
      admission.driverDidChange(to: running)
      schemas?.note(running?.driver.configuration)
      noticeAvailability()
    }
  }
  /// The number of earlier drivers. Each driver's tickets start over.
  private(set) var driversEnded = 0
  let shutdown = ReplicaShutdown()
  let space: DiskSpaceMonitor
  let filesMonitor = NeededFilesMonitor()
  let memory: ReplicaMemoryAccount
  var dataPolicy = ReportedMaxmemorySettings()
  var isTestingBackups = false

  let progress = ApplyProgressObservers()
  /// The revision of the write whose handler is running.
  private(set) var endingRevision: UInt64?

  /// The callers waiting for a write, by ticket.
  var writers = RequestTicketTable<WriteWaiter>()
  /// Those waiting for a group of writes, by its last ticket.
  var groups = RequestTicketTable<GroupWaiter>()
  let readAhead: PrefetchState
  let machine: any AnyMachineAdapter
  /// The tickets whose callers were cancelled since the last flush.
  private var cancelled: Set<UInt64> = []
  private(set) var isFlushScheduled = false
  /// Whether the driver has got the time since that flush was scheduled.
  private var hasTurnBegun = false
  /// The latest reading of the loop's clock, in nanoseconds.
  private(set) var latestTime: UInt64 = 0
  /// The action that ``scheduleFlush()`` posts. It is made once, because it's needed in every turn.
  private lazy var scheduledFlush: @Sendable () -> Void = { [weak self] in self?.flushAsScheduled() }
  /// The actions that submit the requests which servers have gathered in this turn.
  var gatherers: [() -> Void] = []
  let flushAlarm = ReusableTimer()

  // The parts.
  let context: HostComponentContext
  let admission: AdmissionGate
  var heartbeats: PeerHeartbeatBroadcaster
  let archivableLog: ReplicaLogArchiveSource
  let certificates: CertificateMonitor
  let clock: ClusterClockCorrector
  let diskTasks: DiskTaskRunner
  let driverFactory: DriverFactory
  let duplicates: DuplicateNodeDetector
  let forks: ForkShell
  let frameHook: (any PeerFrameHook)?
  let machineRunner: MachineRunner
  private let shedder: LowMemoryHandler
  let members: MemberAdministration
  let membership: ClusterShell
  let prefetcher: Prefetcher
  let readiness: ReadinessTracker
  let reads: ReadRunner
  let recorder: RecentActivityRecorder
  let reporter: StatusReporter
  let safeStop: SafeStopCoordinator
  let schemas: PeerCommandSchemas?
  let snapshots: SnapshotExporter
  let tenants: TenantWorkExchange
  let timeouts: TimeoutTuner
  let trust: ClientTrust
  let health: MemberHealthExchange

  var status: NodeStatus {
    noticeVersion()
    return reporter.status(in: cluster, dataPolicy: dataPolicy, trust: trust)
  }
  /// The cluster's membership. It is read in place, because every request looks at it.
  var cluster: ClusterMembership { _read { yield membership.cluster } }
  var identity: LocalIdentity { cluster.identity }
  var isMachineBusy: Bool { machineRunner.isBusy }
  var isJoining: Bool { cluster.isJoining }
  var isStopped: Bool { shutdown.isStopped }
  var dataSize: ReplicaDataUsage { space.dataSize }
  var sites: SiteAdministration { SiteAdministration(context, members: members, forks: forks, disk: disk) }
  var fenced: FencedNodeRecovery {
    FencedNodeRecovery(context, forks: forks, disk: disk, directory: driverFactory.directory)
  }

  init<Machine>(
    opened: OpenedStore<Machine>, machine: TypedMachineAdapter<Machine>, address: String, peers: [String],
    memberFile: DisklessNodeMembershipFile?, options: ReplicaOptions, random: RandomSource, loop: EventLoop,
    report: @escaping @Sendable (ReplicaEvent) -> Void
  ) {
    (self.loop, self.options, self.address, self.machine) = (loop, options, address, machine)
    self.report = { [observers, journal = activity.journal] in
      journal.add($0, at: loop.wallMilliseconds)
      report($0)
      observers.report($0)
      if $0 == .stopped { machine.endChanges() }
    }
    let appliedNote = loop.world == nil ? opened.folder.flatMap { AppliedIndexRecorder(in: $0) } : nil
    disk = DiskQueue(opened.store, isDetached: opened.kind == .durable, loop: loop, checks: options.checks)
    var random = random
    let cluster = Self.makeCluster(opened, peers: peers, file: memberFile, options, on: loop, &random)
    transport = DispatchTransport(loop: loop, options: options.transport, seed: random.next())
    readAhead = PrefetchState(beside: loop)
    memory = ReplicaMemoryAccount(on: loop)
    space = DiskSpaceMonitor(options, loop: loop, report: self.report)
    context = HostComponentContext(
      loop: loop, options: options, address: address, identity: cluster.identity, transport: transport,
      shutdown: shutdown, report: self.report)
    admission = AdmissionGate(context)
    heartbeats = PeerHeartbeatBroadcaster(context, space: space)
    archivableLog = ReplicaLogArchiveSource(context, disk: disk, machine: machine, shutdown: shutdown)
    certificates = CertificateMonitor(context)
    clock = ClusterClockCorrector(context, machine: machine)
    driverFactory = DriverFactory(context, blank: machine.blank, opened: opened, random: random)
    (diskTasks, duplicates) = (DiskTaskRunner(disk), DuplicateNodeDetector(context))
    forks = ForkShell(context) { [notable = observers.notable] in notable.send($0) }
    frameHook = machine.makeFrameHook(PeerFrameLinks(context: context))
    machineRunner = MachineRunner(
      context, machine: machine, memory: memory, progress: progress, shutdown: shutdown,
      appliedNote: appliedNote)
    reads = ReadRunner(loop: loop, machineRunner: machineRunner, budget: memory.budget)
    membership = ClusterShell(context, cluster: cluster, memberFile: memberFile)
    shedder = LowMemoryHandler(context, budget: memory.budget)
    members = MemberAdministration(context, measurements: measurements)
    prefetcher = Prefetcher(context, readAhead: readAhead, machine: machine)
    readiness = ReadinessTracker(context)
    recorder = RecentActivityRecorder(
      context, activity: activity, measurements: measurements, space: space, memory: memory,
      notable: observers.notable)
    safeStop = SafeStopCoordinator(context, notable: observers.notable)
    schemas = PeerCommandSchemas(
      for: machine.blank.traits, options, directory: opened.folder, disk: disk, notices: observers.checks)
    let held = ExportedSnapshotRegistry(disk, loop: loop, notices: observers.checks)
    snapshots = SnapshotExporter(context, shutdown: shutdown, held: held)
    tenants = TenantWorkExchange(context, measurements: measurements, machine: machine)
    timeouts = TimeoutTuner(context, measurements: measurements, disk: disk, members: members)
    trust = ClientTrust(context) { [notable = observers.notable] in notable.send($0) }
    health = MemberHealthExchange(context, measurements: measurements, space: space, readiness: readiness)
    reporter = StatusReporter(
      context, measurements: measurements, disk: disk, space: space, clock: clock, health: health,
      duplicates: duplicates, forks: forks, safeStop: safeStop, certificates: certificates, timeouts: timeouts
    )
    attachParts()
  }

  private static func makeCluster<Machine>(
    _ opened: OpenedStore<Machine>, peers: [String], file: DisklessNodeMembershipFile?,
    _ options: ReplicaOptions,
    on loop: EventLoop, _ random: inout RandomSource
  ) -> ClusterMembership {
    // Two lives of a real node must differ, even with a fixed seed.
    let boot: UInt64 = loop.world == nil ? .random(in: 0 ... .max) : random.next()
    return ClusterMembership(
      opened.identity, boot: boot, store: opened.kind, isMember: opened.recovered != nil, peers: peers,
      file: file.map { ClusterMembership.MemberFileState(note: $0.note, isDamaged: $0.isDamaged) },
      options: options, seed: random.next())
  }

  private func attachParts() {
    context.attach(to: self)
    flushAlarm.action = { [weak self] due in
      self?.noteDelay(ofTimerAt: due)
      self?.flush()
    }
  }

  /// Opens the port and starts looking for the peers.
  func start(
    on endpoint: Endpoint, security: TransportSecurity?,
    accept: ((StreamConnection, Bytes) -> (any StreamHandler)?)?
  ) throws(TransportError) {
    loop.preconditionOnLoop()
    self.accept = accept
    if options.operatorService != nil, options.isCustomMachine { measurements.measureCalls() }
    transport.delegate = self
    transport.whileArriving = { [weak self] in
      if let self, membership.isFellow($0.peer) { timeouts.note($0) }
    }
    // The interrupted flush has not sent its frames or set its timer yet.
    loop.whenStandingIn { [weak self] in self?.scheduleFlush() }
    if let security { certificates.protect(by: security) }
    membership.note(hasKey: security != nil)
    transport.setIdentity(cluster.identity)
    try transport.listen(on: endpoint)
    membership.start(for: self)
    beat()
  }

  // MARK: - Requests

  /// Accepts a write. Returns its ticket, or nil if it has ended already.
  @discardableResult
  func write(
    _ kind: OperationKind, session: SessionStamp, level: UInt8 = FeatureLevel.lowest, version: Int = 1,
    within milliseconds: UInt64?, on terms: RequestClientAndStartTime? = nil, clients: Int = 1,
    encoded: Bytes? = nil,
    isSurelyReadable: Bool = false,
    command: (inout ByteWriter) -> Void = { _ in },
    then handler: @escaping WriteHandler
  ) -> UInt64? {
    loop.preconditionOnLoop()
    guard refusal == nil, let running else {
      measurements.metrics.refusedWrites &+= UInt64(clients)
      handler(.failure(.notExecuted(refusal ?? reasonNotRunning)))
      return nil
    }
    beginInput(running)
    let ticket = running.driver.submit(
      kind, session: session, level: level, version: version, within: milliseconds, on: terms,
      encoded: encoded,
      isSurelyReadable: isSurelyReadable, command: command)
    writers.add(WriteWaiter(begunAt: latestTime, clients: clients, handler), under: ticket)
    measurements.metrics.pendingWrites += clients
    return ticket
  }

  /// The number of chunks from which freeing a command would hold up the loop.
  private static var manyChunks: Int { 100_000 }

  /// Accepts a command that is larger than an entry.
  func write(
    _ pieces: CommandChunks, session: SessionStamp, level: UInt8, version: Int, within milliseconds: UInt64?,
    on terms: RequestClientAndStartTime? = nil, then handler: @escaping WriteHandler
  ) {
    loop.preconditionOnLoop()
    guard refusal == nil, let running else {
      measurements.metrics.refusedWrites &+= 1
      return handler(.failure(.notExecuted(refusal ?? reasonNotRunning)))
    }
    beginInput(running)
    let ticket = running.driver.submit(
      pieces, session: session, level: level, version: version, within: milliseconds, on: terms)
    let many = pieces.count >= Self.manyChunks ? pieces : nil
    let waiter = WriteWaiter(begunAt: latestTime) { result in
      if let many { SystemAllocator.releaseLater(many) }
      handler(result)
    }
    writers.add(waiter, under: ticket)
    measurements.metrics.pendingWrites += 1
  }

  /// Ends a request in the next flush, as if its deadline had passed.
  func cancel(_ ticket: UInt64?) {
    guard let ticket, running != nil else { return }
    cancelled.insert(ticket)
    scheduleFlush()
  }

  /// Calls the handler when a membership change or a tick has ended.
  func whenEnded(_ ticket: UInt64, then handler: @escaping (Result<Void, ReplicaError>) -> Void) {
    writers.add(WriteWaiter { handler($0.map { _ in }.mapError(\.withoutKey)) }, under: ticket)
  }

  /// The reason to reject all requests right now. A joining node could answer a read only after catching up,
  /// however long that takes, while every other node answers at once.
  var refusal: ReplicaError.Reason? {
    if shutdown.isDraining || cluster.around.isGone && !isMember(identity.node) { return .stopping }
    return cluster.around.isJoining ? .notReady : nil
  }

  var reasonNotRunning: ReplicaError.Reason { shutdown.hasBegun ? .stopping : .notReady }

  // MARK: - The loop

  /// Returns the time in milliseconds, and updates ``latestTime``.
  @discardableResult
  func readClock() -> UInt64 {
    latestTime = loop.nanoseconds
    return latestTime / 1_000_000
  }

  var moment: MonotonicAndWallTime {
    MonotonicAndWallTime(
      ticks: Ticks(readClock() / UInt64(options.tickMilliseconds)),
      wallMilliseconds: loop.wallMilliseconds)
  }

  /// Passes the current time to the driver, then runs one input. The flush comes after the loop's other
  /// pending events, so that they share one batch.
  @discardableResult
  func withDriver<Result>(_ input: (inout Driver) -> Result) -> Result? {
    guard let running else { return nil }
    running.driver.advance(to: moment)
    scheduleFlush()
    return input(&running.driver)
  }

  @discardableResult
  func withCluster<Value>(_ input: (inout ClusterMembership) -> Value) -> Value {
    membership.run(for: self, input)
  }

  func whenMachineIsFree(_ handler: @escaping () -> Void) { machineRunner.whenFree(for: self, handler) }

  /// Passes the current time to the driver before a request. Requests in the same turn of the loop share one
  /// timestamp.
  func beginInput(_ running: DriverBox) {
    guard !hasTurnBegun else { return }
    hasTurnBegun = true
    running.driver.advance(to: moment)
    scheduleFlush()
  }

  func scheduleFlush() {
    guard !isFlushScheduled else { return }
    isFlushScheduled = true
    loop.async(scheduledFlush)
  }

  private func flushAsScheduled() {
    running?.driver.advance(to: moment)
    hasTurnBegun = true
    for submit in gatherers { submit() }
    isFlushScheduled = false
    hasTurnBegun = false
    flushAtKnownTime(mayUseMachine: true)
    checkInvariants()
  }

  /// Does the work that the latest inputs have made possible.
  ///
  /// - Parameter mayUseMachine: Whether the caller tolerates reentrancy.
  func flush(mayUseMachine: Bool = true) {
    running?.driver.advance(to: moment)
    flushAtKnownTime(mayUseMachine: mayUseMachine)
  }

  func flushAtKnownTime(mayUseMachine: Bool) {
    let usesMachine = mayUseMachine && !isMachineBusy
    guard let running else { return }
    let begin = latestTime
    noticeVersion()
    if heartbeats.isDueSoon(at: latestTime / 1_000_000) { beat() }
    // All at once, because each call goes through every pending request.
    if !cancelled.isEmpty {
      let tickets = exchange(&cancelled, with: [])
      running.driver.cancel(tickets)
    }
    guard flushDriver(running, usesMachine: usesMachine) else { return }
    schedule(at: running.driver.nextDeadline)
    membership.noticeStanding(running, for: self)
    reportReplay()
    if running.driver.effects.hasReports { passOnReports(running) }
    if running.driver.hasReadActions, self.running === running {
      reads.carryOut(running, usesMachine: usesMachine, for: self)
    }
    if running.driver.hasEnded { finishWrites(running, begunAt: begin) }
    if admission.hasWaiters { admission.admitWaiting() }
    if !isMachineBusy { noticeApplied() }
    machineRunner.noticeFree()
    noticeReadiness()
    noticeLeadership()
  }

  private func passOnReports(_ running: DriverBox) {
    for event in running.driver.effects.takeEvents() {
      measurements.note(event)
      report(event)
    }
    for notice in running.driver.effects.takeNotices() {
      activity.journal.add(notice, at: loop.wallMilliseconds)
      observers.checks.send(notice)
    }
  }

  /// Runs the driver's pending work. Returns false if the replica had to stop because its state can't be trusted. In that
  /// case, nothing that may depend on the state leaves the node.
  private func flushDriver(_ running: DriverBox, usesMachine: Bool) -> Bool {
    var hasApplied: Bool
    repeat {
      repeat { running.driver.flushRequests() } while serveStore(running)
      guard self.running === running else { return false }
      machineRunner.summarize(running, for: self)
      if readAhead.isOn { prefetcher.fetchForEntries(running) }
      hasApplied = usesMachine && machineRunner.applyCommitted(running, for: self)
      guard self.running === running else { return false }
      if hasApplied, running.driver.needsFurtherTurn() { scheduleFlush() }
      running.driver.endFlush()
      if let failure = running.driver.failure ?? (hasApplied ? shortageOfReplay(running) : nil) {
        running.driver.disown()
        fail(failure)
        return false
      }
    } while (hasApplied || running.driver.hasDiskWork) && serveStore(running)
    return self.running === running
  }

  /// Sends the frames, and then gives the store its work, so that followers write while their leader does. Returns
  /// whether the store has finished a task at once. If it has failed, the replica has stopped.
  private func serveStore(_ running: DriverBox) -> Bool {
    sendAll(running)
    guard running.driver.hasDiskTask() else { return false }
    guard !disk.isDetached else {
      diskTasks.beginNext(for: self)
      return false
    }
    do {
      return try diskTasks.performNext(of: running, for: self) && self.running === running
    } catch {
      fail(error)
      return false
    }
  }

  func sendAll(_ running: DriverBox) {
    guard running.driver.effects.hasFrames else { return }
    let outboxes = running.driver.effects.takeOutboxes()
    for position in outboxes.indices where outboxes[position].writer.count > 0 {
      // A frame that can't be sent is lost, as on any network. Anything important is sent again.
      let isSent = transport.send(
        outboxes[position].writer.bytes, to: outboxes[position].peer, class: outboxes[position].trafficClass)
      if !isSent, outboxes[position].trafficClass == .bulk { running.driver.didLoseFrames() }
    }
    running.driver.effects.reuse(consume outboxes)
  }

  /// Calls the handlers of the writes that have ended. Those that a handler submits end in a later turn.
  ///
  /// - Parameter start: The beginning of the flush that has applied them.
  private func finishWrites(_ running: DriverBox, begunAt start: UInt64) {
    running.driver.takeEndings()
    var group: GroupWaiter?
    while let ended = running.driver.completions.popFirst() {
      if group != nil || !groups.isEmpty, finishGrouped(ended, after: &group) { continue }
      let error: WriteFailure? = if case .failure(let error) = ended.result { error } else { nil }
      admission.startOfWork = start
      if error != nil { admission.expiredWait = ended.wait }
      defer { if error != nil { admission.expiredWait = nil } }
      guard let writer = writers.remove(ended.ticket) else {
        if case .replica(let error) = error { admission.reject(ended.ticket, with: error) }
        continue
      }
      if let begin = writer.begin {
        measurements.writesEnded(writer.clients, error, after: latestTime &- begin)
      }
      endingRevision = ended.revision
      writer.handler(ended.result)
      endingRevision = nil
    }
  }

  private func schedule(at deadline: Ticks) {
    let instant = deadline.rawValue.multipliedReportingOverflow(by: UInt64(options.tickMilliseconds))
    // The beat flushes too. So a follower isn't woken for an election that the next heartbeat will have postponed.
    if !instant.overflow, instant.partialValue < heartbeats.next {
      flushAlarm.fire(by: instant.partialValue, on: loop)
    }
  }

  /// Completes all of the driver's pending requests, then discards the driver.
  func endDriver() {
    let ended = running
    recorder.publishWaitingChanges(at: .max)
    ended?.driver.endAll()
    if let ended { sendAll(ended) }
    running = nil
    cancelled = []
    driversEnded += 1
    progress.didObserve(through: nil)
    if let ended { finishWrites(ended, begunAt: latestTime) }
    frameHook?.driverDidEnd()
    while case .fail(let ticket, let error)? = ended?.driver.takeReadAction(after: .max) {
      reads.fail(ticket, error, for: self)
    }
    machineRunner.noticeFree()
  }
}
