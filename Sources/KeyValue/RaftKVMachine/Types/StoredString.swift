import RaftCore

/// Access to strings, which are in the record of their key, or in the pages of a ``PagedValueHead``. String commands also
/// see a JSON text as a string.
enum StoredString {
  /// The end of the valid bit positions, which is that of the longest string in Redis.
  static let bitOffsetEnd: Int64 = 1 << 32

  /// Returns the value of `key`, or nil if there is none.
  static func find(_ key: some ByteString, in namespace: Bytes, _ store: inout Keyspace) throws(CommandError)
    -> StoredValue?
  {
    try find(key, upTo: .max, in: namespace, &store)?.value
  }

  /// Returns the first `length` bytes of a string, and its total size.
  static func find(
    _ key: some ByteString, upTo length: Int, in namespace: Bytes, _ store: inout Keyspace
  ) throws(CommandError) -> (value: StoredValue, count: Int)? {
    guard let found = try store.value(namespace: namespace, key: key, upTo: length) else { return nil }
    guard found.value.kind.isString else { throw .wrongType }
    return found
  }

  /// Returns the header and size of a string, or nil if there is none.
  static func measure(
    _ key: some ByteString, in namespace: Bytes, _ store: inout Keyspace
  ) throws(CommandError) -> (header: StoredValue.Header, count: Int)? {
    guard let found = try store.measure(namespace: namespace, key: key) else { return nil }
    guard found.header.kind.isString else { throw .wrongType }
    return found
  }

  /// Returns a draft for changing parts of a string. It is empty if there is none.
  static func draft(_ key: some ByteString, in namespace: Bytes, _ store: inout Keyspace) throws(CommandError)
    -> EditableStringValue
  {
    let draft = try EditableStringValue(key, in: namespace, &store)
    guard draft.header?.kind.isString ?? true else { throw .wrongType }
    return draft
  }

  /// Stores a string under `key`.
  static func set(
    _ payload: Bytes, expiry: UInt64? = nil, _ key: some ByteString, in namespace: Bytes,
    _ store: inout Keyspace
  ) throws(CommandError) {
    try store.set(.string, payload, expiry: expiry, namespace: namespace, key: key)
  }
}
