import RaftCore

extension CommandInfo {
  /// Whether the command, or the subcommand in a request, can make the data grow.
  func mayGrowData(with request: Words) -> Bool { mayGrowData || part(for: request).mayGrowData }

  /// Whether a full node rejects a request for this command without running it.
  package func addsData(with request: Words) -> Bool { mayGrowData(with: request) && !isScript }

  /// Throws if a request adds data to a namespace that rejects that. For MOVE and COPY, it is their target.
  func checkRoom(
    for request: Words, in namespace: Bytes, _ context: CommandContext, _ keyspace: inout Keyspace
  ) throws(CommandError) {
    guard isWrite, accepts(argumentCount: request.count) else { return }
    guard reach == .more, name == "move" || name == "copy" else {
      if addsData(with: request) { try keyspace.checkRoom(in: namespace) }
      return
    }
    guard context.ownedNamespace == nil else { return try keyspace.checkRoom(in: namespace) }
    let databases = UserPermissions.databases(of: request, self, in: namespace, among: keyspace.databaseCount)
    if case let target?? = databases.last { try keyspace.checkRoom(in: target) }
  }
}
