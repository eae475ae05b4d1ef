import RaftCore
import RaftServer
import RaftText
import RaftTransport

// The parts of operators' requests that depend on users or keys.

extension JSONHandler {
  /// Runs a request about backups. A change carries its user, whose permissions the machine checks.
  func carryOut(_ request: BackupRequest, _ number: UInt64) {
    guard case .change(let change) = request else {
      return request.carryOut(
        on: replica, answer: { [weak self] in self?.answer(number, .backup($0)) },
        refuse: { [weak self] in self?.refuse(number, $0) })
    }
    let (user, address) = (login.user, connection.remoteAddress)
    replica.propose(login.marking(.backup(change)), within: nil) { [weak self, weak replica] result in
      // The client may have left by now, and its change is logged all the same.
      switch result {
      case .success(.changed), .success(.refused): break
      case .success: replica?.announce(change, as: user, from: address, failure: nil)
      case .failure(let error): replica?.announce(change, as: user, from: address, failure: error)
      }
      guard let self else { return }
      switch result {
      case .success(.changed): refuse(number, .noSchedule)
      case .success(.refused):
        refuse(number, RequestRefusal(.badBackup, RequestRefusal.needsAdministrator))
      case .success:
        self.replica.whenRestIsStored(after: change) { [weak self] in
          self?.answer(number, .backup(.success(.done)))
        }
      case .failure(let error): answer(number, .backup(.failure(error)))
      }
    }
  }

  /// The node's status. For a client that may list the users, it has the note about their channels.
  var statusWithNotes: NodeStatus {
    var status = replica.currentStatus
    if access.hasLostUsers, access.source?.users() != nil, !replica.isStillJoining {
      status.notes.append(
        "The users were lost when all nodes restarted, so clients that needed a login are refused. Add the users again, "
          + "beginning with an admin, and then change or remove default as before.")
    }
    guard let users = access.source?.users(), users.isTouched,
      users.userPermissions(of: login).allows("acl|list")
    else { return status }
    if clients.channelNote?.edition != access.edition {
      clients.channelNote = (access.edition, SharedChannelFinder(users).note)
    }
    if let note = clients.channelNote?.text { status.notes.append(note) }
    return status
  }

  /// Reports the namespaces that the user may know of.
  func reportUsage(_ number: UInt64) {
    let (report, login) = (context.namespaces, login)
    report.refresh(on: replica, age: 0, timeout: 5_000) { [weak self] in
      guard let self else { return }
      guard report.hasMeasured, replica.knownFigures != nil, let users = access.source?.users() else {
        return refuse(
          number, RequestRefusal(.notReady, "this node has not measured its data yet; try again later"))
      }
      let permissions = users.userPermissions(of: login)
      let rows = report.rows(for: permissions, of: replica)
      let list = rows.map { $0.json(named: JSONValue(name: $0.name)) }
      var fields: [JSONValue.Member] = [
        .init("namespaces", list.json),
        .init("more", .bool(report.isIncomplete && permissions.ownedNamespace == nil)),
      ]
      if let claims = (replica.shortcuts as? KeyValueFastPaths)?.claims, !claims.isEmpty {
        fields.append(.init("split", claims.json(for: permissions)))
      }
      if replica.currentStatus.hasSites, permissions.isAdministrator, !permissions.isConfined {
        fields.append(.init("clients", connectionsByNamespace))
      }
      answer(number, .usage(.object(fields)))
    }
  }

  /// The node's connections to each namespace, with a few of their hosts. They show who would be left behind by a split.
  private var connectionsByNamespace: JSONValue {
    var addresses: [Bytes: [String]] = [:]
    for case let handler as BaseClientHandler in context.memory.holders where !handler.namespace.isEmpty {
      addresses[handler.namespace, default: []].append(handler.connection.remoteAddress)
    }
    return addresses.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map { name, all in
      JSONValue(inOrder: [
        "name": JSONValue(name: name), "connections": all.count, "from": Array(all.sorted().prefix(3)),
      ])
    }.json
  }

  /// Runs a request about checks.
  func carryOut(_ request: VerifyRequest, _ number: UInt64) {
    do throws(RequestRefusal) {
      if let result = try request.carryOut(on: replica) { return answer(number, .verify(result)) }
    } catch {
      return refuse(number, error)
    }
    switch request {
    case .records(let index, let lower, let isListed):
      readChecked(at: index, number) { $0.records(from: lower, isListed: isListed).json }
    case .owner(let index, let record):
      readChecked(at: index, number) { $0.owner(of: record).json }
    case .start, .repair: break
    }
  }

  private func readChecked(
    at index: LogIndex, _ number: UInt64,
    _ body: @escaping @Sendable (KeyValueMachine) -> JSONValue
  ) {
    replica.readCheckedState(at: index, body) { [self] value in
      if let value { return answer(number, .verify(.success(value))) }
      let reason = "the node no longer has its data as of entry \(index); verify again"
      refuse(number, RequestRefusal(.noCheck, reason))
    }
  }

  private func refuse(_ number: UInt64, _ refusal: RequestRefusal) {
    guard !isOver else { return }
    client.refuse(number, refusal)
    pump()
  }
}

extension RecordOwnerDescription {
  /// The owner in the form of a reply.
  package var json: JSONValue {
    JSONValue(inOrder: [
      "table": table, "namespace": JSONValue(name: namespace), "key": JSONValue(name: name),
      "next": end.hexadecimalText,
    ])
  }
}

extension ClientOperation {
  /// Whether the operation needs data that the node can trust.
  ///
  /// - Parameter inDoubt: Whether that data may be wrong. If not, it may still be saved.
  func usesData(inDoubt: Bool) -> Bool {
    switch self {
    case .write, .writeOnce, .session, .read, .readStale, .watch, .users, .backup, .usage: true
    case .snapshot: inDoubt
    default: false
    }
  }
}
