import RaftCore
import RaftStore
import RaftTransport
import Synchronization

/// One replica of a state machine: a member of a cluster that agrees on every command.
///
/// It listens at a single address for peers and, optionally, clients. Any replica accepts any request.
/// Followers forward writes to the leader, and for linearizable reads they ask it which index they must have
/// applied.
///
/// Any task may use a replica. Only the methods that take a handler must be called on ``loop``, and each has an
/// `async` counterpart. Properties such as ``isLeader`` wait for the loop's next turn when read from elsewhere.
///
/// If a task is cancelled, its call ends at once, as if its deadline had passed. The error's reason is
/// ``ReplicaError/Reason/deadline``, and ``ReplicaError/mayHaveRun`` says whether a write may still take effect.
///
/// If the program releases a replica that still runs, it stops in the background.
public final class Replica<Machine: StateMachine>: Sendable {
  /// The address at which peers and clients reach the replica, as `host:port`.
  public let address: String
  /// The replica's events, in order. The stream supports one consumer and buffers the newest 1,024 events.
  /// For more consumers, use ``events(buffering:)``.
  public let events: AsyncStream<ReplicaEvent>
  /// The event loop on which this replica runs.
  public let loop: EventLoop
  let host: ReplicaHost
  @usableFromInline let inbox: CallInbox
  /// The coders of the commands; nil unless the machine is a ``TypedStateMachine``.
  private let runners: CommandRunners?
  let access: TypedMachineAdapter<Machine>
  /// It is nil without timers and outboxes.
  let queueClock: QueueClock?
  @usableFromInline let tracer = CallTracing.installed()
  private let splitter = Machine.splitter
  /// Whether it has started on real sockets. A simulated replica ends with its world.
  private let isListening = Atomic(false)

  /// Starts a replica.
  ///
  /// - Parameters:
  ///   - machine: The state machine in its initial state, which must be the same on all replicas.
  ///   - address: The address at which peers and clients reach the replica, as `host:port`. Must match what
  ///     the peers call it. With port 0, the system chooses a free port, which ``address`` then names.
  ///   - place: The address to listen on, if it differs from `address`, for example behind NAT or in a
  ///     container.
  ///   - peers: The addresses of the other nodes; may include this node's own. If empty, the replica is a
  ///     cluster of one. The cluster starts once all of the nodes run with the same set of addresses.
  ///   - store: The store for the log: `.folder(path)` to survive restarts, or `.memory()` for a cache.
  ///   - options: Limits and timeouts.
  ///   - security: Encrypts all connections and authenticates the other nodes. If nil, the replica trusts
  ///     every connection. Must be the same on all nodes.
  ///   - clients: Returns the handler for a client, based on the first bytes it sends, or nil if no protocol
  ///     begins with them. Runs on the loop. If the closure itself is nil, the replica rejects clients.
  /// - Returns: A replica that is listening. It may reject requests until ``ready()`` returns.
  /// - Throws: `EndpointError`, ``ReplicaOptionsError``, `TransportError`, or `StoreError` if the store can't
  ///   be opened or its data is damaged. A custom store may throw other errors.
  public static func start(
    _ machine: Machine, at address: String, listeningAt place: String? = nil, peers: [String] = [],
    store: ReplicaStore, options: ReplicaOptions = ReplicaOptions(),
    security: TransportSecurity? = nil,
    clients: (@Sendable (Replica<Machine>, StreamConnection, Bytes) -> (any StreamHandler)?)? = nil
  ) async throws -> Replica<Machine> {
    try await launch(
      machine, at: address, place, peers, store, options, security, transport: nil, clients: clients)
  }

  static func launch(
    _ machine: Machine, at address: String, _ place: String?, _ peers: [String], _ store: ReplicaStore,
    _ options: ReplicaOptions, _ security: TransportSecurity?, transport: (any ReplicaTransport)?,
    clients: (@Sendable (Replica<Machine>, StreamConnection, Bytes) -> (any StreamHandler)?)?
  ) async throws -> Replica<Machine> {
    let port = transport == nil ? try FreePort(for: address, listeningAt: place ?? address) : nil
    let endpoint = try port?.endpoint ?? Endpoint(address)
    let listening = try port?.endpoint ?? Endpoint(place ?? address)
    let peers = try peers.map { try Endpoint($0).description }
    try expectValid(peers, options)
    let loop = EventLoop()
    let start = loop.milliseconds
    guard let version = UInt32(exactly: Machine.version), version >= 1 else {
      throw ReplicaOptionsError(faults: [
        "the state machine's version is \(Machine.version) and must be 1 to \(UInt32.max)"
      ])
    }
    var options = try options.validated().completed(for: machine).placingChecks(in: store)
    options.machineVersion = version
    if case .durable(let volume) = store { options.isLogStore = volume.isLogStore }
    options.transport.asksHTTPClients = options.operatorService != nil
    // Without clients, only frozen peers keep a stopping node waiting, and they need nothing from it.
    if clients == nil, options.transport.stopMillisecondsMax == TransportOptions().stopMillisecondsMax {
      options.transport.stopMillisecondsMax = 200
    }
    let fitted = BufferLimits.fit(&options, store)
    // With equal seeds, the replicas would all have the same election timeouts.
    let seed = options.seed.map { RandomSource.mix(endpoint.description.utf8, into: $0) }
    let random = RandomSource(seed: seed ?? .random(in: 0 ... .max))
    let blank = Applier(machine, options: options)
    let hint = if case .memory(let path) = store { path } else { options.formerMemberFile }
    let memberFile = try hint.map { try DisklessNodeMembershipFile(at: $0, for: endpoint.description) }
    if transport == nil {
      try await OutdatedPeerProbe.check(
        store, at: endpoint.description, peers: peers, options, security, on: loop)
    }
    let opened = try await fitted.open(
      blank: blank, address: endpoint.description, newNode: NodeID(.random(in: 1 ... .max)), options: options)
    opened.addRejoin(to: &options)
    let replica = Replica(
      opened, blank, endpoint: endpoint, peers: peers, memberFile: memberFile, options: options,
      random: random, loop: loop)
    blank.hosted.warn { [notices = replica.host.observers.checks] in
      notices.send(CheckNotice(kind: .warning, description: $0))
    }
    loop.async { replica.host.transport.freePort = port }
    if let transport {
      try await CustomTransportLinks.start(transport, for: replica.host.transport, at: listening)
    }
    try await replica.listen(on: listening, opened, since: start, security, clients: clients)
    if case .durable(let volume) = store { replica.host.watchSpace(of: volume.path) }
    return replica
  }

  private static func expectValid(_ peers: [String], _ options: ReplicaOptions) throws(ReplicaOptionsError) {
    guard peers.count < Configuration.memberLimit else {
      throw ReplicaOptionsError(
        faults: ["\(peers.count) peers are given; a cluster has at most \(Configuration.memberLimit) members"]
      )
    }
    // That way in would bypass the permissions of users.
    guard options.operatorService == nil || Machine.traits.isOfProgram else {
      throw ReplicaOptionsError(faults: [
        "servesOperators is for a custom state machine; the key-value store serves operators through ClientPort"
      ])
    }
  }

  init(
    _ opened: OpenedStore<Machine>, _ blank: Applier<Machine>, endpoint: Endpoint, peers: [String],
    memberFile: DisklessNodeMembershipFile?, options: ReplicaOptions, random: RandomSource, loop: EventLoop
  ) {
    address = endpoint.description
    self.loop = loop
    let (events, continuation) = AsyncStream.makeStream(
      of: ReplicaEvent.self, bufferingPolicy: .bufferingNewest(1024))
    self.events = events
    access = TypedMachineAdapter(blank: blank)
    host = ReplicaHost(
      opened: opened, machine: access, address: address, peers: peers, memberFile: memberFile,
      options: options, random: random, loop: loop
    ) { event in
      continuation.yield(event)
      if event == .stopped { continuation.finish() }
    }
    inbox = CallInbox(on: loop, for: host)
    runners = access.initial.typed?.runners
    queueClock = QueueClock(for: blank.hosted)
    queueClock?.start(on: self)
  }

  deinit {
    guard isListening.load(ordering: .relaxed) else { return }
    // Nothing else keeps the host alive while it hands over.
    loop.async { [host] in host.stopGracefully { withExtendedLifetime(host) {} } }
  }

  private func listen(
    on endpoint: Endpoint, _ opened: OpenedStore<Machine>, since start: UInt64,
    _ security: TransportSecurity?,
    clients: (@Sendable (Replica<Machine>, StreamConnection, Bytes) -> (any StreamHandler)?)?
  ) async throws {
    try await withCheckedThrowingContinuation { (done: CheckedContinuation<Void, any Error>) in
      loop.async { [self] in
        do {
          try host.start(
            on: endpoint, security: security,
            accept: addingClients(
              to: addingOperators(
                to: clients.map { clients in
                  { [weak self] connection, bytes in self.flatMap { clients($0, connection, bytes) } }
                })))
          host.resume(opened, since: start)
          isListening.store(true, ordering: .relaxed)
          done.resume()
        } catch {
          done.resume(throwing: error)
        }
      }
    }
  }

  // MARK: - For any caller

  /// Switches to new certificates. Closes connections whose certificate is no longer accepted.
  ///
  /// The switch happens even if other nodes reject the new certificate, because they may be about to switch too.
  public func protect(by security: TransportSecurity) {
    loop.async { [self] in host.certificates.protect(by: security) }
  }

  /// Waits until the replica can serve requests. By then it is in a cluster, has reapplied everything it had
  /// applied before, and knows a leader.
  ///
  /// - Throws: ``ReplicaError`` if that will never happen because the replica has stopped or was removed from
  ///   its cluster. ``events`` has the reason.
  public func ready() async throws(ReplicaError) { try await ready(within: nil) }

  func ready(within milliseconds: UInt64?) async throws(ReplicaError) {
    try await LoopCall.run(on: loop, ifCancelled: ReplicaError.notExecuted(.deadline)) { [host] done in
      host.whenReady(within: milliseconds, done)
    }
  }

  /// Runs a command on all replicas.
  ///
  /// A command that is larger than ``ReplicaOptions/commandBytesMax`` travels in parts. Smaller commands that are
  /// proposed later may run before it.
  ///
  /// - Parameters:
  ///   - command: The command to run.
  ///   - timeout: The timeout; defaults to the one in the options.
  /// - Returns: The state machine's response, once a majority holds the command and this replica has applied
  ///   it.
  /// - Throws: ``ReplicaError``: `.notExecuted` if the command did not and will not take effect, or
  ///   `.unknown` if it might have. Each call runs the command anew. To retry safely, give every call the same
  ///   idempotency key; see <doc:CommandsAndRetries>.
  public func propose(
    _ command: Machine.Command, timeout: Duration? = nil
  ) async throws(ReplicaError) -> Machine.Outcome {
    try await propose(command, stamp: .none, within: timeout?.wholeMilliseconds)
  }

  /// Queries the state machine.
  ///
  /// - Parameters:
  ///   - query: The query to run.
  ///   - consistency: The consistency of the read.
  ///   - timeout: The timeout; defaults to the one in the options.
  /// - Throws: ``ReplicaError``, always `.notExecuted`, so a read can be retried.
  @_disfavoredOverload
  public func read(
    _ query: Machine.Query, _ consistency: ReadConsistency = .linearizable, timeout: Duration? = nil
  ) async throws(ReplicaError) -> Machine.Answer {
    try await read(query, named: nil, consistency, timeout: timeout)
  }

  /// Returns the replica's view of itself and its cluster.
  public func status() async -> NodeStatus {
    await withCheckedContinuation { done in
      loop.async { [self] in done.resume(returning: currentStatus) }
    }
  }

  /// Transfers leadership if this replica leads, completes all pending requests, closes the sockets, and stores
  /// the state. The replica can't be restarted. In a cancelled task, it waits only briefly for requests and the next leader.
  public func stop() async { await end { [host] in host.stopGracefully(then: $0) } }

  /// Removes this replica from its cluster, then stops it like ``stop()`` and reports
  /// ``ReplicaEvent/left(_:)``. If no leader removes it within ``ReplicaOptions/leaveTimeout``, or if it
  /// is the only voter, it stops anyway, remains a member, and reports ``ReplicaEvent/leaveFailed(reason:)``.
  public func leave() async { await end { [host] in host.leave(then: $0) } }

  /// Begins to stop, and waits until the store is closed. That wait can't be cancelled, because the caller may
  /// reopen the directory next.
  ///
  /// - Parameter awaitsMachine: Whether a cancelled call also waits for a state machine that hangs.
  func end(awaitsMachine: Bool = true, _ begin: @escaping @Sendable (@escaping @Sendable () -> Void) -> Void)
    async
  {
    let (stopped, done) = AsyncStream.makeStream(of: Void.self)
    loop.async { begin { done.finish() } }
    for await _ in stopped {}
    guard Task.isCancelled else { return }
    await withCheckedContinuation { done in
      loop.async { [host] in host.stop(within: 50, awaitsMachine: awaitsMachine) { done.resume() } }
    }
  }

  // MARK: - Sessions

  /// Opens a client session, which resends a command within one call, and runs it once. To retry a call that has
  /// failed, use an idempotency key instead; see <doc:CommandsAndRetries>.
  public func openSession(timeout: Duration? = nil) async throws(ReplicaError) -> ClientSession<Machine> {
    let milliseconds = timeout?.wholeMilliseconds
    let answer = await write(.openSession, .none, [], within: milliseconds)
    guard case .opened(let id) = try answer.mapError(\.withoutKey).get() else {
      throw .unknown(.sessionExpired)
    }
    return ClientSession(replica: self, id: id)
  }

  func closeSession(_ id: UInt64, within milliseconds: UInt64?) async throws(ReplicaError) {
    let stamp = SessionStamp(session: id, sequence: 0, lowestUnacknowledged: 0)
    _ = try await write(.closeSession, stamp, [], within: milliseconds).mapError(\.withoutKey).get()
  }

  func propose(
    _ command: Machine.Command, stamp: SessionStamp, within milliseconds: UInt64?
  ) async throws(ReplicaError) -> Machine.Outcome {
    if let reason = obstacle(to: command) { throw .notExecuted(reason) }
    let (level, version) = (Machine.level(of: command), Machine.version(of: command))
    let span = beginSpan(of: command)
    let answer = await write(
      .command, stamp, command.encoded(), level: level, version: version, within: milliseconds)
    span?.end(after: answer)
    return try Self.outcome(in: answer).get()
  }

  /// Returns the coder of a type of command.
  ///
  /// - Throws: ``ReplicaOptionsError`` if the machine doesn't list the type.
  @usableFromInline
  func coder(of command: Any.Type, in state: Any.Type) throws(ReplicaOptionsError) -> CommandCoder {
    guard let coder = try runners?.coder(of: command, in: state) else { throw .unlisted(command, in: state) }
    return coder
  }

  /// Proposes an encoded operation, and waits for its end.
  ///
  /// - Parameter isReadable: Whether its command needs no trial decoding.
  @inlinable @inline(__always)
  nonisolated(nonsending) func write(
    _ kind: OperationKind, _ stamp: SessionStamp, _ operation: Bytes, isReadable: Bool = false,
    level: UInt8 = FeatureLevel.lowest, version: Int = 1, within milliseconds: UInt64?
  ) async -> WriteCall.Answer {
    let call = SingleWriteCall(
      kind, stamp, operation, isReadable: isReadable, level: level, version: version, within: milliseconds)
    let answer = call.answer(after: await inbox.run(call))
    guard case .failure(let failure) = answer else { return answer }
    return await retry(call, after: failure)
  }

  /// Repeats a call that was rejected for a version to which the cluster is about to rise.
  @usableFromInline
  func retry(_ call: SingleWriteCall, after failure: WriteFailure) async -> WriteCall.Answer {
    var rest = call.milliseconds
    do {
      guard try await awaitRise(to: call.version, after: failure, within: &rest) else {
        return .failure(failure)
      }
    } catch {
      return .failure(.replica(error))
    }
    let again = call.repeated(within: rest)
    return again.answer(after: await inbox.run(again))
  }

  // MARK: - For code on the replica's loop

  /// Runs a command on all replicas, like ``propose(_:timeout:)-(Machine.Command,_)``. Call this on ``loop``, which also
  /// runs the handler.
  @inlinable
  package func propose(
    _ command: Machine.Command, within milliseconds: UInt64?,
    then handler: @escaping (Result<Machine.Outcome, ReplicaError>) -> Void
  ) {
    propose(command, once: .none, within: milliseconds, then: handler)
  }

  /// Runs a session's command once, like ``ClientSession``, for callers that number their commands
  /// themselves. Call this on ``loop``, which also runs the handler. If the session is no longer open, or the
  /// command was acknowledged before, the error is `.unknown(.sessionExpired)`.
  @inlinable
  public func propose(
    _ command: Machine.Command, once stamp: SessionStamp, within milliseconds: UInt64?,
    then handler: @escaping (Result<Machine.Outcome, ReplicaError>) -> Void
  ) {
    propose(command, once: stamp, for: 1, within: milliseconds, then: handler)
  }

  /// Does the same for a command that several clients wait for. The metrics count each of them.
  ///
  /// It is inlinable, so that the result is made by code that is specialized for the machine.
  @inlinable
  package func propose(
    _ command: Machine.Command, once stamp: SessionStamp, for clients: Int, within milliseconds: UInt64?,
    then handler: @escaping (Result<Machine.Outcome, ReplicaError>) -> Void
  ) {
    submit(command, once: stamp, for: clients, within: milliseconds, on: nil) {
      handler(Replica.outcome(in: $0))
    }
  }

  /// Returns the outcome of a submitted command.
  @inlinable @inline(__always)
  package static func outcome(
    in result: Result<WriteResult<AnyOutcome>, WriteFailure>
  ) -> Result<Machine.Outcome, ReplicaError> {
    switch result {
    case .success(.outcome(let outcome)): .success(outcome.value(as: Machine.Outcome.self))
    case .success: .failure(.unknown(.sessionExpired))
    case .failure(let error): .failure(error.withoutKey)
    }
  }

  /// Proposes a command. A caller that applies `outcome(in:)` itself saves the allocation of a closure.
  @usableFromInline
  package func submit(
    _ command: Machine.Command, once stamp: SessionStamp, for clients: Int, within milliseconds: UInt64?,
    on terms: RequestClientAndStartTime?,
    then done: @escaping (Result<WriteResult<AnyOutcome>, WriteFailure>) -> Void
  ) {
    if let reason = obstacle(to: command) { return done(.failure(.notExecuted(reason))) }
    let (level, version) = (Machine.level(of: command), Machine.version(of: command))
    let bytesMax = host.options.commandBytesMax
    if var pieces = splitter?(command, bytesMax), pieces.bytes - WriteBatchFormat.operationBytes > bytesMax {
      pieces.command = command
      return host.write(
        pieces, session: stamp, level: level, version: version, within: milliseconds, on: terms, then: done)
    }
    host.write(
      .command, session: stamp, level: level, version: version, within: milliseconds, on: terms,
      clients: clients,
      isSurelyReadable: access.shortcuts?.isSurelyReadable(command) ?? false,
      command: { command.encode(into: &$0) }, then: done)
  }

  /// Opens a client session and passes its ID to `handler`. Call this on ``loop``, which also runs the
  /// handler.
  ///
  /// - Parameters:
  ///   - owner: See ``SessionStamp/owner``.
  ///   - milliseconds: The timeout; defaults to the one in the options.
  ///   - handler: Receives the session's ID or an error.
  package func openSession(
    for owner: UInt64 = 0, within milliseconds: UInt64?,
    then handler: @escaping (Result<UInt64, ReplicaError>) -> Void
  ) {
    let stamp = SessionStamp(session: 0, sequence: 0, lowestUnacknowledged: 0, owner: owner)
    host.write(.openSession, session: stamp, within: milliseconds) { result in
      handler(
        result.mapError(\.withoutKey).flatMap { result in
          guard case .opened(let id) = result else { return .failure(.unknown(.sessionExpired)) }
          return .success(id)
        })
    }
  }

  /// Closes a client session. The cluster then forgets it. Call this on ``loop``, which also runs the
  /// handler.
  package func closeSession(
    _ id: UInt64, of owner: UInt64 = 0, within milliseconds: UInt64?,
    then handler: @escaping (Result<Void, ReplicaError>) -> Void
  ) {
    let stamp = SessionStamp(session: id, sequence: 0, lowestUnacknowledged: 0, owner: owner)
    host.write(.closeSession, session: stamp, within: milliseconds) {
      handler($0.map { _ in }.mapError(\.withoutKey))
    }
  }

  /// Queries the state machine, like ``read(_:_:timeout:)``. Call this on ``loop``, which also runs the
  /// handler.
  ///
  /// A `.stale` read calls the handler before it returns. It holds up the loop, and with it the heartbeats, until the
  /// machine has finished its current command and this query. If either can be slow, use the `async` method.
  @inlinable
  package func read(
    _ query: Machine.Query, _ consistency: ReadConsistency, within milliseconds: UInt64?,
    then handler: @escaping (Result<Machine.Answer, ReplicaError>) -> Void
  ) {
    switch consistency {
    case .linearizable: submit(ReadWaiter(query, handler), within: milliseconds)
    case .stale: handler(readStale(query))
    }
  }

  @usableFromInline
  func readStale(_ query: Machine.Query) -> Result<Machine.Answer, ReplicaError> {
    host.readStale(query, of: access)
  }

  /// Accepts a read that may move to a view. Returns its ticket, or nil if it has ended already.
  @usableFromInline
  @discardableResult
  func submit(
    _ waiter: ReadWaiter<Machine>, isLinearizable: Bool = true, clients: Int = 1, within milliseconds: UInt64?
  ) -> UInt64? {
    waiter.shortcuts = access.shortcuts
    return host.read(waiter, isLinearizable: isLinearizable, clients: clients, within: milliseconds)
  }

  /// Reads like a `.stale` read, but calls the handler later, so that a long query doesn't hold up the loop.
  package func readStaleSoon(
    _ query: Machine.Query, then handler: @escaping (Result<Machine.Answer, ReplicaError>) -> Void
  ) {
    submit(ReadWaiter(query, handler), isLinearizable: false, within: nil)
  }

  /// Whether the state machine is in the middle of a long command or query, so that a `.stale` read would hold up
  /// the loop. Use this on ``loop``.
  package var isMachineBusy: Bool { host.isMachineBusy }

  /// Calls the handler later, when the state machine isn't busy. Call this on ``loop``.
  package func whenMachineIsFree(_ handler: @escaping () -> Void) { host.whenMachineIsFree(handler) }

  // MARK: - The current state

  /// Whether nodes authenticate each other and connections are encrypted.
  package var isProtected: Bool { onLoop { host.transport.isProtected } }

  /// Whether the replica is the leader. To run work only on the leader, use ``whileLeader(_:)``.
  public var isLeader: Bool { onLoop { host.running?.driver.isLeader ?? false } }

  /// The replica's view of itself and its cluster.
  public var currentStatus: NodeStatus { onLoop { host.status } }

  /// Runs `body` on the loop, and waits for it. Servers call this for every request, from the loop itself.
  @inline(__always)
  func onLoop<Value>(_ body: () -> Value) -> Value { loop.isCurrent ? body() : loop.run(body) }
}
