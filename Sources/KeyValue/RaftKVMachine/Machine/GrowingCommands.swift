import RaftCore

// The commands that can make the data grow. A node rejects them once its data has reached the limit.

extension KeyValueCall {
  /// Whether it runs a command that can make the data grow, and that meets a condition.
  fileprivate func mayGrowData(where isCounted: (CommandInfo) -> Bool) -> Bool {
    guard let info else {
      if let operation = VersionOperation(self) { return operation.action == .revert }
      return PackedCallBatch(self)?.commands.contains { $0.map { $0.mayGrowData && isCounted($0) } ?? false }
        ?? false
    }
    return info.mayGrowData(with: arguments) && isCounted(info)
  }

  /// Whether it certainly changes no other namespace than its own.
  package var staysInNamespace: Bool { info.map { !$0.isScript && $0.reach != .more } ?? false }

  /// Throws if the call, which may be a bundle, adds data to a namespace that rejects that.
  func checkRoom(_ context: CommandContext, in keyspace: inout Keyspace) throws(CommandError) {
    if let info { return try info.checkRoom(for: arguments, in: namespace, context, &keyspace) }
    guard let bundle = PackedCallBatch(self) else { return }
    for member in bundle.calls {
      try member.info?.checkRoom(for: member.arguments, in: member.namespace, context, &keyspace)
    }
  }
}

extension KeyValueCommand {
  /// The command in the form that a full node may propose; nil if it adds data for certain.
  ///
  /// Counter-example to rejecting all scripts: a client can't release its lock, or delete a job.
  package var whileFull: KeyValueCommand? {
    if case .by(let login, let command) = self { return command.whileFull.map { .by(login, $0) } }
    guard case .run(let calls, let watched) = self,
      !calls.contains(where: { $0.mayGrowData { !$0.isScript } })
    else { return nil }
    guard case .commands(let first, let marks) = CommandsOrInternalCall(calls) else { return self }
    return .run(Array(calls[first...]), watched: watched, marks: marks.union(.whileFull))
  }

  /// The command in the form that a node with only ``ReservedRoom`` may propose. The state machine then checks each call, because
  /// a call can reach other namespaces than its own.
  package var withOnlyReservedRoom: KeyValueCommand { adding(.onlyReservedRoom) }

  /// Returns the command with further marks, if it is a list of calls.
  package func adding(_ added: CallListFlags) -> KeyValueCommand {
    if case .by(let login, let command) = self { return .by(login, command.adding(added)) }
    guard case .run(let calls, let watched) = self,
      case .commands(let first, let marks) = CommandsOrInternalCall(calls)
    else { return self }
    let (rest, all) = (Array(calls[first...]), marks.union(added))
    guard let ceiling = calls.first?.ceiling else { return .run(rest, watched: watched, marks: all) }
    return .retry(rest, watched: watched, marks: all, ceiling: ceiling)
  }

  /// Returns whether such a node proposes the command, which is so if it's meant for namespaces with a limit.
  package func usesReservedRoom(_ directory: NamespaceSettingsCache.SettingsByNamespace) -> Bool {
    switch self {
    case .put(let namespace, _, _): directory.hasLimit(namespace)
    case .delete, .tick, .users, .backup: false
    case .by(_, let command): command.usesReservedRoom(directory)
    case .run(let calls, _): calls.contains { directory.hasLimit($0.namespace) }
    case .change(let changes): changes.allSatisfy { !$0.mayGrowData || directory.hasLimit($0.namespace) }
    }
  }

  /// Whether it has a SCRIPT command. A full node accepts that, but the ``ScriptRoom`` depends on its mark.
  package var managesScripts: Bool {
    if case .by(_, let command) = self { return command.managesScripts }
    guard case .run(let calls, _) = self else { return false }
    return calls.contains { call in
      call.info?.name == "script" || PackedCallBatch(call)?.commands.contains { $0?.name == "script" } == true
    }
  }

  package var mayGrowData: Bool {
    switch self {
    case .put: true
    case .delete, .tick, .users, .backup: false
    case .by(_, let command): command.mayGrowData
    case .run(let calls, _):
      calls.indices.contains { calls[$0].info?.mayGrowData == true || calls[$0].mayGrowData { _ in true } }
    case .change(let changes): changes.contains(where: \.mayGrowData)
    }
  }
}

extension KeyChange {
  /// Counter-example to counting every write: on a full node, the holder of a lock can neither renew it nor fence a
  /// deletion, so the worker that would make room loses its lock.
  var mayGrowData: Bool {
    // The expected value null also matches an absent key.
    let isPresent = condition.value.map { $0 != Bytes("null".utf8) } ?? false
    return switch action {
    case .delete: false
    case .edit: true
    case .add(let amount): amount != 0 || !isPresent
    case .put(let value, _): value != condition.value || !isPresent
    }
  }
}
