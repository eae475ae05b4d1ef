import RaftCore

extension CommandInfo {
  /// Whether the command, or the subcommand in a request, can make the data grow.
  func mayGrowData(with request: Words) -> Bool { mayGrowData || part(for: request).mayGrowData }

  /// Whether a full node rejects a request for this command without running it.
  package func addsData(with request: Words) -> Bool { mayGrowData(with: request) && !isScript }

  /// Throws if a request adds data to a namespace that rejects that.
  func checkRoom(
    for request: Words, in namespace: Bytes, _ context: CommandContext, _ keyspace: inout Keyspace
  ) throws(CommandError) {
    guard let growing = growingNamespace(for: request, in: namespace, context, keyspace.databaseCount) else {
      return
    }
    try keyspace.checkRoom(in: growing)
  }

  /// Returns the namespace to which a request adds data; nil if it adds none. For MOVE and COPY, it is their target.
  @inline(__always)
  func growingNamespace(
    for request: Words, in namespace: Bytes, _ context: CommandContext,
    _ databaseCount: @autoclosure () -> Int
  ) -> Bytes? {
    guard isWrite, accepts(argumentCount: request.count) else { return nil }
    guard reach == .more, name == "move" || name == "copy" else {
      return addsData(with: request) ? namespace : nil
    }
    guard context.ownedNamespace == nil else { return namespace }
    return UserPermissions.databases(of: request, self, in: namespace, among: databaseCount()).last ?? nil
  }
}
