import RaftCore

/// The keys that a client waits for, until one of them has an element to take.
package struct AwaitedKeys: Hashable, Sendable {
  package let namespace: Bytes
  package let keys: [Bytes]
  /// The kind of value that the client waits for.
  package let kind: StoredValue.Kind
  /// A digest of the name of the consumer group that the client reads for. The name may be too long to compare often.
  package let group: Bytes?
  package var isForGroup: Bool { group != nil }
  /// Whether the client also takes the entries that other consumers release.
  package let claims: Bool

  init(namespace: Bytes, keys: [Bytes], kind: StoredValue.Kind, group: Bytes? = nil, claims: Bool = false) {
    // With duplicates, leaving the queues would take quadratic time.
    var seen: Set<Bytes> = []
    self.keys = keys.count > 1 ? keys.filter { seen.insert($0).inserted } : keys
    self.namespace = namespace
    (self.kind, self.claims) = (kind, claims)
    self.group = group.map(CompiledScriptCache.digest)
  }
}

/// The keys that a blocking command waits for after it has found nothing. The connection does the waiting.
package struct BlockingCommandWaitSpec: Sendable {
  /// The request to run again when the keys may have changed.
  package let arguments: Words
  package let awaited: AwaitedKeys
  /// The time to wait in milliseconds; 0 for no limit.
  package let timeout: UInt64

  /// Creates the description of a request from its reply, or returns nil if it isn't a valid command.
  package init?(_ request: Words, in namespace: Bytes, reply: Reply) {
    guard let info = CommandTable.command(of: request) else { return nil }
    let call = CommandCall(arguments: request, namespace: namespace, info: info)
    if case .waiting(let ids)? = reply.signal {
      guard let read = try? StreamReadCommands.XReadArguments(call), let timeout = read.timeout else {
        return nil
      }
      arguments = Words(Array(request.prefix(request.count - ids.count)) + ids)
      awaited = AwaitedKeys(
        namespace: namespace, keys: read.keys, kind: .stream, group: read.group?.name,
        claims: read.claim != nil)
      self.timeout = timeout
      return
    }
    // With two keys, the element is taken from the first one.
    let keys = info.keyIndices(of: request).prefix(info.keys == .two ? 1 : .max).map { request[$0] }
    arguments = request
    awaited = AwaitedKeys(
      namespace: namespace, keys: keys, kind: info.categories.contains("list") ? .list : .sortedSet)
    timeout = (try? call.timeout(info.keys == .counted ? 1 : request.count - 1)) ?? 0
  }
}
