import RaftCore
import RaftServer

// The calls of a ``KeyValueCommand/run(_:watched:)``: a pipeline, a transaction, or a ``ReservedCall``.

extension KeyValueMachine {
  /// Runs those calls that the rights allow; all if the rights are nil.
  mutating func perform(_ calls: [KeyValueCall], watched: [WatchedKey], with rights: Rights?)
    -> KeyValueOutcome
  {
    switch keyspace.rules.hasReservedCalls ? RunForm(calls) : .commands(calls[...], []) {
    // Nodes evict by themselves, without a user.
    case .reserved(.evict(let eviction)): return keyspace.evict(eviction) ? .done : .changed
    case .reserved(.used(let digests)):
      use.note(logged: digests, at: keyspace.revision)
      return .done
    case .reserved(.start(let changes)) where keyspace.rules.hasFirstSettings && rights == nil:
      return .replies([change(settings: changes.filter { !settings.isSet($0.setting) })])
    case .reserved: return perform(calls[...], watched: watched, [], with: rights)
    case .commands(let calls, let marks): return perform(calls, watched: watched, marks, with: rights)
    }
  }

  private mutating func perform(
    _ calls: ArraySlice<KeyValueCall>, watched: [WatchedKey], _ marks: RunMarks, with rights: Rights?
  ) -> KeyValueOutcome {
    var denials: [Int: Denial] = [:]
    if let rights {
      for position in calls.indices {
        if let denial = rights.denial(of: position, in: calls, &keyspace.meter) { denials[position] = denial }
      }
    }
    let allowed = denials.isEmpty ? calls : calls.indices.filter { denials[$0] == nil }.map { calls[$0] }[...]
    let outcome = run(allowed, watched: watched, marks, with: rights)
    let isUndone = marks.contains(.transaction) && keyspace.meter.refusal != nil
    guard !denials.isEmpty, !isUndone, case .replies(let replies) = outcome else { return outcome }
    var rest = replies[...]
    return .replies(calls.indices.map { denials[$0].map { .error($0.text) } ?? rest.popFirst() ?? .null })
  }

  /// Runs calls. Only the commands in scripts and in bundles are checked against the rights.
  private mutating func run(
    _ calls: ArraySlice<KeyValueCall>, watched: [WatchedKey], _ marks: RunMarks, with rights: Rights?
  ) -> KeyValueOutcome {
    for key in watched {
      // If these checks take too much work, the commands fail for the same reason.
      guard let isUnchanged = try? keyspace.isUnchanged(key) else { break }
      guard isUnchanged else { return .changed }
    }
    keyspace.isFull = marks.contains(.whileFull)
    defer { keyspace.isFull = false }
    let context = logContext.limited(to: rights)
    let replies = marks.contains(.transaction) ? transact(calls, in: context) : execute(calls, in: context)
    keyspace.reclaimExpired(limit: reclaimedWithCommand)
    keyspace.reclaimMembers(limit: membersWithCommand)
    return .replies(replies)
  }

  private mutating func execute(_ calls: ArraySlice<KeyValueCall>, in context: CommandContext) -> [Reply] {
    guard keyspace.rules.limitsWork else {
      var budget = ByteBudget()
      return calls.map { budget.execute($0.arguments, namespace: $0.namespace, on: &keyspace) }
    }
    return calls.indices.map {
      keyspace.backend.store.warm(calls, at: $0)
      return execute(calls[$0], in: context)
    }
  }

  private mutating func execute(_ call: KeyValueCall, in context: CommandContext) -> Reply {
    if call.isReserved, keyspace.rules.hasReservedCalls, case .set(let changes) = ReservedCall(call) {
      return change(settings: changes)
    }
    return CommandInterpreter.execute(
      call.arguments, call.info, namespace: call.namespace, in: context, on: &keyspace)
  }

  /// Runs all calls, or none if they exceed a limit. Other errors undo only their own command, as in Redis.
  ///
  /// Counter-example to stopping at the limit: a transaction takes 100 from one account, adds many members to a set,
  /// and never gives the 100 to the other account.
  private mutating func transact(_ calls: ArraySlice<KeyValueCall>, in context: CommandContext) -> [Reply] {
    var replies: [Reply] = []
    replies.reserveCapacity(calls.count)
    let formerSettings = settings
    keyspace.beginTransaction()
    for call in calls where keyspace.meter.refusal == nil {
      replies.append(CallBundle(call).map { execute($0, in: context) } ?? execute(call, in: context))
    }
    let refusal = keyspace.meter.refusal
    keyspace.endTransaction(isKept: refusal == nil)
    if refusal != nil { settings = formerSettings }
    return refusal.map { [.error($0.text)] } ?? replies
  }

  private mutating func execute(_ bundle: CallBundle, in context: CommandContext) -> Reply {
    var replies: [Reply] = []
    replies.reserveCapacity(bundle.count)
    for call in bundle.calls {
      guard keyspace.meter.refusal == nil else { break }
      let denial = context.rights?.denial(of: call, &keyspace.meter)
      replies.append(denial.map { .error($0.text) } ?? execute(call, in: context))
    }
    return CallBundle.reply(from: replies)
  }

  /// Changes settings from the next entry on. This takes no budget, so that no limit can keep an operator from raising it.
  private mutating func change(settings changes: [SettingChange]) -> Reply {
    for change in changes {
      // Some libraries repeat their settings with every connection.
      if settings[change.setting] != change.number {
        let texts = [settings[change.setting], change.number].map { change.setting.text(of: $0) }
        keyspace.deeds.add(
          .settings, "changed \(change.setting.name) from \"\(texts[0])\" to \"\(texts[1])\"")
      }
      keyspace.backend.put(number: UInt64(change.number), for: StoredSettings.key(of: change.setting))
      settings[change.setting] = change.number
      // Counter-example to running an eviction that is on its way: an operator sets noeviction, gets OK, and loses keys.
      if keyspace.rules.settingsCancelEvictions,
        change.setting == .dataLimit || change.setting == .evictionPolicy
      {
        keyspace.backend.put(number: keyspace.revision, for: StoredSettings.evictionKey)
      }
    }
    keyspace.commit()
    return .ok
  }
}

extension KeyValueMachine {
  /// Answers ``ReservedCall/victims(bytesMax:)``. The reply is 0 if the data is small enough. It frees a hundredth
  /// more than needed, so that not every write needs an eviction.
  func eviction(below bytesMax: Int) -> Reply {
    guard dataBytes > bytesMax else { return .integer(0) }
    let bytes = dataBytes - bytesMax + bytesMax / 100
    let choice = use.withRecency {
      victims.choose(freeing: bytes, below: bytesMax, by: VictimRanking(settings.policy, $0), in: keyspace)
    }
    var eviction = Eviction(revision: keyspace.revision, bytes: bytes, victims: [])
    switch choice {
    case .victims(let keys): eviction.victims = keys
    case .undecided: return ReservedCall.undecided
    case .impossible: guard settings.policy != .noEviction, keyspace.hasGarbage else { return .null }
    }
    return .bulk(ReservedCall.evict(eviction).word)
  }
}
