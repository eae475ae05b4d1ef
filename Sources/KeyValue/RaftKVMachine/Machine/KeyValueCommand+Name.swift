import RaftCore
import RaftStateMachine
import RaftText

extension KeyValueCommand: NamedCommand {
  package var nameForOperators: String {
    switch self {
    case .put: "put"
    case .delete: "delete"
    case .tick: "the expiry of keys"
    case .change: "a change of keys"
    case .users: "a change of users"
    case .backup: "a change of backups"
    case .by(let login, let command): "\(command.nameForOperators), by user \(login.user.quotedName)"
    case .run(let calls, _): Self.names(of: calls)
    }
  }

  /// Returns the first few distinct names. A transaction, or the short writes of several clients, can have many.
  private static func names(of calls: [KeyValueCall]) -> String {
    var names: [String] = []
    func add(_ info: CommandInfo?) {
      if let name = info?.name, names.count <= 8, !names.contains(name) { names.append(name) }
    }
    for call in calls {
      add(call.info)
      if VersionOperation(call) != nil { return "a revert, or the erasure of versions" }
      if let bundle = PackedCallBatch(call) { for info in bundle.commands { add(info) } }
    }
    guard !names.isEmpty else { return "a setting or an eviction" }
    return names.prefix(8).joined(separator: ", ").uppercased() + (names.count > 8 ? " and more" : "")
  }
}

extension KeyValueCall {
  /// The words of a client's call, or of an operator's change of a namespace; nil for any other call.
  package var inWords: (namespace: Bytes, words: [Bytes])? {
    guard info == nil else { return (namespace, Array(arguments)) }
    if let operation = VersionOperation(self) { return operation.words.map { (namespace, $0) } }
    guard case .namespace(let operation) = InternalOperationCall(self) else { return nil }
    func words(_ names: String...) -> [Bytes] { names.map { Bytes($0.utf8) } }
    return switch operation.action {
    case .show: nil
    case .remove: (operation.namespace, words("namespaces", "remove") + [operation.namespace])
    case .reopen: (operation.namespace, words("namespaces", "reopen") + [operation.namespace])
    case .load: (operation.namespace, words("FUNCTION", "LOAD", "REPLACE") + [operation.argument])
    case .unload: (operation.namespace, words("FUNCTION", "DELETE") + [operation.argument])
    }
  }

  /// The settings that it changes, each with its stored number.
  package var settingChangesInWords: [String] {
    switch InternalOperationCall(self) {
    case .set(let changes), .start(let changes): changes.map { "\($0.setting.name) \($0.number)" }
    case .configure(let changes):
      changes.map {
        "\($0.setting.name) \($0.number?.description ?? "unset") in the namespace \($0.namespace.quotedName)"
      }
    default: []
    }
  }
}
