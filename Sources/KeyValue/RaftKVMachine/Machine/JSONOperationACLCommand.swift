import RaftCore

/// The Redis command whose permission an operation of the JSON protocol needs.
struct JSONOperationACLCommand {
  static let get = Self("get")
  static let set = Self("set")
  static let delete = Self("del")
  static let increment = Self("incrby")
  static let setPath = Self("json.set")
  static let merge = Self("json.merge")
  static let watch = Self("watch")
  static let scan = Self("scan")
  static let namespaces = Self("namespaces")
  static let setUser = Self("acl|setuser")
  static let configSet = Self("config|set")

  let name: String
  /// Its entry in the command table. Nobody is allowed a command that has none.
  let info: CommandInfo?

  private init(_ name: String) { (self.name, info) = (name, CommandTable.parts.first { $0.name == name }) }
}

extension UserPermissions {
  func check(_ command: JSONOperationACLCommand) throws(PermissionDenial) {
    guard let info = command.info, allows(info) else { throw .command(command.name) }
  }

  /// Checks a write other than a list of commands.
  package func check(_ command: KeyValueCommand, _ meter: inout WorkMeter) throws(PermissionDenial) {
    try checkLogin()
    switch command {
    case .put(let namespace, let key, _): try check(.set, namespace, key, .write, &meter)
    case .delete(let namespace, let key): try check(.delete, namespace, key, .write, &meter)
    case .change(let changes):
      for change in changes {
        let (equivalent, access): (JSONOperationACLCommand, User.KeyAccess) =
          switch change.action {
          case .put: (.set, change.condition.value == nil ? .write : .all)
          case .delete: (.delete, change.condition.value == nil ? .write : .all)
          case .add: (.increment, .all)
          case .edit(_, _, let merges): (merges ? .merge : .setPath, .all)
          }
        try check(equivalent, change.namespace, change.key, access, &meter)
      }
    case .users, .backup: try check(.setUser)
    case .run(let calls, _): try VersionOperation(calls)?.check(self, &meter)
    case .tick, .by: break
    }
  }

  /// Checks a query other than a list of commands.
  package func check(_ query: KeyValueQuery, _ meter: inout WorkMeter) throws(PermissionDenial) {
    try checkLogin()
    switch query {
    case .get(let namespace, let key), .lookup(let namespace, let key):
      try check(.get, namespace, key, .read, &meter)
    case .versions(let keys):
      for key in keys { try check(.watch, key.namespace, key.key, [], &meter) }
    case .page(let page):
      try check(.scan)
      try checkDatabase(page.namespace)
      if page.hasValues { try checkRange(from: page.lower, to: page.upper) }
    case .changes(let changes):
      let filter = changes.filter
      guard filter.isPrefix else { return try check(.get, filter.namespace, filter.key, .read, &meter) }
      try check(.get)
      try checkDatabase(filter.namespace)
      try checkRange(from: filter.key, to: filter.key.afterAllWithPrefix)
    case .namespaces, .namespacePage:
      try check(.namespaces)
      try checkDatabase(nil)
    case .run(let calls):
      try VersionOperation(calls)?.check(self, &meter)
      try ExportQuery(query)?.check(self)
    case .clock, .changed, .messages, .position, .figures, .users, .backups, .by: break
    }
  }

  private func check(
    _ command: JSONOperationACLCommand, _ namespace: Bytes, _ key: Bytes, _ access: User.KeyAccess,
    _ meter: inout WorkMeter
  ) throws(PermissionDenial) {
    try check(command)
    try checkDatabase(namespace)
    try checkKey(key, access, &meter)
  }
}
