import RaftCore

/// A kind of collection, as a command sees it. The type owns the layout of its members' records, and keeps the record
/// of its key in step with them.
///
/// A command finds or creates a value, changes it, and calls ``save(_:)``. Every access is charged to the store's meter.
protocol CollectionType {
  static var kind: StoredValue.Kind { get }
  /// The record of the key.
  var record: StoredCollection { get }
  /// Wraps a record of the right kind.
  init(_ record: StoredCollection)
}

extension CollectionType {
  /// The number of members.
  var count: Int { record.count }

  /// Returns the value of a key, or nil if the key is absent. If it `creates`, an absent key gets a new value.
  ///
  /// - Throws: ``CommandError/wrongType`` if the key has a value of another kind.
  static func find(
    _ key: some ByteString, in namespace: Bytes, creates: Bool = false, _ store: inout Keyspace
  ) throws(CommandError)
    -> Self?
  {
    guard let record = try store.collection(kind, key, in: namespace) else {
      return creates ? try create(key, in: namespace, &store) : nil
    }
    return Self(record)
  }

  /// Creates a value without members. It replaces the key's current value when it's saved.
  static func create(_ key: some ByteString, in namespace: Bytes, _ store: inout Keyspace)
    throws(CommandError) -> Self
  {
    Self(try store.newCollection(kind, key, in: namespace))
  }

  /// Returns the value of a key, or a new one without members.
  static func findOrCreate(_ key: some ByteString, in namespace: Bytes, _ store: inout Keyspace)
    throws(CommandError)
    -> Self
  {
    try find(key, in: namespace, &store).orNew(key, in: namespace, &store)
  }

  /// Saves the record of the key. If no members are left, the key is removed, unless it holds a stream.
  func save(_ store: inout Keyspace) throws(CommandError) { try store.save(record) }
}

extension Optional where Wrapped: CollectionType {
  /// Returns the existing value, or a new one.
  consuming func orNew(_ key: some ByteString, in namespace: Bytes, _ store: inout Keyspace)
    throws(CommandError)
    -> Wrapped
  {
    if let found = self { return found }
    return try Wrapped.create(key, in: namespace, &store)
  }
}
