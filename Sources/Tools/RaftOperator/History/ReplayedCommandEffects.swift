import RaftCore
import RaftKVClient
import RaftServer

/// What a replayed command has done. It comes from the machine, so it includes the calls of scripts.
struct ReplayedCommandEffects {
  /// A call or a JSON request that may write, whether or not it has found anything to change.
  struct Write {
    let name: String
    let isScript: Bool
    let keys: CommandKeyDependencies
    /// The positions of its changes.
    let changes: Range<Int>
  }

  let context: ApplyContext
  let user: Bytes?
  /// The changes, in order. A call that has failed has none.
  private(set) var changes: [LoggedChange] = []
  private let command: KeyValueCommand
  private let outcome: KeyValueOutcome
  /// The namespace that the user owns, and the one whose functions the command changes instead of the shared ones.
  private let ownedNamespace: Bytes?
  private let functionNamespace: Bytes?
  /// Each call of the client, followed by those of its script, with the positions of their changes.
  private var runs: [(calls: ArraySlice<ExecutedCallsForUndo.Call>, changes: Range<Int>)] = []

  init(_ applied: AppliedCommand<KeyValueCommand, KeyValueOutcome>, in machine: KeyValueMachine) {
    (context, outcome) = (applied.context, applied.outcome)
    var author = Login.anonymous
    if case .by(let login, let inner) = applied.command {
      (command, user, author) = (inner, login.user, login)
    } else {
      (command, user) = (applied.command, nil)
    }
    ownedNamespace = machine.savedUsers.userPermissions(of: author).ownedNamespace
    functionNamespace = command.namespaceOperation?.namespace ?? machine.functionScope(of: author).namespace
    if let namespace = removedNamespace {
      let subjects: [LoggedChange.Subject] = [.keys(namespace: namespace), .belongings(namespace: namespace)]
      changes = subjects.map { change(Self.removal, of: $0) }
      return
    }
    addKeylessChanges()
    guard case .changed(let events?, _) = machine.read(.changed(from: applied.revision)) else { return }
    let calls = machine.keyspace.history.trail?.calls ?? []
    add(events, of: calls)
    linkMoves(hasSetMoves: calls.contains { $0.innerCount > 0 || $0.info?.name == "smove" })
  }

  private static let removal = "delnamespace"

  /// The namespace that the command has removed.
  private var removedNamespace: Bytes? {
    guard let operation = command.namespaceOperation, operation.action == .remove,
      case .replies(let replies) = outcome, case .array? = replies.first
    else { return nil }
    return operation.namespace
  }

  /// The writes, in order.
  var writes: [Write] {
    if removedNamespace != nil {
      return [
        Write(name: Self.removal, isScript: false, keys: CommandKeyDependencies(), changes: changes.indices)
      ]
    }
    if case .run(let calls, _) = command, VersionOperation(calls)?.action == .revert {
      let keys = CommandKeyDependencies(reverting: changes.filter { $0.cause == .client }.compactMap(\.key))
      return [Write(name: "revert", isScript: false, keys: keys, changes: changes.indices)]
    }
    guard let (name, keys) = CommandKeyDependencies.ofJSON(command, outcome) else {
      return runs.compactMap { calls, changes in
        guard let info = calls.first?.info, info.isWrite else { return nil }
        return Write(
          name: info.name, isScript: info.isScript,
          keys: CommandKeyDependencies(of: calls, byOwnerOf: ownedNamespace), changes: changes)
      }
    }
    return [Write(name: name, isScript: false, keys: keys, changes: changes.indices)]
  }

  /// The changes, and after those of each write, the keys that it has left as they were.
  var changesAndNoOps: [LoggedChange] {
    var lines: [LoggedChange] = []
    var next = 0
    for write in writes {
      lines += changes[next..<write.changes.upperBound]
      next = write.changes.upperBound
      var listed = Set(changes[write.changes].filter { $0.cause == .client }.compactMap(\.key))
      for key in write.keys.outputs where listed.insert(key).inserted {
        var line = change(write.name, of: .key(key.name, namespace: key.namespace))
        line.isNoOp = true
        lines.append(line)
      }
    }
    return lines + changes[next...]
  }

  /// Returns a change by this command's user.
  func change(_ name: String, of subject: LoggedChange.Subject) -> LoggedChange {
    LoggedChange(context: context, user: user, command: name, subject: subject)
  }

  private mutating func addKeylessChanges() {
    switch (command, outcome) {
    case (.users(let list), .made):
      changes = list.map { change($0.user == nil ? "deluser" : "setuser", of: .other($0.name)) }
    case (.run(let calls, _), .replies(let replies)):
      for (call, reply) in zip(calls.answered, replies) where call.isReserved && reply == .ok {
        let own = call.changedSettings.map { setting, namespace in
          change("config", of: .other(Bytes(setting.name.utf8) + (namespace.map { " of ".utf8 + $0 } ?? [])))
        }
        changes += own
      }
    default: break
    }
  }

  /// Assigns each event to the call that has caused it.
  private mutating func add(_ events: [KeyEvent], of calls: [ExecutedCallsForUndo.Call]) {
    var (rest, first) = (events[...], 0)
    while first < calls.count {
      let (last, start) = (first + calls[first].innerCount, changes.count)
      for place in first...last {
        let end = place + 1 < calls.count ? calls[place + 1].firstEvent : events.count
        let own = rest.prefix(max(end - rest.startIndex, 0))
        rest = rest.dropFirst(own.count)
        add(own, of: calls[place], script: place > first ? calls[first].info?.name : nil)
      }
      runs.append((calls[first...last], start..<changes.count))
      first = last + 1
    }
    add(rest, of: nil, script: nil)
  }

  private mutating func add(
    _ events: ArraySlice<KeyEvent>, of call: ExecutedCallsForUndo.Call?, script: String?
  ) {
    let caller = call?.info?.name
    for event in events {
      let cause = LoggedChange.Cause(event)
      let subject: LoggedChange.Subject =
        event.content == .cleared
        ? .keys(namespace: event.namespace) : .key(event.key, namespace: event.namespace ?? [])
      let isExpiry = cause == .expiry
      changes.append(
        LoggedChange(
          context: context, user: isExpiry ? nil : user, command: Self.name(of: event),
          script: isExpiry ? nil : script, caller: isExpiry ? nil : caller, subject: subject, cause: cause))
    }
    guard let call, let caller else { return }
    if caller == "function" { addFunctionChange(by: call) }
    for key in Self.streams(whoseGroupsAreChangedBy: call, named: caller) {
      var own = change(caller, of: .key(key, namespace: call.namespace))
      own.script = script
      changes.append(own)
    }
  }

  /// Changes of functions have no events.
  private mutating func addFunctionChange(by call: ExecutedCallsForUndo.Call) {
    guard let reply = call.reply, let action = call.options(from: 1).first?.lowercased() else { return }
    let name: Bytes?
    switch (action, reply) {
    case ("load", .bulk(let library)): name = library
    case ("delete", _): name = call.arguments[2]
    case ("flush", _): name = nil
    default: return
    }
    var own = change("function-\(action)", of: .library(name, namespace: functionNamespace))
    own.caller = "function"
    changes.append(own)
  }

  /// Deliveries, claims and acknowledgements have no events. A worker's poll that gets nothing isn't a change.
  private static func streams(whoseGroupsAreChangedBy call: ExecutedCallsForUndo.Call, named name: String)
    -> [Bytes]
  {
    guard let reply = call.reply else { return [] }
    let isChange: Bool
    switch (name, reply) {
    case ("xreadgroup", .streams(let pairs)):
      return pairs.compactMap { pair -> Bytes? in
        guard case .bulk(let key) = pair.key, pair.value != .array([]) else { return nil }
        return key
      }
    case ("xack", .integer(let count)): isChange = count > 0
    case ("xautoclaim", .array(let lists)): isChange = lists.dropFirst().contains { $0 != .array([]) }
    case ("xackdel", .array(let outcomes)): isChange = outcomes.contains { $0 != .integer(-1) }
    // These can remove pending entries without saying so.
    case ("xclaim", _): isChange = true
    case ("xdelex", _): isChange = call.options(from: 2).contains("DELREF")
    default: isChange = false
    }
    return isChange ? [call.arguments[1]] : []
  }

  /// Finds the commands that have moved data. Each has made two changes in a row.
  private mutating func linkMoves(hasSetMoves: Bool) {
    var places = changes.indices.filter { changes[$0].cause == .client }[...]
    while let first = places.popFirst(), let second = places.first {
      switch (changes[first].command, changes[second].command) {
      case ("rename", "rename"), ("renamenx", "renamenx"), ("move", "move"):
        changes[first].source = changes[second].subject
      case ("srem", "sadd") where hasSetMoves, ("lmove", _): changes[second].source = changes[first].subject
      default: continue
      }
      places.removeFirst()
    }
  }

  private static func name(of event: KeyEvent) -> String {
    if event.content == .expired { return "expired" }
    if event.command.isEmpty { return event.content == .deleted ? "delete" : "put" }
    return String(event.command.prefix { $0 != "|" })
  }
}

extension ExecutedCallsForUndo.Call {
  var info: CommandInfo? { KeyValueCall(namespace: namespace, arguments: arguments).info }

  /// Returns the words from a position on, in capitals.
  func options(from first: Int) -> [String] { (first..<max(arguments.count, first)).map(arguments.option) }
}
