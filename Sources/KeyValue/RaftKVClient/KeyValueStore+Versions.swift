import RaftCore
import RaftReplica

extension KeyValueStore {
  /// Sets how many versions the store's namespace keeps of each string and document, including the current one. With 0, it
  /// removes them all. With users, this needs an admin who isn't confined to namespaces.
  public func keepVersions(_ count: Int, timeout: Duration? = nil) async throws(KeyValueError) {
    let request = EncodedClientRequest("config", on: .write, needsSession: true).with("namespace", namespace)
      .with("name", ClusterSetting.keepVersions.name).with("value", count)
    _ = try await perform(request, until: deadline(timeout))
  }

  /// Returns the kept versions of a key, oldest first.
  ///
  /// - Throws: ``KeyValueError/Code/noVersions`` unless the namespace keeps versions.
  public func history(of key: String, timeout: Duration? = nil) async throws(KeyValueError)
    -> [KeyValueVersion]
  {
    var versions: [KeyValueVersion] = []
    for page in try await pages(of: versionRequest("history").with("key", key), about: key, timeout) {
      for fields in page.objects("data") { versions.append(try version(fields, of: key)) }
    }
    return versions
  }

  /// Returns the value that a key had at a moment, or nil if it was absent.
  ///
  /// - Throws: ``KeyValueError/Code/notKept`` if that is no longer known.
  public func get<Value: Decodable & Sendable>(
    _ key: String, at moment: KeyValueMoment, as type: Value.Type = Value.self, timeout: Duration? = nil
  ) async throws(KeyValueError) -> Value? {
    let request = versionRequest("get_at").with("key", key).with("at", moment.json)
    return try version(
      try await perform(request, about: key, until: deadline(timeout)).object("data"), of: key
    )
    .value(as: type)
  }

  /// Compares a key at two moments. Without `end`, the second is the present.
  public func diff(
    _ key: String, from start: KeyValueMoment, to end: KeyValueMoment? = nil, timeout: Duration? = nil
  )
    async throws(KeyValueError) -> KeyValueDifference
  {
    try await difference(versionRequest("diff").with("key", key), about: key, start, end, timeout)
  }

  /// Compares all keys with a prefix at two moments. Without `end`, the second is the present.
  public func diff(
    prefix: String, from start: KeyValueMoment, to end: KeyValueMoment? = nil, timeout: Duration? = nil
  )
    async throws(KeyValueError) -> KeyValueDifference
  {
    try await difference(versionRequest("diff").with("prefix", prefix), about: nil, start, end, timeout)
  }

  /// Gives a key the value that it had at a moment, or removes it if it was absent. That is a new version.
  ///
  /// - Parameters:
  ///   - key: The key.
  ///   - moment: The moment to go back to.
  ///   - revision: If the key has changed after this revision, the call throws ``KeyValueError/Code/conditionFailed``.
  ///   - timeout: The timeout; defaults to the store's.
  /// - Returns: Whether the key was different.
  @discardableResult
  public func revert(
    _ key: String, to moment: KeyValueMoment, ifUnchangedSince revision: UInt64? = nil,
    timeout: Duration? = nil
  ) async throws(KeyValueError) -> Bool {
    let request = versionRequest("revert", writes: true).with("key", key).with("to", moment.json)
    return try await count("reverted", in: request.with("if_unchanged_since", revision), about: key, timeout)
      > 0
  }

  /// Reverts all strings and documents with a prefix, or none, like ``revert(_:to:ifUnchangedSince:timeout:)``.
  ///
  /// - Returns: The number of keys that it has changed.
  @discardableResult
  public func revert(
    prefix: String, to moment: KeyValueMoment, ifUnchangedSince revision: UInt64? = nil,
    timeout: Duration? = nil
  ) async throws(KeyValueError) -> Int {
    let request = versionRequest("revert", writes: true).with("prefix", prefix).with("to", moment.json)
    return try await count("reverted", in: request.with("if_unchanged_since", revision), about: nil, timeout)
  }

  /// Removes all versions of a key but the current one, and returns their number.
  @discardableResult
  public func eraseVersions(of key: String, timeout: Duration? = nil) async throws(KeyValueError) -> Int {
    try await count(
      "erased", in: versionRequest("erase_versions", writes: true).with("key", key), about: key, timeout)
  }

  private func versionRequest(_ type: String, writes: Bool = false) -> EncodedClientRequest {
    EncodedClientRequest(type, on: writes ? .write : .read, needsSession: writes).with("namespace", namespace)
  }

  private func version(_ fields: NodeResponseMessage?, of key: String) throws(KeyValueError)
    -> KeyValueVersion
  {
    try KeyValueVersion(fields, of: key, isConventional: usesConventionalJSON)
  }

  private func pages(of request: EncodedClientRequest, about key: String?, _ timeout: Duration?)
    async throws(KeyValueError) -> [NodeResponseMessage]
  {
    let deadline = deadline(timeout)
    var pages: [NodeResponseMessage] = []
    repeat {
      pages.append(
        try await perform(request.with("cursor", pages.last?["cursor"]?.string), about: key, until: deadline))
    } while pages.last?["cursor"] != nil
    return pages
  }

  private func difference(
    _ request: EncodedClientRequest, about key: String?, _ start: KeyValueMoment, _ end: KeyValueMoment?,
    _ timeout: Duration?
  ) async throws(KeyValueError) -> KeyValueDifference {
    let pages = try await pages(
      of: request.with("from", start.json).with("to", end?.json), about: key, timeout)
    guard let revision = pages.first?["revision"]?.integer() else { throw .unreadable }
    var difference = KeyValueDifference(revision: revision)
    for row in pages.flatMap({ $0.objects("data") }) {
      let key = try row.key()
      difference.changes.append(
        (try version(row.object("from"), of: key), try version(row.object("to"), of: key)))
    }
    return difference
  }

  /// Runs a write, and returns a number in its answer.
  private func count(
    _ name: StaticString, in request: EncodedClientRequest, about key: String?, _ timeout: Duration?
  )
    async throws(KeyValueError) -> Int
  {
    guard fences.isEmpty else {
      throw KeyValueError(
        .invalidArgument, "a change of versions can't check a fencing token; use put or apply")
    }
    let answer = try await perform(request, about: key, until: deadline(timeout))
    guard let count = answer[name]?.integer(Int.self) else { throw Self.unreadableOutcome }
    return count
  }
}
