import RaftCore
import RaftStateMachine

// The calls of a ``KeyValueCommand/run(_:watched:)``: a pipeline, a transaction, or an ``InternalOperationCall``.

extension KeyValueMachine {
  /// Runs those calls that the permissions allow; all if the permissions are nil.
  mutating func perform(
    _ calls: [KeyValueCall], watched: [WatchedKey], with userPermissions: UserPermissions?
  )
    -> KeyValueOutcome
  {
    switch keyspace.rules.hasReservedCalls ? CommandsOrInternalCall(calls) : .commands(from: 0, []) {
    // Nodes evict by themselves, without a user.
    case .reserved(.evict(let eviction)): return keyspace.evict(eviction) ? .done : .changed
    case .reserved(.evictFromNamespaces(let eviction)) where keyspace.rules.isolatesNamespaces:
      keyspace.evict(fromNamespaces: eviction.victims)
      return .done
    case .reserved(.used(let digests)):
      use.note(logged: digests, at: keyspace.revision, counts: countsUses)
      return .done
    case .reserved(.counted(let words)) where keyspace.rules.isolatesNamespaces:
      use.note(counted: words, at: keyspace.revision)
      return .done
    case .reserved(.start(let changes))
    where keyspace.rules.hasFirstSettings && userPermissions == nil
      && InternalOperationCall(calls[0], by: keyspace.rules) != nil:
      return .replies([change(settings: changes.filter { !settings.isSet($0.setting) })])
    case .reserved(.configure(let changes))
    where keyspace.rules.isolatesNamespaces
      && (keyspace.rules.keepsVersions || !changes.includeLaterSettings):
      let capacity = keyspace.rules.reservesRoom ? calls[0].capacity(after: changes) : nil
      return .replies([change(namespaces: changes, within: capacity, with: userPermissions)])
    case .reserved(.query(let read)) where keyspace.rules.sharesGroups:
      return perform(read, with: userPermissions)
    case .reserved(.limitMemory(let bytes)) where keyspace.rules.hasBackpressure:
      memory.limitCommands(to: bytes, in: &keyspace.backend)
      return .done
    case .reserved(.limitVersions(let room)) where keyspace.rules.boundsVersions:
      keyspace.store(versionRoom: room)
      return .done
    case .reserved(.storeProvision(let record))
    where keyspace.rules.recordsProvisioning && userPermissions == nil:
      return store(record)
    case .reserved(.namespace(let operation)) where keyspace.rules.scopesNamespaces:
      return .replies([perform(operation, with: userPermissions)])
    case .reserved: return perform(calls, from: 0, watched: watched, [], with: userPermissions)
    case .commands(let first, let marks):
      if marks.contains([.trial, .resumable]), keyspace.rules.hasBackpressure {
        return performTrial(calls, from: first, watched: watched, marks, with: userPermissions)
      }
      return perform(calls, from: first, watched: watched, marks, with: userPermissions)
    }
  }

  private mutating func performTrial(
    _ calls: [KeyValueCall], from first: Int, watched: [WatchedKey], _ marks: CallListFlags,
    with userPermissions: UserPermissions?
  ) -> KeyValueOutcome {
    // A command loads a value before it is charged for it, so failed trials would otherwise take nearly as long as the writes.
    guard !calls[first...].prefix(16).contains(where: { rewritesLongValue($0) }) else { return .replies([]) }
    keyspace.meter.beginTrial()
    let outcome = perform(calls, from: first, watched: watched, marks, with: userPermissions)
    guard case .replies(let replies) = outcome else { return outcome }
    let fitting = replies.prefix { !$0.isOverBudget }
    return keyspace.meter.hasRefused ? .replies(Array(fitting)) : outcome
  }

  private mutating func rewritesLongValue(_ call: KeyValueCall) -> Bool {
    guard let info = call.info, info.mayAmplify, info.accepts(argumentCount: call.arguments.count) else {
      return false
    }
    var isLong = false
    for position in info.keyIndices(of: call.arguments).prefix(4) where !isLong {
      keyspace.seek(call.namespace, call.arguments.slice(position), upTo: 0) { _, size in
        isLong = size > WorkMeter.trialBytes
      }
    }
    return isLong
  }

  private mutating func perform(
    _ calls: [KeyValueCall], from first: Int, watched: [WatchedKey], _ marks: CallListFlags,
    with userPermissions: UserPermissions?
  ) -> KeyValueOutcome {
    let isResumable = marks.contains(.resumable) && keyspace.rules.hasBackpressure
    if isResumable, !marks.contains(.trial) {
      guard !isEntryFull, memory.admits(calls, isRetry: marks.contains(.retry), in: &keyspace.backend) else {
        return .replies([])
      }
    }
    logContext = logContext.limited(to: userPermissions)
    var cursor = CallListExecution(calls, from: first, in: logContext, timedBy: startStopwatch())
    if work.costs.isMeasuring { cursor.costs = work.costs }
    // All permissions are charged before any command.
    if let userPermissions { cursor.checkAll(against: userPermissions, &keyspace.meter) }
    if keyspace.hasClaims, let error = keyspace.closure(of: watched) { return .replies([.error(error.text)]) }
    guard areUnchanged(watched) else { return .changed }
    keyspace.isFull = marks.contains(.whileFull)
    keyspace.hasOnlyReservedRoom =
      marks.contains(.onlyReservedRoom) && keyspace.rules.reservesRoom && keyspace.namespaces.hasSettings
    keyspace.isBeyondSharedMargin = marks.contains(.beyondMargin) && keyspace.rules.reservesRoom
    defer {
      keyspace.reclaimExpired(limit: reclaimedWithCommand)
      if !keyspace.rules.ownsGarbage { keyspace.reclaimGarbage(limit: membersWithCommand) }
      (keyspace.isFull, keyspace.hasOnlyReservedRoom, keyspace.isBeyondSharedMargin) = (false, false, false)
      if isResumable, keyspace.meter.heldBytes >= ReplicatedCommandMemoryBudget.countedBytesMin {
        memory.note(keyspace.createdBytes, of: calls, in: &keyspace.backend)
      }
    }
    if marks.contains(.transaction) {
      var full = refusalOfData(by: calls[first...])
      let denial = full == nil ? transact(&cursor, upTo: calls.count, full: &full) : nil
      // One reply more than there are calls tells the connection that none has had an effect.
      if let full { return .replies(Array(repeating: .error(full.text), count: calls.count - first + 1)) }
      if let refusal = keyspace.meter.refusal { return .replies([.error(refusal.text)]) }
      if let denial {
        return .refused(KeyChangeRefusal(position: 0, reason: denial.changeReason, version: 0))
      }
    } else if keyspace.rules.limitsWork {
      pipeline(&cursor, marks)
    } else {
      pipelineByBytes(&cursor)
    }
    return .replies(cursor.replies)
  }

  mutating func areUnchanged(_ watched: [WatchedKey]) -> Bool {
    for key in watched {
      // If these checks take too much work, the commands fail for the same reason.
      guard let isUnchanged = try? keyspace.isUnchanged(key) else { break }
      guard isUnchanged else { return false }
    }
    return true
  }

  private mutating func pipeline(_ cursor: inout CallListExecution, _ marks: CallListFlags) {
    let stopsAtWait = marks.contains(.stopsAtWait) && keyspace.rules.sharesGroups
    let isResumable = marks.contains(.resumable) && keyspace.rules.hasBackpressure
    // Only connections set the mark.
    cursor.takesFlatLists = isResumable && isOutcomePrivate
    // The mark is at the position from which the first group of calls is prefetched.
    if isResumable { keyspace.backend.store.warm(cursor.calls, at: 0) }
    while !cursor.isOver {
      if keyspace.rules.sharesGroups, let members = cursor.beginTransaction() {
        var full = refusalOfData(by: cursor.calls[members])
        let denial = full == nil ? transact(&cursor, upTo: members.upperBound, full: &full) : nil
        if let error = keyspace.meter.refusal ?? full ?? denial.map({ CommandError($0.text) }) {
          cursor.refuse(members, with: error)
        }
      } else {
        _ = executeNext(of: &cursor, isInTransaction: false)
        if stopsAtWait, cursor.hasToWait { return }
      }
      guard isResumable else { continue }
      if keyspace.meter.answeredBytes >= ReplySizeLimit.pipelineBytes { return }
      if keyspace.meter.units >= WorkMeter.pipelineUnits || isEntryFull { return }
    }
  }

  /// Runs the calls of an entry of version 0.2.
  @inline(never)
  private mutating func pipelineByBytes(_ cursor: inout CallListExecution) {
    var budget = LegacyByteBudget()
    for call in cursor.calls {
      let reply =
        cursor.denial.map { Reply.error($0.text) }
        ?? budget.execute(call.arguments, namespace: call.namespace, on: &keyspace)
      cursor.add(reply)
    }
  }

  /// Returns the error for a transaction that uses a closed namespace, or adds data to a full one. Rejecting only that command would run the others.
  @inline(__always)
  private mutating func refusalOfData(by calls: @autoclosure () -> ArraySlice<KeyValueCall>) -> CommandError?
  {
    if keyspace.hasClaims, let error = calls().closure(logContext, in: keyspace) { return error }
    guard keyspace.namespaces.hasSettings, !keyspace.meter.hasRefused else { return nil }
    do throws(CommandError) {
      for call in calls() { try call.checkRoom(logContext, in: &keyspace) }
      return nil
    } catch {
      return error
    }
  }

  /// Runs all calls before a position, or none if they exceed a limit. From level 8 on, a denial also undoes all, and is
  /// returned. Other errors undo only their own command, as in Redis.
  ///
  /// Counter-example to stopping at the limit: a transaction takes 100 from one account, adds many members to a set,
  /// and never gives the 100 to the other account.
  ///
  /// - Parameter full: Gets the error if all was undone because a namespace would have grown too much.
  private mutating func transact(_ cursor: inout CallListExecution, upTo end: Int, full: inout CommandError?)
    -> PermissionDenial?
  {
    let formerSettings = settings
    let firstCall = keyspace.history.trail?.calls.count ?? 0
    var denial: PermissionDenial?
    let hasRoom =
      !keyspace.namespaces.hasSettings
      || !cursor.calls[cursor.position..<end].contains { keyspace.isFull($0.namespace) }
    keyspace.expect(additions: cursor.calls.additionsMax(in: cursor.position..<end))
    keyspace.beginTransaction(hasRoom: hasRoom)
    while cursor.position < end, !keyspace.meter.hasRefused, denial == nil {
      if let found = executeNext(of: &cursor, isInTransaction: true), keyspace.rules.sharesGroups {
        denial = found
      }
    }
    if keyspace.namespaces.hasSettings, !keyspace.meter.hasRefused, denial == nil {
      do throws(CommandError) { try keyspace.checkGrowth() } catch { full = error }
    }
    let isKept = !keyspace.meter.hasRefused && denial == nil && full == nil
    keyspace.endTransaction(isKept: isKept)
    if !isKept { settings = formerSettings }
    if !isKept { keyspace.history.trail?.rollBack(from: firstCall) }
    return denial
  }

  /// Answers the next call. Returns the reason if it, or a call in its bundle, is denied.
  @inline(__always)
  private mutating func executeNext(of cursor: inout CallListExecution, isInTransaction: Bool)
    -> PermissionDenial?
  {
    if let denial = cursor.denial {
      cursor.add(.error(denial.text))
      return denial
    }
    if cursor.executeNext(on: &keyspace, isQuery: false) { return nil }
    let (call, context) = (cursor.calls[cursor.position], cursor.context)
    guard isInTransaction, let bundle = PackedCallBatch(call) else {
      cursor.add(execute(other: call, in: context))
      return nil
    }
    let (reply, denial) = execute(bundle, in: context) { $0.execute(other: $1, in: context) }
    cursor.add(reply)
    return denial
  }

  /// Runs a call whose name isn't that of a command, or one of a bundle.
  @inline(never)
  private mutating func execute(other call: KeyValueCall, in context: CommandContext) -> Reply {
    if case .set(let changes) = InternalOperationCall(call, by: keyspace.rules) {
      if let refusal = refusal(of: changes, with: context.userPermissions) { return refusal }
      return change(settings: changes, selecting: call.selectedNamespace(after: changes))
    }
    if keyspace.rules.keepsVersions, let operation = VersionOperation(call) {
      return VersionOperationRunner.run(operation, with: context.userPermissions, on: &keyspace)
    }
    return CommandInterpreter.execute(call.arguments, namespace: call.namespace, in: context, on: &keyspace)
  }

  /// Passes those calls of a bundle to `run` that the permissions allow. Returns the bundle's reply, and the first denial.
  @inline(never)
  mutating func execute(
    _ bundle: PackedCallBatch, in context: CommandContext, by run: (inout Self, KeyValueCall) -> Reply
  ) -> (reply: Reply, denial: PermissionDenial?) {
    var (replies, first) = ([Reply](), PermissionDenial?.none)
    replies.reserveCapacity(bundle.count)
    for call in bundle.calls {
      guard !keyspace.meter.hasRefused else { break }
      let denial = context.userPermissions?.denial(of: call, &keyspace.meter)
      first = first ?? denial
      replies.append(denial.map { .error($0.text) } ?? run(&self, call))
    }
    return (PackedCallBatch.reply(from: replies), first)
  }
}
