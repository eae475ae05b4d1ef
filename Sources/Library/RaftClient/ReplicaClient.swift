import RaftCore
import RaftTransport

/// Proposes commands and runs queries from a process that holds no state. See <doc:RemoteClients>.
///
/// It has the replies, errors and guarantees of a ``Replica``. If its replica fails, it sends each call to another one, also in
/// another site, and a command still runs at most once. The replicas need ``ReplicaOptions/servesClients``.
///
/// Any task may use a client. Share one in a process: all of its calls travel together on one connection. If a task is
/// cancelled, its call ends at once. If the program releases a client that is still open, it closes in the background.
public final class ReplicaClient<State: TypedStateMachine>: Sendable {
  private let runner: RemoteCallRunner
  private let inbox: CallInbox
  @usableFromInline let commands: CommandRunners
  private let timeout: Duration
  private let tracer = CallTracing.installed()

  /// Connects to a cluster.
  ///
  /// - Parameters:
  ///   - addresses: The addresses of some replicas, each as `host:port`. The client learns the others from them.
  ///   - security: The client's certificate and the cluster's authority; nil if the replicas have no `security`.
  ///   - timeout: The time in which a replica must accept the client, and the default timeout of its calls.
  /// - Throws: ``ReplicaClientError`` if no replica accepts the client in time; `EndpointError`; or ``ReplicaOptionsError``
  ///   if there is no address, or the state machine lists a name twice.
  public convenience init(
    _ addresses: [String], security: TransportSecurity? = nil, timeout: Duration = .seconds(10)
  ) async throws {
    try await self.init(
      addresses, security: security, timeout: timeout, on: EventLoop(label: "raftnode.client"))
  }

  package init(
    _ addresses: [String], security: TransportSecurity?, timeout: Duration, on loop: EventLoop,
    observer: (any RemoteCallObserver)? = nil
  ) async throws {
    let commands = CommandRunners(of: State.self)
    let fault = addresses.isEmpty ? "a client needs the address of a replica" : nil
    if let fault = fault ?? State.faultOfCommands ?? State.faultOfQueries ?? commands.fault {
      throw ReplicaOptionsError(faults: [fault])
    }
    let pool = ReplicaLinkPool(
      try addresses.map { try Endpoint($0).description }, context: security?.context,
      types: ClientTypes(of: State.self),
      on: loop)
    (runner, self.timeout) = (RemoteCallRunner(pool, observer: observer), timeout)
    (inbox, self.commands) = (CallInbox(on: loop, for: runner), commands)
    let call = RemoteCall(.view, until: loop.milliseconds + timeout.wholeMilliseconds)
    let ending = await inbox.run(call)
    switch ending == .answered ? call.result : .failure(.notExecuted(.deadline)) {
    case .success: loop.async { [runner] in runner.followMembers() }
    case .failure(.refused(let text)): throw ReplicaClientError(.refused, text)
    case .failure(let failure):
      try Task.checkCancellation()
      throw ReplicaClientError(
        .unreachable, "no replica has accepted the client in time; \(failure.explanation)")
    }
  }

  deinit { runner.loop.async { [runner] in runner.close {} } }

  /// Runs a command on all replicas, and returns its reply. See <doc:CommandsAndRetries>.
  ///
  /// - Parameters:
  ///   - command: The command to run.
  ///   - idempotencyKey: The caller's name for this request. All calls with the same key run the command once, through
  ///     whichever clients and replicas. With nil, each call runs the command, at most once.
  ///   - timeout: The timeout; defaults to the client's.
  /// - Throws: The errors of a replica's `propose`, or ``ReplicaClientError``.
  @discardableResult
  @inlinable
  public func propose<Command: TypedCommand<State>>(
    _ command: Command, idempotencyKey: String? = nil, timeout: Duration? = nil
  ) async throws -> Command.Reply {
    let (coder, wrapped) = (try commands.coder(of: Command.self, in: State.self), AnyTypedCommand(command))
    try State.validate(wrapped)
    guard let encoded = coder.encoded(command) else { throw ReplicaError.notExecuted(.unreadable) }
    let bytes = try await perform(
      encoded, named: Command.name, version: State.version(of: wrapped), key: idempotencyKey,
      timeout: timeout)
    return try CodableCommandResult<Command>.reply(in: bytes)
  }

  @usableFromInline
  func perform(_ command: Bytes, named name: String, version: Int, key: String?, timeout: Duration?)
    async throws -> Bytes
  {
    guard key?.isEmpty != true else { throw IdempotencyKeyError.empty }
    var request = CallRequest()
    (request.payload, request.idempotencyKey, request.version) = (command, key, UInt32(clamping: version))
    return try await perform(
      .command, request, in: tracer?.begin(.propose, named: name, .client), timeout: timeout)
  }

  /// Runs a query on a replica, and returns its reply.
  ///
  /// - Parameters:
  ///   - query: The query to run, which the state machine must list in its ``TypedStateMachine/queries``.
  ///   - consistency: The consistency of the read.
  ///   - timeout: The timeout; defaults to the client's.
  /// - Throws: The errors of a replica's `read`; ``UnsupportedCommandError`` if the replica's code lacks the query, or a field
  ///   that it sets; ``ReplicaOptionsError`` if the query isn't listed; or ``ReplicaClientError``.
  public func read<Query: TypedQuery<State>>(
    _ query: Query, _ consistency: ReadConsistency = .linearizable, timeout: Duration? = nil
  ) async throws -> Query.Reply {
    try Query.checkListing()
    try query.validate()
    var request = CallRequest()
    request.payload = AnyTypedQuery(query).encoded()
    let span = tracer?.begin(.read, named: Query.name, .client)
    let bytes = try await perform(
      consistency == .stale ? .staleRead : .read, request, in: span, timeout: timeout)
    guard let result = try? Query.result(decoding: bytes) else { throw ReplicaError.notExecuted(.unreadable) }
    return try result.get()
  }

  private func perform(
    _ kind: CallFrame.RequestKind, _ request: CallRequest, in span: (any CallSpan)?, timeout: Duration?
  )
    async throws -> Bytes
  {
    let call = RemoteCall(
      kind, request, until: runner.loop.milliseconds + (timeout ?? self.timeout).wholeMilliseconds)
    if let span { call.request.trace = Array(span.headers.prefix(CallRequest.traceTextsMax)) }
    let error: any Error
    switch await inbox.run(call) {
    case .answered:
      switch call.result {
      case .success(let bytes):
        span?.end(error: nil)
        return bytes
      case .failure(let failure): error = failure.error(mayHaveRun: call.mayHaveRun)
      }
    case .maybeWithEffect where kind == .command: error = ReplicaError.unknown(.deadline)
    case .maybeWithEffect, .withoutEffect: error = ReplicaError.notExecuted(.deadline)
    }
    span?.end(error: error)
    throw error
  }

  /// Uses new certificates for the connections that the client opens from now on.
  public func protect(by security: TransportSecurity) {
    runner.loop.async { [runner] in runner.pool.context = security.context }
  }

  /// Ends the calls that still wait, and closes the connections. Those and later calls fail with ``ReplicaError/Reason/stopping``.
  public func close() async {
    await withCheckedContinuation { done in
      runner.loop.async { [runner] in runner.close { done.resume() } }
    }
  }
}
