import RaftCore

extension KeyValueStore {
  /// Runs a Redis command in the store's namespace, with the permissions and limits of a Redis client.
  ///
  /// If a connection is lost, the store repeats a read on the next node. A write or a blocking command that it has sent
  /// throws ``KeyValueError/Code/outcomeUnknown`` instead. Commands that change their connection, such as `SUBSCRIBE`
  /// and `MULTI`, throw ``KeyValueError/Code/invalidArgument``, and so does a write through ``fenced(by:)``.
  ///
  /// - Parameters:
  ///   - words: The name of the command, and its arguments.
  ///   - timeout: The timeout, which also ends a blocking command; defaults to the store's.
  /// - Returns: The reply, in the form of RESP3.
  /// - Throws: ``KeyValueError``. After an error reply, its message is the text of that reply.
  @discardableResult
  public func command(_ words: [String], timeout: Duration? = nil) async throws(KeyValueError) -> Reply {
    try await command(bytes: words.map { Bytes($0.utf8) }, timeout: timeout)
  }

  /// Runs a Redis command whose words needn't be text, like ``command(_:timeout:)``.
  @discardableResult
  public func command(bytes words: [[UInt8]], timeout: Duration? = nil) async throws(KeyValueError) -> Reply {
    let command = try OutgoingRedisCommand(words)
    guard fences.isEmpty || !command.mayChangeData else {
      throw KeyValueError(.invalidArgument, "a Redis command can't check a fencing token; use put or apply")
    }
    let name = Bytes(namespace.utf8)
    guard NumberedDatabases.namespace(named: name, among: NumberedDatabases.countMax) == name else {
      throw KeyValueError(
        .invalidArgument,
        "SELECT can't reach the namespace \(namespace.debugDescription); use a name, or the number of a database from 1 on"
      )
    }
    let request = EncodedClientRequest(
      command.words, on: .redis(command.kind, name), mayChangeData: command.mayChangeData)
    guard let reply = try await perform(request, until: deadline(timeout)).reply else { throw .unreadable }
    if case .error(let text) = reply { throw command.failure(text) }
    return reply
  }
}
