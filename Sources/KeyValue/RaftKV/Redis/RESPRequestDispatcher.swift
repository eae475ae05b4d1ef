import RaftCore
import RaftServer
import RaftTransport

/// The settings of a client's connection, and the answers that wait to be sent. It checks each request, and
/// passes those that don't access data to the type that answers them.
final class RESPRequestDispatcher {
  typealias Begun = (operation: RESPReplicaOperation, underway: PendingRESPOperationKind)

  let id: UInt64
  let server: ServerCommands
  let statistics: ClientStatistics
  /// The channels of all users except owners, and the monitors of the whole node.
  let sharedChannels: PubSubRegistry
  let servers: OwnedServers
  /// The server of the user's namespace; nil unless the user is an owner.
  var owned: OwnedServer?
  let pipeline: RESPPipeline
  var progress = PipelineProgress()
  var writer = RESPWriter()
  var session = RESPSession() {
    didSet {
      (writer.version, sessionBytes) = (session.version, session.bytes)
      if gate.login != session.login { (gate.login, mustClaimSlot) = (session.login, true) }
      if countedNamespace != session.namespace { countRequests(in: session.namespace) }
    }
  }
  /// The counts of the selected namespace, and its name.
  private(set) var traffic: NamespaceTraffic.Counts
  private var countedNamespace = NumberedDatabases.first
  /// Whether the connection doesn't count toward its current namespace yet, and the handler that can change that.
  var mustClaimSlot = true
  var slots: RESPHandler?
  private var sessionBytes = RESPSession().bytes
  let transaction: MultiTransaction
  var subscriptions: ClientSubscriptions
  /// The edition of the node's counts for which ``PendingSubscribeReplies`` holds the output; 0 if it doesn't.
  var awaitedEdition: UInt64 = 0
  let gate: ConnectionAuthorizer
  /// The latest command, for CLIENT LIST.
  var lastCommand: CommandInfo?
  // The shell keeps the next conditions current.
  /// Whether the data has reached its limit, so that commands that may make it grow are rejected.
  var isDataFull = false
  /// The error with the reason for that, and the namespaces whose limits exempt them.
  var dataFullText = Reply.dataFullText
  var sparedNamespaces: NamespaceSettingsCache?
  /// The reason for which the latest write that has failed had waited until its deadline.
  var expiredWait: AdmissionWaitReason?
  /// Whether further requests are ignored.
  private(set) var isClosing = false
  /// The reason for that, unless the client has asked for it.
  private(set) var dropReason: ClientDropReason?
  /// Whether an ``RDBTransfer`` takes over once all earlier requests are answered.
  private(set) var wantsFile = false
  /// Whether the client has announced a port, as a Redis does before it replicates. Tools that only want the file don't.
  private var isRedisReplica = false
  /// The memory use of the connection's other parts while a request runs, for CLIENT LIST.
  var pipelineBytes = 0
  /// Whether the current request has got an error.
  private var hasFailed = false

  init(id: UInt64, server: ServerCommands, channels: PubSubRegistry, servers: OwnedServers) {
    (self.id, self.server, statistics) = (id, server, server.statistics)
    (sharedChannels, self.servers) = (channels, servers)
    (pipeline, transaction) = (RESPPipeline(server.options), MultiTransaction(server.options))
    subscriptions = ClientSubscriptions(of: id, in: channels)
    gate = ConnectionAuthorizer(statistics: server.statistics)
    traffic = server.statistics.namespaces.counts(of: NumberedDatabases.first)
    writer.counts = server.statistics.byCommand
    writer.chunkBytes = chunkBytes
  }

  private var options: RESPOptions { server.options }
  private var chunkBytes: Int { max(options.outputBytesMax, 1 << 20) }

  private func countRequests(in namespace: Bytes) {
    (traffic, countedNamespace) = (statistics.namespaces.counts(of: namespace), namespace)
    if !pipeline.isEmpty { pipeline.hasOtherNamespaces = true }
    mustClaimSlot = true
  }

  /// The memory use in bytes.
  @inline(__always) var heldBytes: Int {
    writer.heldBytes &+ pipeline.heldBytes &+ transaction.bytes &+ sessionBytes &+ subscriptions.bytes
  }

  /// Ignores further requests. The connection closes once all output is sent.
  func close(because reason: ClientDropReason? = nil) {
    if !isClosing { dropReason = reason }
    isClosing = true
  }

  /// Releases all memory and subscriptions, without an answer.
  func removeAll() {
    subscriptions.removeAll()
    transaction.close()
    pipeline.removeAll()
    pipeline.unwatch()
    (writer, session) = (RESPWriter(), RESPSession())
  }

  /// Notes that a command or a transaction runs, which uses up CLIENT CACHING. Returns whether the client may cache its reply.
  @discardableResult
  func useCachingMark() -> Bool {
    guard session.tracking.isOn, !transaction.isOpen else { return false }
    defer { if session.tracking.isMarked { session.tracking.isMarked = false } }
    return session.tracking.cachesNext
  }

  // MARK: - Requests

  /// Returns the error in a request that is visible without the data.
  ///
  /// - Parameter discarded: The error if the parser has discarded a part of the request.
  func fault(of request: Words, _ info: CommandInfo, discarded: String?) -> String? {
    guard info.accepts(argumentCount: request.count) else {
      return "ERR wrong number of arguments for '\(info.name)' command"
    }
    if let discarded { return discarded }
    if subscriptions.isListening, let refusal = subscriptions.fault(of: info, version: session.version) {
      return refusal
    }
    if !gate.allowsAnyRequest(for: info), let denial = gate.denial(of: request, info, in: session.namespace) {
      return text(of: denial, request, info)
    }
    if isDataFull,
      CommandDispatchKind(info) == .exec ? transaction.mayGrowData : info.addsData(with: request),
      !mayUseReservedRoom
    {
      return dataFullText
    }
    // Most requests are shorter than any limit on one of their words.
    let mayBeLong = request.bytes.count > min(options.valueBytesMax, options.keyBytesMax)
    if mayBeLong, request.longest > options.valueBytesMax {
      return RESPParser.tooLong(request.longest, limit: options.valueBytesMax)
    }
    if let fault = info.lengthFault?(request, options.valueBytesMax) { return fault.text }
    guard mayBeLong,
      let position = info.keyIndices(of: request).first(where: {
        request.length(of: $0) > options.keyBytesMax
      })
    else { return nil }
    return "ERR key is too long (\(request.length(of: position)) bytes; the limit is \(options.keyBytesMax))"
  }

  /// Whether the next write may be for a namespace with reserved room. A SELECT in a transaction takes effect only with EXEC.
  private var mayUseReservedRoom: Bool {
    sparedNamespaces.map { $0.directory.hasLimit(session.namespace) || !transaction.isPlain } ?? false
  }

  /// Returns the error for a request that its user may not send.
  @inline(never)
  private func text(of denial: PermissionDenial, _ request: Words, _ info: CommandInfo) -> String {
    if denial.concernsUnknownSubcommand(in: request, of: info) {
      return UnsupportedCommandAdvice.refusal(of: request[1], in: info)
    }
    if denial == .loginRequired, let text = accessRefusalText() { return text }
    guard gate.doubtsDenial(of: info) else {
      return denial.text(for: session.login.user) + (gate.isGuest ? "; \(RequestRefusal.guestAdvice)" : "")
    }
    return errorText(for: RequestFailure(LoginRefusal.unconfirmed)) ?? LoginRefusal.unconfirmed.text
  }

  /// Adds a valid command on data to the pipeline.
  func accept(_ request: consuming Words, _ info: CommandInfo) {
    if lastCommand !== info { lastCommand = info }
    if isMonitored { showMonitors(request, info) }
    let work = RESPPipeline.CallProperties(
      callCount: 1, isWrite: info.isWrite, mayWait: info.isBlocking ? info.mayWait(request) : false,
      mayShare: info.mayShareGroup,
      isCached: session.tracking.isOn && useCachingMark(),
      publishes: !info.mayShareGroup && CommandDispatchKind(info) == .publishing,
      readsNodeState: info.readsNodeState ? info.part(for: request).readsNodeState : false)
    pipeline.append(request, info, in: session.namespace, work)
    if info.mayAmplify { pipeline.makeLastCallResumable() }
  }

  /// Whether a request has the same reply and effect now as after the requests in the pipeline.
  func mayRunEarly(_ request: Words, _ info: CommandInfo, _ role: CommandDispatchKind, isFaulty: Bool) -> Bool
  {
    // Earlier commands may make room for the data.
    if isFaulty { return !isDataFull && !needsConfirmation(request, info) }
    if transaction.isOpen, !role.isImmediate { return true }
    return switch role {
    case .exec:
      transaction.isLight
        && pipeline.hasRoom(forCalls: transaction.calls.count + 1, bytes: transaction.encodedBytes)
    case .watch: hasRoom(toWatch: request)
    case .hello: request.dropFirst().allSatisfy { NumberText.integer($0) == Int64(session.version) }
    case .independent: !pipeline.mayWait
    // Its error depends on what becomes of the commands before it.
    case .ping: slots?.isOutOfService != true
    default: role.isLight
    }
  }

  /// Answers the current request, after those in the pipeline.
  func respond(_ reply: Reply) {
    if case .error = reply { hasFailed = true }
    if pipeline.isEmpty { writer.write(reply) } else { pipeline.append(reply) }
  }

  /// Runs a request that doesn't access data, or returns the operation that it starts.
  ///
  /// - Parameter part: Its subcommand, or else its command.
  func perform(
    _ request: Words, _ info: CommandInfo, _ part: CommandInfo, _ role: CommandDispatchKind, fault: String?,
    _ facts: () -> NodeInfoFields
  ) -> Begun? {
    lastCommand = part
    if let fault {
      noteReplica(request)
      if needsConfirmation(request, info) { return (.access(.confirm), .access(request)) }
      noteDenial(of: request, info, facts)
      counts.reject(part)
      role == .exec ? cancelTransaction(with: .discarded(because: fault)) : refuse(fault)
      return nil
    }
    // After the login, HELLO comes here again without its password.
    let comesAgain = role == .hello && gate.credentials(inHello: request) != nil
    if isMonitored, !comesAgain { showMonitors(request, info) }
    if transaction.isOpen, !role.isImmediate {
      enqueue(request, info, part)
      return nil
    }
    hasFailed = false
    // RESET may leave the server.
    let counts = counts
    let errorCount = counts.errorCount
    let begun = run(request, info, role, facts)
    if session.tracking.isMarked, info.name != "client" { useCachingMark() }
    if !comesAgain {
      counts.note(part, hasFailed: hasFailed || counts.errorCount > errorCount)
    }
    // Messages go straight to the socket, and must not land between two pieces of an answer.
    writer.chunkBytes = subscriptions.isListening ? .max : chunkBytes
    return begun
  }

  /// Runs a valid request that isn't queued.
  private func run(
    _ request: Words, _ info: CommandInfo, _ role: CommandDispatchKind, _ facts: () -> NodeInfoFields
  )
    -> Begun?
  {
    if role == .dependent || role == .hello, let begun = operation(for: request, info.name, facts) {
      return begun
    }
    switch role {
    case .multi: beginTransaction()
    case .exec: endTransaction(facts)
    case .discard:
      transaction.isOpen ? cancelTransaction(with: .ok) : respond(.error("ERR DISCARD without MULTI"))
    case .watch: watch(request)
    case .unwatch:
      pipeline.unwatch()
      respond(.ok)
    case .reset: reset()
    // Health checks go by this reply.
    case .ping where slots?.isOutOfService == true:
      let failure = TransientFailure.notExecuted("this node can't serve data now; see raftnode status")
      if let text = errorText(for: .transient(failure)) { respond(.error(text)) }
    case .subscribing:
      writer.chunkBytes = .max
      subscriptions.change(request, info.name, &writer)
      awaitOtherNodes()
    case .dependent where info.name == "sync":
      wantsFile = true
      close()
    case .quit:
      respond(.ok)
      close()
    default:
      let reply = reply(to: request, info, role, facts)
      // The answer to the command that turns replies off is suppressed. The answer to the one that turns them
      // on isn't.
      if role == .replyMode, let mode = session.replyMode.take() {
        pipeline.isEmpty ? writer.set(mode) : pipeline.append(mode)
      }
      respond(reply.bytes > ReplySizeLimit.replyBytes ? .error(ReplySizeLimit.tooLong.text) : reply)
      if session.isKilled { close() }
    }
    return nil
  }

  /// Returns the operation of a command that needs the replica, but not the pipeline.
  private func operation(for request: Words, _ name: String, _ facts: () -> NodeInfoFields) -> Begun? {
    switch name {
    case "config":
      return ConfigChange(request, server, facts).map {
        (.write([$0.call(selecting: session.namespace)]), .config($0))
      }
    case "namespaces": return (.namespaces, .namespaces)
    case "save", "bgsave", "lastsave": return (.backup(request), .backup)
    case "auth", "hello", "acl":
      guard let operation = gate.operation(for: request, name) else { return nil }
      if case .logIn = operation {
        let facts = facts()
        gate.loginNote = (description(facts).line, facts.wallMicroseconds)
      }
      return (.access(operation), .access(request))
    default: return nil
    }
  }

  /// Whether the node must make sure that it knows the latest users before it rejects a request.
  private func needsConfirmation(_ request: Words, _ info: CommandInfo) -> Bool {
    gate.isCurrent == nil && !session.login.isAnonymous
      && gate.denial(of: request, info, in: session.namespace) != nil
  }

  /// Records a request for `ACL LOG`, if its user certainly has no permission for it.
  private func noteDenial(of request: Words, _ info: CommandInfo, _ facts: () -> NodeInfoFields) {
    guard let denial = gate.denial(of: request, info, in: session.namespace), denial != .loginRequired,
      !gate.doubtsDenial(of: info), !denial.concernsUnknownSubcommand(in: request, of: info)
    else { return }
    let facts = facts()
    gate.note(
      denial, of: info.part(for: request).name, by: description(facts), isQueued: transaction.isOpen,
      at: facts.wallMicroseconds)
  }

  /// Notices a Redis that is about to replicate, even if it may not send REPLCONF.
  @inline(never)
  private func noteReplica(_ request: Words) {
    guard request.count > 1, request[0].lowered == "replconf", request[1].lowered == "listening-port" else {
      return
    }
    isRedisReplica = true
  }

  func refuseUnknown(_ request: Words) {
    switch request[0].lowered {
    // A browser may have been tricked into sending a request to this port.
    case "post", "host:": close(because: .protocolError)
    case "psync" where isRedisReplica:
      // With this code, Redis logs the text, keeps its data, and waits a second. After any other, it sends SYNC, and
      // reconnects without a pause.
      refuse("NOMASTERLINK \(ClientDropReason.redisReplica.explanation)")
      close(because: .redisReplica)
    default: refuse(UnsupportedCommandAdvice.refusal(of: request))
    }
  }

  func refuse(_ text: String) {
    transaction.abort()
    useCachingMark()
    respond(.error(text))
  }

  /// Handles the result of an operation with users, and returns the request if it needs another look.
  func take(_ answer: UserTableResult, to request: Words) -> Words? {
    var changed = session
    let rest = gate.take(answer, to: request, &changed, &writer)
    session = changed
    if case .loggedIn(.success) = answer { enterServer() }
    return rest
  }

  /// Handles the result of a CONFIG SET that went to the log.
  func take(_ result: Result<KeyValueOutcome, ReplicaError>, of change: ConfigChange) {
    switch result {
    case .success(.replies([.ok])):
      writer.write(change.rest.map { server.reply(to: $0, "config") { NodeInfoFields() } } ?? .ok)
    case .success(.replies(let replies)) where replies.count == 1: writer.write(replies[0])
    case .success: writer.write(.unreadable)
    case .failure(let error): write(RequestFailure(error))
    }
  }

  private func awaitOtherNodes() { awaitedEdition = max(awaitedEdition, channels.pendingEdition) }

  private func reset() {
    subscriptions.removeAll()
    awaitOtherNodes()
    session = RESPSession(library: session.library, libraryVersion: session.libraryVersion)
    if let owned { session.namespace = owned.namespace }
    enterServer()
    writer.set(.on)
    cancelTransaction(with: .status("RESET"))
  }

  // MARK: - Immediate answers

  func reply(
    to request: Words, _ info: CommandInfo, _ role: CommandDispatchKind, _ facts: () -> NodeInfoFields
  )
    -> Reply
  {
    switch role {
    case .ping: ping(request)
    case .echo: .bulk(request[1])
    case .select: select(request[1])
    case .caching where request.count == 3: session.tracking.mark(request[2].lowered)
    case .replyMode where request.count == 3: session.setReplyMode(request)
    case .caching, .replyMode: .wrongArity(ofSubcommand: request)
    // In a transaction, the watches have ended by then.
    case .unwatch: .ok
    default: reply(to: request, named: info.name, facts)
    }
  }

  private func reply(to request: Words, named name: String, _ facts: () -> NodeInfoFields) -> Reply {
    switch name {
    // The options of a replica make no difference to SYNC.
    case "replconf":
      noteReplica(request)
      return .ok
    case "sync": return .error("ERR Command not allowed inside a transaction")
    case "hello":
      if !gate.isLoggedIn, let text = accessRefusalText() { return .error(text) }
      let (node, mode) = (facts(), server.settings.cluster().redisMode)
      // Most libraries send HELLO on every connection, and the topology parses the address of each member.
      let isMaster =
        mode.hasReplicas ? ReplicationRole(topology: node.topology()).isMaster : node.standing().isMember
      return session.hello(
        request, id: id, isLoggedIn: gate.isLoggedIn, mode: mode.serverMode,
        role: isMaster ? "master" : "replica", level: node.level)
    // If a password is needed, AUTH is an operation of its own.
    case "auth": return request.count == 3 ? .ok : .error("ERR syntax error")
    case "acl": return ACLCommand.reply(to: request, as: session.login, server.statistics, facts)
    case "client":
      if let reply = RedisClientSubcommands.replyWithoutFacts(to: request, of: id, &session) { return reply }
      let facts = facts()
      return RedisClientSubcommands(own: description(facts), facts: facts).reply(to: request, &session)
    case "monitor": return subscriptions.monitor()
    case "pubsub": return subscriptions.registry.reply(to: request)
    default: return server.reply(to: request, name, facts)
    }
  }

  private func select(_ word: Bytes) -> Reply {
    session.select(word, among: server.settings.cluster()[.databases], ownedNamespace: owned?.namespace)
  }

  private func ping(_ request: Words) -> Reply {
    switch request.count {
    case 1...2 where session.version == 2 && subscriptions.count > 0:
      .array([.bulk("pong"), .bulk(request.count == 2 ? request[1] : [])])
    case 1: .status("PONG")
    case 2: .bulk(request[1])
    default: .error("ERR wrong number of arguments for 'ping' command")
    }
  }
}
