import RaftCore
import RaftStateMachine

// A query runs on the keyspace itself, because a copy would take longer than most reads. It changes only the meter and
// caches, on which no later result depends.

extension KeyValueMachine {
  /// Answers a query with the permissions of its user.
  ///
  /// - Parameter isBrief: Whether to answer only the calls that fit into ``briefUnits``, which may be none.
  mutating func ask(_ query: KeyValueQuery, isBrief: Bool) -> KeyValueAnswer {
    if case .by(let login, let query) = query { return answer(query, by: login, isBrief: isBrief) }
    return users.isOpen ? answer(query, isBrief: isBrief) : answer(query, by: .anonymous, isBrief: isBrief)
  }

  /// Answers a query without checking any permissions.
  mutating func answer(_ query: KeyValueQuery, isBrief: Bool = false) -> KeyValueAnswer {
    if case .run(let calls) = query { return answer(calls, with: nil, isBrief: isBrief) }
    return reading(in: query.firstNamespace) { $0.look(for: query) }
  }

  /// Runs `body` with the rules and the budget of a read.
  @inline(__always)
  private mutating func reading(
    in namespace: @autoclosure () -> Bytes, _ body: (inout Self) -> KeyValueAnswer
  ) -> KeyValueAnswer {
    let (rules, tally) = (keyspace.rules, keyspace.tally)
    keyspace.beginWork(in: namespace(), totalBytesMax: memory.commandBytesMax)
    keyspace.meter.isQuery = true
    keyspace.rules = rules.forReads
    let answer = body(&self)
    (keyspace.rules, keyspace.tally) = (rules, tally)
    if keyspace.touched.hasDigests, !isReadingInLog {
      use.note(read: keyspace.touched.take(), after: keyspace.revision)
    }
    return answer
  }

  @inline(never)
  private mutating func look(for query: KeyValueQuery) -> KeyValueAnswer {
    let revision = keyspace.revision
    if keyspace.hasClaims, let error = closure(of: query) { return .replies([.error(error.text)]) }
    switch query {
    case .get(let namespace, let key):
      guard let value = ValueJSONRenderer.value(of: key, in: namespace, &keyspace) else { return .value(nil) }
      return value.json.map { .value($0) } ?? .notText
    case .namespaces:
      // One more than a client receives.
      return .namespaces(NamespaceKeyCounts.names(limit: ReplySizeLimit.namespaces + 1, in: keyspace.backend))
    case .versions(let keys):
      keyspace.touched.beginCommand(isInspecting: true)
      return .versions(
        keys.map { key in
          keyspace.meter = WorkMeter()
          var version = (try? keyspace.version(of: key)) ?? 0
          if version == 0, key.version == WatchedKey.absence { version = WatchedKey.absence | revision }
          return WatchedKey(namespace: key.namespace, key: key.key, version: version)
        })
    case .clock:
      // Ticks also remove the remains of deleted collections and flushed keys, convert old collections, and measure and prune namespaces.
      let hasWork =
        keyspace.hasGarbage || keyspace.expiries.mayBeStale || keyspace.namespaces.isMeasuring
        || keyspace.claims.isPruning
        || LayoutMigrationCursor.position(in: keyspace) != nil
      var next = hasWork ? keyspace.time : keyspace.nextExpiry
      if keyspace.namespaces.keepsVersions, let due = VersionSweeper.dueTime(in: keyspace) {
        next = min(next ?? due, due)
      }
      return .clock(now: keyspace.time, nextExpiry: next)
    case .lookup(let namespace, let key):
      let value = ValueJSONRenderer.value(of: key, in: namespace, &keyspace)
      return .found(KeyFinding(value: value, time: keyspace.currentTime(before: value?.expiry ?? .max)))
    case .page(let query):
      var noted = keyspace.reading
      defer { keyspace.reading = noted }
      return .page(.read(query, from: keyspace, noting: &noted))
    case .namespacePage(let lower, let limit):
      return .namespacePage(.read(from: lower, limit: limit, in: keyspace.backend))
    case .changes(let query): return changes(for: query)
    case .changed(let first):
      return .changed(keyspace.history.events(from: first), through: revision)
    case .messages(let first):
      let isWhole = first > keyspace.messages.forgottenThrough
      return .changed(isWhole ? keyspace.messages.remembered(from: first) : nil, through: revision)
    case .position: return .position(revision)
    case .figures: return .figures(keyspace.figures)
    case .users: return .users(users)
    case .backups: return .backups(backups)
    case .run, .by: return ask(query, isBrief: false)
    }
  }

  /// Returns the error for a query of a closed namespace. A watch outlasts a freeze, during which nothing changes.
  private func closure(of query: KeyValueQuery) -> CommandError? {
    switch query {
    case .get, .lookup, .page: keyspace.claims.refusal(of: query.firstNamespace)
    case .changes(let query) where keyspace.claims[query.filter.namespace]?.state != .frozen:
      keyspace.claims.refusal(of: query.filter.namespace)
    default: nil
    }
  }

  private func changes(for query: ChangeQuery) -> KeyValueAnswer {
    let removal = keyspace.history.removal(of: query.filter.namespace)
    guard query.position.index >= removal else { return .forgotten(before: removal) }
    guard var page = keyspace.history.page(query, applied: keyspace.revision) else {
      return .forgotten(before: keyspace.history.forgottenThrough + 1)
    }
    for place in page.items.indices {
      if let erasure = keyspace.history.erasure(of: page.items[place].event) {
        return .forgotten(before: erasure)
      }
      guard keyspace.complete(&page.items[place].event) else {
        return .forgotten(before: keyspace.formerPages.forgottenThrough.revision + 1)
      }
    }
    return .changes(page)
  }

  // MARK: - Calls

  /// Runs those calls that the permissions allow; all if the permissions are nil.
  mutating func answer(_ calls: [KeyValueCall], with userPermissions: UserPermissions?, isBrief: Bool)
    -> KeyValueAnswer
  {
    var watched: [WatchedKey]?
    switch CommandsOrInternalCall(calls) {
    // Nodes evict by themselves, without a user.
    case .reserved(.victims(let bytesMax)): return .replies([eviction(below: bytesMax)])
    case .reserved(.namespaceVictims): return .replies([namespaceEviction()])
    case .reserved(.provision) where userPermissions == nil:
      return .replies([.bulk(provisionRecord.encoded())])
    case .reserved(.reads(let keys)): watched = keys
    default: break
    }
    readContext = readContext.limited(to: userPermissions)
    return reading(in: calls.firstNamespace) { machine in
      if calls.count == 1, calls[0].namespace.isEmpty, calls[0] == NamespaceSizeReport.call,
        userPermissions?.needsLogin != true
      {
        return .replies(isBrief ? [] : [NamespaceSizeReport.reply(from: machine.keyspace)])
      }
      let reserve = isBrief ? machine.briefUnits : 0
      if isBrief { machine.keyspace.meter.leave(min(2 * reserve, machine.keyspace.meter.unitsLeft)) }
      let start = machine.keyspace.meter.units
      defer {
        machine.count(work: machine.keyspace.meter.units &- start, in: calls.firstNamespace, isRead: true)
      }
      if let watched { return machine.answer(transaction: calls, watched: watched, leaving: reserve) }
      return .replies(machine.replies(to: calls, leaving: reserve))
    }
  }

  /// Runs as many calls as one answer and its budget hold. The answer also ends where allowed calls turn into denied
  /// ones, or the other way around. The connection sends the rest again.
  ///
  /// - Parameter reserve: The units that must be left after a call for its reply to count.
  private mutating func replies(to calls: [KeyValueCall], leaving reserve: Int) -> [Reply] {
    var cursor = CallListExecution(calls, from: 0, in: readContext, timedBy: startStopwatch())
    var wasDenied = false
    // A brief read starts with most of its budget counted as used.
    let lastUnit = keyspace.meter.units + WorkMeter.pipelineUnits
    keyspace.replyArrays.rewind()
    while !cursor.isOver, keyspace.meter.answeredBytes < ReplySizeLimit.readBytes {
      let start = cursor.position
      var isDenied = false
      if let members = cursor.beginTransaction() {
        let denial = firstDenial(in: calls[cursor.position..<members.upperBound]).map {
          CommandError($0.text)
        }
        if let refusal = denial ?? read(&cursor, upTo: members.upperBound) {
          cursor.refuse(members, with: refusal)
        }
      } else {
        isDenied = denyNext(of: &cursor)
        if !isDenied, !wasDenied { readNext(of: &cursor, isInTransaction: false) }
      }
      // After a refusal, the next batch starts with that call, and has its own budget.
      let isLeftOver = start > 0 && (keyspace.meter.hasRefused || isDenied != wasDenied)
      if isLeftOver || keyspace.meter.unitsLeft < reserve {
        cursor.replies.removeLast(cursor.position - start)
        break
      }
      wasDenied = isDenied
      // Only connections take flat replies. A program's own query isn't a pipeline, and has one time.
      if keyspace.meter.units >= lastUnit, calls[cursor.position - 1].takesFlatReply { break }
    }
    return cursor.replies
  }

  /// Answers a ``KeyValueQuery/transaction(_:watched:)``.
  @inline(never)
  private mutating func answer(transaction calls: [KeyValueCall], watched: [WatchedKey], leaving reserve: Int)
    -> KeyValueAnswer
  {
    if let denial = firstDenial(in: calls.dropFirst()) {
      guard denial == .tooMuchWork else { return .forbidden(needsLogin: denial == .loginRequired) }
      // The whole budget may be enough to match the keys with the user's patterns.
      return .replies(reserve > 0 ? [] : [.error(keyspace.meter.refusal?.text ?? denial.text)])
    }
    if keyspace.hasClaims, let error = keyspace.closure(of: watched) { return .replies([.error(error.text)]) }
    guard areUnchanged(watched) else { return .versions([]) }
    var cursor = CallListExecution(calls, from: 1, in: readContext, timedBy: startStopwatch())
    if let refusal = read(&cursor, upTo: calls.count) { cursor.replies = [.error(refusal.text)] }
    return .replies(keyspace.meter.unitsLeft < reserve ? [] : cursor.replies)
  }

  /// Returns the reason why one of a transaction's calls must not run; nil if all may.
  @inline(never)
  private mutating func firstDenial(in calls: ArraySlice<KeyValueCall>) -> PermissionDenial? {
    guard let userPermissions = readContext.userPermissions else { return nil }
    for call in calls {
      if let denial = userPermissions.denial(of: call, &keyspace.meter) { return denial }
      guard let bundle = PackedCallBatch(call) else { continue }
      for member in bundle.calls {
        if let denial = userPermissions.denial(of: member, &keyspace.meter) { return denial }
      }
    }
    return nil
  }

  /// Runs the calls of a transaction that the permissions allow as a whole. If they exceed a limit, it stops, and returns that error.
  private mutating func read(_ cursor: inout CallListExecution, upTo end: Int) -> CommandError? {
    if keyspace.hasClaims, let error = cursor.calls[cursor.position..<end].closure(readContext, in: keyspace)
    {
      return error
    }
    while cursor.position < end, !keyspace.meter.hasRefused {
      readNext(of: &cursor, isInTransaction: true)
    }
    return keyspace.meter.refusal
  }

  /// Answers the next call if its user has no permission for it, and returns whether that is so.
  @inline(__always)
  private mutating func denyNext(of cursor: inout CallListExecution) -> Bool {
    guard
      let denial = cursor.context.userPermissions?.denial(
        of: cursor.position, in: cursor.calls, &keyspace.meter)
    else {
      return false
    }
    cursor.add(.error(denial.text))
    return true
  }

  @inline(__always)
  private mutating func readNext(of cursor: inout CallListExecution, isInTransaction: Bool) {
    if cursor.executeNext(on: &keyspace, isQuery: true) { return }
    let reply = read(other: cursor.calls[cursor.position], takesBundle: isInTransaction)
    cursor.add(reply)
  }

  /// Answers a call whose name isn't that of a read, or one of a bundle.
  @inline(never)
  private mutating func read(other call: KeyValueCall, takesBundle: Bool) -> Reply {
    if takesBundle, let bundle = PackedCallBatch(call) {
      // The permissions for its calls are already checked, and paid for.
      return execute(bundle, in: .standalone) { $0.read(other: $1, takesBundle: false) }.reply
    }
    if let export = ExportQuery(call) { return answer(export: export) }
    let operation = VersionOperation(call)
    guard call.info?.isWrite != true, operation?.isWrite != true else {
      return .error("ERR a command that changes something is proposed, not asked")
    }
    if let operation {
      return VersionOperationRunner.run(operation, with: readContext.userPermissions, on: &keyspace)
    }
    return CommandInterpreter.execute(
      call.arguments, namespace: call.namespace, in: readContext, on: &keyspace)
  }
}
