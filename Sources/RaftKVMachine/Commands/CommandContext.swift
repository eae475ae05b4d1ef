/// A command's inputs besides the data: the permissions of its user, and the caches of this node.
final class CommandContext: Sendable {
  /// The cache of compiled scripts.
  let scripts: CompiledScripts
  /// The permissions for the commands in scripts and in bundles; nil for all permissions.
  let userPermissions: UserPermissions?
  /// The position of RANDOMKEY among the keys; nil for commands in the log.
  let walk: RandomWalk?
  /// The saved positions of scans; nil for commands in the log.
  let bookmarks: ScanBookmarks?
  /// This replica's knowledge of the use of keys; nil for commands in the log.
  let use: KeyUse?

  init(
    scripts: CompiledScripts = CompiledScripts(), userPermissions: UserPermissions? = nil,
    walk: RandomWalk? = nil,
    bookmarks: ScanBookmarks? = nil, use: KeyUse? = nil
  ) {
    (self.scripts, self.userPermissions, self.walk, self.bookmarks, self.use) = (
      scripts, userPermissions, walk, bookmarks, use
    )
  }

  /// The context outside of a machine, such as for reading the arguments of a command.
  static let standalone = CommandContext()

  /// Returns a context for reads that only this node runs, whose replies may depend on earlier reads.
  func forReads(with use: KeyUse) -> CommandContext {
    CommandContext(
      scripts: scripts, userPermissions: userPermissions, walk: RandomWalk(), bookmarks: ScanBookmarks(),
      use: use)
  }

  /// Returns the context with a user's permissions, or with all permissions for nil.
  func limited(to userPermissions: UserPermissions?) -> CommandContext {
    guard userPermissions !== self.userPermissions else { return self }
    return CommandContext(
      scripts: scripts, userPermissions: userPermissions, walk: walk, bookmarks: bookmarks, use: use)
  }
}
