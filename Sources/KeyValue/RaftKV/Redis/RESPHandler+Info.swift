import RaftCore
import RaftServer
import RaftTransport

// The facts for the commands that describe the node and its clients, such as INFO, SLOWLOG and CLIENT LIST.

extension RESPHandler {
  /// A client is sent to the kind of port that it already uses.
  var port: AnnouncedPort { connection.listener?.kind == .tlsPort ? .tls : .main }

  /// Describes the node and this client.
  func facts() -> NodeInfoFields {
    var facts = NodeInfoFields()
    facts.clientAddress = connection.remoteAddress
    facts.isOnUnixSocket = connection.listener?.kind == .unixSocket
    facts.clientSeconds = (connection.loop.milliseconds - connectedAt) / 1_000
    facts.users = { [context] in context.access.knownUsers }
    facts.isLoading = isOutOfService
    facts.clientsMax = replica.clientConnectionsMax
    facts.dataBytesMax = context.limiter.currentSettings().dataBytesMax(own: replica.chosenDataBytesMax)
    (facts.namespace, facts.own) = (namespace, limiter.settings(of: namespace))
    facts.uptimeSeconds =
      (connection.loop.milliseconds - min(context.startedAt, connection.loop.milliseconds)) / 1_000
    facts.wallMicroseconds = context.wallMicroseconds()
    facts.isDurable = clients.isDurable
    (facts.isSynced, facts.isEncrypted) = (replica.isLogSynced, connection.isEncrypted)
    facts.level = replica.committedLevel
    facts.standing = { [self] in standing() }
    facts.usage = { [self] in usage() }
    facts.details = { [self] in details() }
    facts.lifetimes = { [self] in clients.lifetimes.current(of: replica, count: $0) }
    facts.topology = { [self] in clients.topology(replica.currentStatus, of: replica, for: port) }
    facts.channels = clients.channels
    facts.waitingClients = clients.waiting.count
    let table = clients.tracking.table
    facts.tracked = (table.clientCount, table.keyCount, table.prefixCount)
    facts.owned = client.state.owned
    addOtherClients(to: &facts)
    return facts
  }

  /// Whether this client may learn of another one. An owner sees only the clients of its own server.
  private func sees(_ other: RESPHandler) -> Bool {
    other !== self && !other.isOver
      && (client.state.owned == nil || client.state.owned === other.client.state.owned)
  }

  private func addOtherClients(to facts: inout NodeInfoFields) {
    facts.userOfClient = { [self] id in
      clients[id].flatMap { sees($0) ? $0.client.state.session.login.user : nil }
    }
    facts.others = { [self] in
      let status = replica.currentStatus
      return clients.all.filter(sees).map {
        $0.description(at: $0.port.address(of: status.address, in: status))
      }
    }
    facts.ownClientCounts = { [self] in
      let others = clients.all.filter(sees)
      return (
        others.count + 1, others.count(where: \.client.isWaiting),
        (others + [self]).count(where: \.tracking.isOn)
      )
    }
    facts.end = { [self] id, isWaiting, isError in
      // This client is running the command, so it isn't waiting, and its state is in use.
      guard let other = clients[id], sees(other) else { return false }
      return other.end(isWaiting: isWaiting, isError: isError)
    }
  }

  /// Closes the connection or ends a wait, at the request of another client.
  private func end(isWaiting: Bool, isError: Bool) -> Bool {
    guard !isOver else { return false }
    if isWaiting {
      guard client.unblock(isError: isError) else { return false }
      connection.loop.async { [self] in pump() }
    } else {
      end(telling: [], .killed)
    }
    return true
  }

  @inline(never)
  func logSlowCalls(since arrival: UInt64) {
    let settings = clients.settings
    guard let timer = settings.timer, let calls = client.calls else { return }
    for (call, microseconds) in timer.takeSlow(among: calls, age: connection.loop.nanoseconds &- arrival) {
      func note(in log: inout SlowLog) {
        log.note(
          call, microseconds: microseconds, at: context.wallMicroseconds() / 1_000_000,
          by: connection.remoteAddress, client.state.session.shortName, as: client.state.session.login,
          max: settings.slowCountMax)
      }
      note(in: &settings.slow)
      if let owned = client.state.owned { note(in: &owned.slow) }
    }
  }

  /// The description of this client for CLIENT LIST.
  private func description(at address: String) -> ClientDescription {
    var facts = NodeInfoFields()
    let now = connection.loop.milliseconds
    facts.standing = { NodeInfoFields.Standing(address: address) }
    facts.clientAddress = connection.remoteAddress
    facts.isOnUnixSocket = connection.listener?.kind == .unixSocket
    (facts.clientSeconds, facts.idleSeconds) = (
      (now - connectedAt) / 1_000, (now - max(client.arrival, connectedAt)) / 1_000
    )
    return client.description(facts)
  }

  private func standing() -> NodeInfoFields.Standing {
    let status = replica.currentStatus
    return NodeInfoFields.Standing(
      address: port.address(of: status.address, in: status), id: status.id.description,
      isMember: status.isMember, isLeader: status.role == .leader,
      leaderAddress: status.leaderAddress.map { port.address(of: $0, in: status) },
      leaderSilenceSeconds: status.silenceMilliseconds.map { $0 / 1_000 },
      otherVoters: status.members.count { $0.isVoter && $0.id != status.id }, members: status.members.count,
      dataBytes: status.dataBytes, term: status.term.rawValue, applied: status.appliedIndex.rawValue)
  }

  private func details() -> NodeInfoFields.Details {
    var details = NodeInfoFields.Details()
    (details.peakDataBytes, details.clientBytes) = (replica.dataSize.peakBytes, context.memory.bytes)
    details.memory = { [replica] in
      let limit = (replica.shortcuts as? KeyValueFastPaths)?.commandBytesMax ?? .max
      return (replica.memoryUsage, limit == .max ? 0 : limit)
    }
    details.droppedClients = replica.droppedClients.counts
    details.waits = admission.figures
    details.awaitedKeys = clients.waiting.keyCount
    let metrics = replica.currentMetrics
    details.sentSnapshots = metrics.sentSnapshots
    details.bytesToPeers = metrics.peers.reduce(0) { $0 &+ $1.sentBytes }
    clients.noteBackups(of: replica)
    let backups = clients.backups
    details.savedAt =
      (backups?.success).map { replica.timeOffset.date(of: $0.time) / 1_000 } ?? context.startSeconds
    details.isSaveFailing = backups?.schedule != nil && backups?.isFailing == true
    details.savingSeconds = backups?.savingSeconds(at: replica.proposalTime)
    return details
  }

  private func usage() -> NodeUsage {
    var usage = NodeUsage()
    usage.process = context.process()
    let now = connection.loop.milliseconds
    usage.commandsPerSecond =
      client.state.owned?.commandsPerSecond(at: now) ?? statistics.commandsPerSecond(at: now)
    usage.figures = replica.knownFigures
    return usage
  }
}
