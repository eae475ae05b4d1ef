import RaftReplica

extension KeyValueStore {
  /// Returns the value of a key, or nil if the key is absent or holds a JSON null.
  ///
  /// - Parameters:
  ///   - key: The key.
  ///   - type: The type of the value.
  ///   - consistency: `.stale` reads one node's own data, even without a majority.
  ///   - timeout: The timeout; defaults to the store's.
  /// - Throws: ``KeyValueError/Code/wrongType``, with the key and the cause, if the value isn't of this type.
  public func get<Value: Decodable & Sendable>(
    _ key: String, as type: Value.Type = Value.self, consistency: ReadConsistency = .linearizable,
    timeout: Duration? = nil
  ) async throws(KeyValueError) -> Value? {
    try await entry(for: key, as: type, consistency: consistency, timeout: timeout)?.value
  }

  /// Returns a value like ``get(_:as:consistency:timeout:)``, with its version and its time to live.
  public func entry<Value: Decodable & Sendable>(
    for key: String, as type: Value.Type = Value.self, consistency: ReadConsistency = .linearizable,
    timeout: Duration? = nil
  ) async throws(KeyValueError) -> KeyValueEntry<Value>? {
    try await lookUp(key, consistency, until: deadline(timeout)).entry(
      as: type, isConventional: usesConventionalJSON)
  }

  /// Returns the keys that begin with `prefix` and their values, in the order of their UTF-8 bytes.
  ///
  /// - Parameters:
  ///   - prefix: The beginning of the keys.
  ///   - type: The type of the values.
  ///   - timeout: The timeout for each page of keys; defaults to the store's.
  public func scan<Value: Decodable & Sendable>(
    prefix: String = "", as type: Value.Type = Value.self, timeout: Duration? = nil
  ) -> KeyValueScan<KeyValueEntry<Value>> {
    KeyValueScan(pages: pages(prefix: prefix, hasValues: true, timeout: timeout)) {
      item throws(KeyValueError) in
      try item.entry(as: Value.self, isConventional: usesConventionalJSON)
    }
  }

  /// Returns the keys that begin with `prefix`, whatever their values are, in the order of their UTF-8 bytes.
  public func keys(prefix: String = "", timeout: Duration? = nil) -> KeyValueScan<String> {
    KeyValueScan(pages: pages(prefix: prefix, hasValues: false, timeout: timeout)) {
      item throws(KeyValueError) in
      try item.key()
    }
  }

  /// Returns the names of the namespaces that have keys. It omits names that aren't UTF-8.
  public func namespaces(timeout: Duration? = nil) async throws(KeyValueError) -> [String] {
    let deadline = deadline(timeout)
    var names: [String] = []
    var cursor: String?
    repeat {
      let request = EncodedClientRequest("namespaces", on: .read).with("limit", 1_000).with("cursor", cursor)
      let answer = try await perform(request, until: deadline)
      names += answer["data"]?.elements?.compactMap(\.string) ?? []
      cursor = answer["cursor"]?.string
    } while cursor != nil
    return names
  }

  /// Returns the key, value, version and time to live of a key.
  func lookUp(
    _ key: String, _ consistency: ReadConsistency = .linearizable, until deadline: Deadline
  ) async throws(KeyValueError) -> NodeResponseMessage {
    let isStale = consistency == .stale
    let request = EncodedClientRequest("get", on: isStale ? .local : .read).with("namespace", namespace).with(
      "key", key
    )
    .with("version", true).with("ttl", true).with("consistency", isStale ? "stale" : "linearizable")
    guard let data = try await perform(request, about: key, until: deadline).object("data") else {
      throw .unreadable
    }
    return data
  }

  func pages(prefix: String, hasValues: Bool, timeout: Duration?) -> ScanPages {
    let request = EncodedClientRequest("scan", on: .read).with("namespace", namespace).with("prefix", prefix)
      .with("limit", 1_000).with("version", true).with("values", hasValues)
    return ScanPages(store: self, request: request, timeout: timeout)
  }
}
