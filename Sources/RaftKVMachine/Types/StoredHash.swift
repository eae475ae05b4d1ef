import RaftCore

/// Fields with values. Each field has one record in the ``MemberTable``.
struct StoredHash: DataType {
  static var kind: StoredValue.Kind { .hash }
  private(set) var record: StoredCollection

  init(_ record: StoredCollection) { self.record = record }

  /// The maximum number of fields for the compact format that Redis calls `listpack`.
  private static var compactFieldsMax: Int { 512 }

  /// Returns the value of a field, or nil if it's absent.
  func value(of field: ArraySlice<UInt8>, _ store: inout Keyspace) throws(CommandError) -> Bytes? {
    try store.member(record.stored(member: field))
  }

  func contains(_ field: ArraySlice<UInt8>, _ store: inout Keyspace) throws(CommandError) -> Bool {
    try store.hasMember(record.stored(member: field))
  }

  /// Returns all fields with their values.
  func fields(_ store: inout Keyspace) throws(CommandError) -> [(field: Bytes, value: Bytes)] {
    try MemberTable(record).all(&store)
  }

  /// Sets a field, and returns whether it's new.
  @discardableResult
  mutating func set(_ field: ArraySlice<UInt8>, to value: Bytes, _ store: inout Keyspace) throws(CommandError)
    -> Bool
  {
    try StoredString.checkLength(value.count)
    let isNew = try store.setMember(record.stored(member: field), to: value) == nil
    if isNew { record.count += 1 }
    if max(field.count, value.count) > 64 || count > Self.compactFieldsMax { record.isLarge = true }
    return isNew
  }

  /// Removes a field, and returns whether it existed.
  mutating func remove(_ field: ArraySlice<UInt8>, _ store: inout Keyspace) throws(CommandError) -> Bool {
    guard try store.removeMember(record.stored(member: field)) != nil else { return false }
    record.count -= 1
    return true
  }
}
