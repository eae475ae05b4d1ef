import RaftCore
import RaftKVClient
import RaftKVSupport
import RaftOperator
import RaftProcess
import RaftText

/// Writes saved settings, libraries and users of namespaces to a running cluster where they differ.
struct NamespaceItemRestorer {
  let target: ImportTarget
  let isDryRun: Bool
  let isUndo: Bool

  /// Restores the items of one kind, and returns the outcome for each.
  func restore(_ kind: NamespaceItem.Kind, of all: [NamespaceItemToRestore]) throws -> [RestoreTally
    .ItemOutcome]
  {
    let groups = Dictionary(grouping: all.filter { $0.item.kind == kind }, by: \.item.namespace)
    guard !groups.isEmpty else { return [] }
    let users = kind == .users ? try target.repeating { try presentUsers() } : [:]
    return try groups.sorted { $0.key.lexicographicallyPrecedes($1.key) }.flatMap {
      namespace, items -> [RestoreTally.ItemOutcome] in
      let items = items.sorted { $0.item.name.lexicographicallyPrecedes($1.item.name) }
      guard kind != .users else {
        return try items.map { ($0.item, try restore(user: $0, users[$0.item.name])) }
      }
      guard let name = String(validating: namespace, as: UTF8.self) else {
        return items.map { ($0.item, RestoreTally.Outcome.refused("the name of its namespace is not text")) }
      }
      return kind == .settings
        ? try restore(settings: items, of: name) : try restore(libraries: items, of: name)
    }
  }

  /// Compares an item, and writes it if necessary.
  ///
  /// - Parameters:
  ///   - comparable: Turns a saved value into the form of `present`.
  ///   - write: Returns the reason if the node refuses the change.
  private func settle(
    _ wanted: NamespaceItemToRestore, present: Bytes?, comparable: (Bytes) throws -> Bytes = { $0 },
    write: () throws -> String?
  ) throws -> RestoreTally.Outcome {
    guard try wanted.value.map(comparable) != present else { return .equal }
    if isUndo, try wanted.isChangedSince || wanted.damaged.map(comparable) != present { return .leftAlone }
    if !isDryRun, let reason = try target.repeating(write) { return .refused(reason) }
    return .changed(wanted.value == nil ? .remove : present == nil ? .create : .replace)
  }

  private func restore(settings items: [NamespaceItemToRestore], of namespace: String) throws
    -> [RestoreTally.ItemOutcome]
  {
    let request = NodeRequest("config", [("namespace", namespace)])
    let own = try target.repeating { try target.ask(json: [request])[0] }.ownSettings
    return try items.map { wanted in
      let name = String(decoding: wanted.item.name, as: UTF8.self)
      let outcome = try settle(
        wanted, present: own.first { $0.setting.name == name }.map { Bytes($0.text.utf8) }
      ) {
        var change = request
        change.add("value", JSONValue.object([JSONValue.Member(name, JSONValue(name: wanted.value))]))
        return try target.ask(json: [change])[0].refusal
      }
      return (wanted.item, outcome)
    }
  }

  private func restore(libraries items: [NamespaceItemToRestore], of namespace: String) throws
    -> [RestoreTally.ItemOutcome]
  {
    let libraries = TargetLibraries(target, privateTo: namespace)
    let present = try target.repeating { try libraries.all() } ?? []
    func restore(_ wanted: NamespaceItemToRestore) throws -> RestoreTally.Outcome {
      try settle(wanted, present: present.first { $0.name == wanted.item.name }?.code) {
        guard let code = wanted.value else { return try libraries.delete(wanted.item.name) }
        return try libraries.load(code)
      }
    }
    // A function may have moved to another library, which has to give up its name first.
    return try zip(items, try items.map(restore)).map { wanted, outcome in
      guard case .refused = outcome else { return (wanted.item, outcome) }
      return (wanted.item, try restore(wanted))
    }
  }

  // MARK: - Users

  private func presentUsers() throws -> [Bytes: User] {
    var users: [Bytes: User] = [:]
    for line in try target.ask([[Bytes](command: "ACL LIST")])[0].granted("ACL LIST").items {
      let words = (line.content ?? []).split(separator: 0x20).map { Bytes($0) }
      guard words.count > 2 else { continue }
      var user = User(name: words[1])
      try user.apply(words[2...])
      // The removal of a namespace leaves `default` off and without permissions, because that user always exists.
      let isRemoved =
        user.name == User.defaultName && !user.isOn && user.commands == ["-@all"] && user.soleNamespace == nil
      if !isRemoved { users[user.name] = user }
    }
    return users
  }

  private func restore(user wanted: NamespaceItemToRestore, _ present: User?) throws -> RestoreTally.Outcome {
    // Counter-example to removing a user whom the accident has added to the namespace: it was an admin before.
    guard let value = wanted.value else { return present == nil ? .equal : .leftAlone }
    // The name may have gone to another team since, whose login must neither end nor lead into this namespace.
    if let present, present.soleNamespace != wanted.item.namespace {
      return isUndo
        ? .leftAlone : .refused("a user of that name exists, and doesn't belong to this namespace")
    }
    func comparable(_ user: User) throws -> Bytes {
      // Applying rules drops those that have no effect.
      var same = User(name: user.name)
      try same.apply(user.restoringRules)
      return same.encoded()
    }
    return try settle(wanted, present: present.map(comparable)) {
      try comparable(User(decoding: $0))
    } write: {
      let rules = try User(decoding: value).restoringRules
      return try target.ask([[Bytes](command: "ACL SETUSER") + [wanted.item.name] + rules])[0].failure
    }
  }
}

extension User {
  /// The rules of `ACL SETUSER` that turn any user into this one, who has a single namespace. The passwords keep their salts.
  fileprivate var restoringRules: [Bytes] {
    [Bytes("reset".utf8)] + line.split(separator: 0x20).dropFirst(2).map { Bytes($0) }
  }
}
