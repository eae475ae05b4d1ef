import RaftCore

/// A command's inputs besides the data: the permissions of its user, and the caches of this node.
final class CommandContext: Sendable {
  /// The cache of compiled scripts.
  let scripts: CompiledScriptCache
  /// The permissions for the commands in scripts and in bundles; nil for all permissions.
  let userPermissions: UserPermissions?
  /// The position of RANDOMKEY among the keys; nil for commands in the log.
  let walk: RandomKeyCursor?
  /// The saved positions of scans; nil for commands in the log.
  let bookmarks: SavedScanCursors?
  /// This replica's knowledge of the use of keys; nil for commands in the log.
  let use: KeyAccessTracker?

  init(
    scripts: CompiledScriptCache = CompiledScriptCache(), userPermissions: UserPermissions? = nil,
    walk: RandomKeyCursor? = nil,
    bookmarks: SavedScanCursors? = nil, use: KeyAccessTracker? = nil
  ) {
    (self.scripts, self.userPermissions, self.walk, self.bookmarks, self.use) = (
      scripts, userPermissions, walk, bookmarks, use
    )
  }

  /// The namespace that the user owns; nil for other users.
  var ownedNamespace: Bytes? { userPermissions?.ownedNamespace }
  var storedScripts: StoredScripts { StoredScripts(CodeScope(namespace: ownedNamespace)) }

  /// Returns the databases that the user can name.
  func databases(in store: borrowing Keyspace) -> DatabaseMap {
    DatabaseMap(count: store.databaseCount, ownedNamespace: ownedNamespace)
  }

  /// The context outside of a machine, such as for reading the arguments of a command.
  static let standalone = CommandContext()

  /// Returns a context for reads that only this node runs, whose replies may depend on earlier reads.
  func forReads(with use: KeyAccessTracker) -> CommandContext {
    CommandContext(
      scripts: scripts, userPermissions: userPermissions, walk: RandomKeyCursor(),
      bookmarks: SavedScanCursors(),
      use: use)
  }

  /// Returns the context with a user's permissions, or with all permissions for nil.
  func limited(to userPermissions: UserPermissions?) -> CommandContext {
    guard userPermissions !== self.userPermissions else { return self }
    return CommandContext(
      scripts: scripts, userPermissions: userPermissions, walk: walk, bookmarks: bookmarks, use: use)
  }
}
