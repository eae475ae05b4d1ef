/// A command's inputs besides the data: the rights of its user, and the caches of this node.
final class CommandContext: Sendable {
  /// The cache of compiled scripts.
  let scripts: CompiledScripts
  /// The rights for the commands in scripts and in bundles; nil for all rights.
  let rights: Rights?
  /// The position of RANDOMKEY among the keys; nil for commands in the log.
  let walk: RandomWalk?
  /// The saved positions of scans; nil for commands in the log.
  let bookmarks: ScanBookmarks?

  init(
    scripts: CompiledScripts = CompiledScripts(), rights: Rights? = nil, walk: RandomWalk? = nil,
    bookmarks: ScanBookmarks? = nil
  ) {
    (self.scripts, self.rights, self.walk, self.bookmarks) = (scripts, rights, walk, bookmarks)
  }

  /// The context outside of a machine, such as for reading the arguments of a command.
  static let standalone = CommandContext()

  /// Returns a context for reads that only this node runs, whose replies may depend on earlier reads.
  func forReads() -> CommandContext {
    CommandContext(
      scripts: scripts, rights: rights, walk: RandomWalk(), bookmarks: ScanBookmarks())
  }

  /// Returns the context with a user's rights, or with all rights for nil.
  func limited(to rights: Rights?) -> CommandContext {
    guard rights !== self.rights else { return self }
    return CommandContext(scripts: scripts, rights: rights, walk: walk, bookmarks: bookmarks)
  }
}
