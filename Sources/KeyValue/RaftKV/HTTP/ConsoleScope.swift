import RaftCore

/// Decides whose commands, connections and accounts the console shows to a viewer.
struct ConsoleScope {
  let viewer: StatusPageViewer
  let users: UserTable
  /// The namespaces to which the viewer is confined; nil if it may use all, or none.
  let namespaces: [Bytes]?

  init(_ viewer: StatusPageViewer, among users: UserTable) {
    (self.viewer, self.users) = (viewer, users)
    let own = viewer.userPermissions.isConfined ? users[viewer.login.user]?.user.databases ?? [] : []
    namespaces = own.isEmpty ? nil : own
  }

  var seesCluster: Bool { namespaces == nil && viewer.seesFigures }

  /// Returns whether the viewer sees the part of the console that tells the same as a command.
  ///
  /// The command itself would cover the whole node, so a team's users don't get it. Their part covers only the team, and is open
  /// to those who may read all its keys.
  func sees(_ command: String) -> Bool {
    let permissions = viewer.userPermissions
    guard viewer.seesFigures else { return false }
    if permissions.allows(command) { return true }
    guard permissions.ownedNamespace == nil else {
      return CommandTable.commands(named: command)?.contains(where: permissions.managesNamespace) == true
    }
    return namespaces != nil && viewer.isProven && readsAllKeys
  }

  private var readsAllKeys: Bool {
    viewer.obstacleToKeys == nil
      && users[viewer.login.user]?.user.keys.contains {
        $0.access.contains(.read) && $0.pattern == [UInt8(ascii: "*")]
      } == true
  }

  /// Returns whether a user belongs to the viewer's team. One who can also use other namespaces doesn't.
  func includes(userNamed name: Bytes) -> Bool {
    guard let namespaces else { return true }
    return name == viewer.login.user || users[name]?.user.soleNamespace.map(namespaces.contains) == true
  }

  /// The same for a command. Counter-example to going by its user's name: a namespace is removed, and a new team gets its
  /// name, and a user of the same name.
  func includes(_ entry: SlowLog.Entry) -> Bool {
    guard let namespaces else { return true }
    guard namespaces.contains(entry.namespace), let user = users[entry.login.user]?.user else { return false }
    return includes(userNamed: user.name) && entry.login.generation >= user.firstValidGeneration
  }

  /// Returns whether the viewer may see the word after a slow command's name, which is a key or else may be any data.
  func seesFirstArgument(of entry: SlowLog.Entry) -> Bool {
    guard viewer.seesData else { return false }
    guard namespaces != nil else { return viewer.userPermissions.isUnrestricted }
    let command = KeyValueCall(namespace: [], arguments: Array(entry.request.prefix(1))).info
    return readsAllKeys && (viewer.userPermissions.ownedNamespace != nil || command?.keys.first == 1)
  }
}
