import RaftCore
import RaftDigest
import RaftReplica
import RaftText

/// Reports the writes below a prefix that change a value, whatever its type. It keeps a digest of each value. That lets it
/// omit renewals, and find the differences after the nodes have forgotten changes.
package struct KeyPrefixWatcher {
  package struct Change: Sendable {
    package enum Kind: String, Sendable {
      case put, delete, expire, clear
      /// Changes may be lost. The differences to the current values follow.
      case missed
    }

    package let kind: Kind
    package var version: UInt64?
    package var key: Bytes?
    /// The node's object with the new value.
    package var item: JSONDocument?
  }

  /// The receiver of changes. It gets nil after the current values, and after each group of changes.
  package typealias Receiver = (Change?) async throws -> Void

  private let store: KeyValueStore
  private let prefix: String
  private let receive: Receiver
  private var seen: [Bytes: (digest: Bytes, version: UInt64?)] = [:]
  /// The versions of reported values that are newer than the start of the watch, because they were on a later page.
  private var ahead: [Bytes: UInt64] = [:]

  package init(of prefix: String, in store: KeyValueStore, receive: @escaping Receiver) {
    (self.store, self.prefix, self.receive) = (store, prefix, receive)
  }

  /// Reports the changes from a version on. It doesn't know the values before, so it throws if changes are lost.
  package mutating func run(from version: UInt64) async throws {
    try await follow(ResumableWatchReader(of: store, key: prefix, isPrefix: true, from: version))
  }

  /// Reports the changes from now on, until the task is cancelled or the cluster rejects the client.
  package mutating func run(withCurrentValues: Bool) async throws {
    var hasBegun = false
    while true {
      do {
        let changes = try await compare(isReported: withCurrentValues || hasBegun)
        hasBegun = true
        try await follow(changes)
      } catch let error as KeyValueError where hasBegun && [.historyLost, .timedOut].contains(error.code) {
        if error.code == .historyLost { try await receive(Change(kind: .missed)) }
      }
    }
  }

  /// Reads all values, and returns the changes since the first page.
  private mutating func compare(isReported: Bool) async throws -> ResumableWatchReader {
    var pages = store.pages(prefix: prefix, hasValues: true, timeout: nil)
    var next = try await pages.next()
    guard let start = pages.firstVersion else { throw KeyValueError.unreadable }
    var changes = ResumableWatchReader(of: store, key: prefix, isPrefix: true, from: start + 1)
    try await changes.begin()
    ahead = [:]
    var gone = Set(seen.keys)
    while let item = next {
      guard let key = item.document.keyBytes, let version = item["version"]?.integer() else {
        throw KeyValueError.unreadable
      }
      gone.remove(key)
      if version > start, isReported { ahead[key] = version }
      // The digest of a later value that isn't reported here would hide its event.
      if version <= start || isReported, version != seen[key]?.version, note(item, of: key, at: version),
        isReported
      {
        try await receive(Change(kind: .put, version: version, key: key, item: item.document))
      }
      next = try await pages.next()
    }
    for key in gone.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
      seen[key] = nil
      try await receive(Change(kind: .delete, version: start, key: key))
    }
    try await receive(nil)
    return changes
  }

  private mutating func follow(_ changes: consuming ResumableWatchReader) async throws {
    while true {
      let event = try await changes.next()
      if let change = change(in: event) { try await receive(change) }
      if event["more"]?.bool != true { try await receive(nil) }
    }
  }

  private mutating func change(in event: NodeResponseMessage) -> Change? {
    let version = event["index"]?.integer()
    guard let key = event.document.keyBytes else {
      (seen, ahead) = ([:], [:])
      return Change(kind: .clear, version: version)
    }
    guard !LockKeys.contain(event["key"]?.string) else { return nil }
    if let version, let reported = ahead[key], version <= reported { return nil }
    guard event["deleted"] == nil, event["expired"] == nil else {
      seen[key] = nil
      return Change(kind: event["deleted"] == nil ? .expire : .delete, version: version, key: key)
    }
    return note(event, of: key, at: version)
      ? Change(kind: .put, version: version, key: key, item: event.document) : nil
  }

  /// Remembers a value, and returns whether it may be new. The event of a collection has no value to compare.
  private mutating func note(_ item: NodeResponseMessage, of key: Bytes, at version: UInt64?) -> Bool {
    // No JSON text begins with a zero byte.
    let text =
      item.document["value"].map { Bytes($0.text) } ?? item["value_base64"].map { [0] + Bytes($0.text) }
    let digest = text.map { SHA256Digest.of($0) }
    return seen.updateValue((digest ?? [], version), forKey: key)?.digest != digest || digest == nil
  }
}

extension JSONDocument {
  /// The key of an event, or of an item of a scan.
  fileprivate var keyBytes: Bytes? {
    self["key"]?.bytes ?? self["key_base64"]?.bytes.flatMap { Bytes(base64: $0) }
  }
}
