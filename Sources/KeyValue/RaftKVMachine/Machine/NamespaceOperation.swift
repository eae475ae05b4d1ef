import RaftCore
import RaftStateMachine
import RaftText

/// An administrator's request about all that a namespace owns. It needs feature level 11.
///
/// Layout: the action (1 byte), the namespace, and the argument.
package struct NamespaceOperation: ByteCodable, Hashable {
  package enum Action: UInt8, Sendable {
    case show
    /// Removes its keys, functions, scripts and settings, and the users that are confined to it alone.
    case remove
    /// Loads or replaces the library whose text is the argument.
    case load
    /// Deletes the library whose name is the argument.
    case unload
    /// Serves a namespace again that a split has closed, or that has lost its last owner.
    case reopen
  }

  package let action: Action
  package let namespace: Bytes
  package let argument: Bytes

  package init(_ action: Action, of namespace: Bytes, argument: Bytes = []) {
    (self.action, self.namespace, self.argument) = (action, namespace, argument)
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    guard let action = Action(rawValue: try reader.readUInt8()) else {
      throw MalformedBytes("an action on a namespace is unknown to this version", offset: reader.offset)
    }
    (self.action, namespace, argument) = (action, try reader.readBytes(), try reader.readBytes())
  }

  package func encode(into writer: inout ByteWriter) {
    writer.write(action.rawValue)
    writer.write(namespace)
    writer.write(argument)
  }

  /// The command that carries it. Its only reply is an error, or a list of the number of keys, the names of the users, and the
  /// libraries. Each library is a list of its name, the names of its functions, and its text.
  package var command: KeyValueCommand { .run([InternalOperationCall.namespace(self).call]) }
}

extension KeyValueMachine {
  mutating func perform(_ operation: NamespaceOperation, with userPermissions: UserPermissions?) -> Reply {
    if let userPermissions, !userPermissions.isAdministrator || userPermissions.isConfined {
      return .error("NOPERM only an admin with all namespaces may manage a namespace")
    }
    let namespace = operation.namespace
    // An operator may look at the copy that a closed namespace has kept, and delete it.
    let isKept = keyspace.claims[namespace]?.state == .kept && [.show, .remove].contains(operation.action)
    if let error = operation.action == .reopen
      ? reopen(namespace) : isKept ? nil : keyspace.claims.refusal(of: namespace)
    {
      return .error(error.text)
    }
    let words: [String]
    switch operation.action {
    case .reopen: return contents(of: namespace, hasCode: false)
    case .show: return contents(of: namespace, hasCode: true)
    case .remove: return remove(namespace: namespace)
    case .load: words = ["FUNCTION", "LOAD", "REPLACE"]
    case .unload: words = ["FUNCTION", "DELETE"]
    }
    // The command runs as an owner's would, so it has the same checks and limits.
    var owner = User(name: [])
    (owner.flags, owner.databases) = (.owner, [namespace])
    let reply = CommandInterpreter.execute(
      Words(words.map { Bytes($0.utf8) } + [operation.argument]), namespace: namespace,
      in: logContext.limited(to: UserPermissions(owner)), on: &keyspace)
    if case .error = reply { return reply }
    return contents(of: namespace, hasCode: true)
  }

  private func contents(of namespace: Bytes, hasCode: Bool) -> Reply {
    let libraries = StoredFunctions(CodeScope(namespace: namespace)).contents(in: keyspace.backend)
    return .array([
      .integer(Int64(keyspace.count(namespace: namespace))),
      .array(users.all.filter { $0.soleNamespace == namespace }.map { .bulk($0.name) }),
      .array(
        libraries.map {
          .array([.bulk($0.name), .array($0.functions.map { .bulk($0) }), hasCode ? .bulk($0.text) : .null])
        }),
    ])
  }

  /// Removes everything in one command. Otherwise, a client that is still logged in could add keys between the steps.
  private mutating func remove(namespace: Bytes) -> Reply {
    let removed = contents(of: namespace, hasCode: false)
    let confined = users.all.filter { $0.soleNamespace == namespace }
    // Only this step can fail.
    do throws(CommandError) { try remove(users: confined) } catch { return .error(error.text) }
    keyspace.notableActions.add(
      .users,
      "removed namespace \(namespace.quotedName) with \(confined.count) \(confined.count == 1 ? "user" : "users")"
    )
    var claims = keyspace.claims
    claims[namespace]?.state = .moved
    keyspace.store(claims)
    keyspace.command = "flushdb"
    keyspace.flush(namespace)
    keyspace.history.forget(namespace, before: keyspace.revision)
    keyspace.activity.forget(namespace)
    keyspace.removeCode(of: namespace)
    users.reopen(in: &keyspace.backend) { $0 == namespace }
    recordOwnedNamespaces()
    _ = change(
      namespaces: NamespaceSettings.supported.map { NamespaceSettingChange($0, of: namespace, to: nil) },
      with: nil)
    return removed
  }
}
