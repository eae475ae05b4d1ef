import RaftCore

/// Fields with values. They are packed by expiry and then in the order of insertion, or in a ``CollectionMemberMap``.
struct StoredHash: PackableCollectionType {
  static var kind: StoredValue.Kind { .hash }
  private(set) var record: StoredCollection
  private var hasLostEarliestExpiry = false

  init(_ record: StoredCollection) { self.record = record }

  mutating func take(_ member: Bytes, _ value: Bytes, _ store: inout Keyspace) throws(CommandError) {
    try set(member[...], to: value, &store)
  }

  /// Returns the value of a field, or nil if it's absent.
  func value(of field: ArraySlice<UInt8>, _ store: inout Keyspace) throws(CommandError) -> Bytes? {
    try store.isExpired(field: field, in: record)
      ? nil : CollectionMemberAccessor.value(of: field, in: record, &store)
  }

  func contains(_ field: ArraySlice<UInt8>, _ store: inout Keyspace) throws(CommandError) -> Bool {
    try store.isExpired(field: field, in: record)
      ? false : CollectionMemberAccessor.contains(field, in: record, &store)
  }

  /// Returns all fields with their values.
  func fields(_ store: inout Keyspace) throws(CommandError) -> [(field: Bytes, value: Bytes)] {
    try CollectionMemberAccessor(record).all(&store)
  }

  /// Sets a field, and returns whether it's new.
  @discardableResult
  mutating func set(
    _ field: some ByteString, to value: some ByteString, keepsExpiry: Bool = false, isAbsent: Bool = false,
    _ store: inout Keyspace
  ) throws(CommandError) -> Bool {
    var wasExpired = false
    if record.fieldExpiry != nil {
      let field = field.slice
      wasExpired = try store.isExpired(field: field, in: record)
      if wasExpired || !keepsExpiry { try setExpiry(nil, of: field, &store) }
    }
    let isLong = max(field.count, value.count) > PackedSmallCollection.itemBytesMax
    if record.isPacked {
      let row = try record.packed.find(field, &store.meter)
      if !isLong, row != nil || count < PackedSmallCollection.fieldsMax {
        value.lend { value in
          if let row { return record.packed.set(PackedItem(value), column: 1, inRowAt: row) }
          field.lend {
            record.packed.insertRow(PackedItem($0), PackedItem(value), at: record.packed.bytes.count)
          }
        }
        return row == nil || wasExpired
      }
      try unpack(&store)
    }
    try store.meter.checkLength(value.count)
    let isNew = try CollectionMemberMap.set(field, to: value, isAbsent: isAbsent, in: &record, &store)
    if isLong || count > PackedSmallCollection.fieldsMax { record.isLarge = true }
    return isNew || wasExpired
  }

  /// Removes a field, and returns whether it existed.
  mutating func remove(_ field: ArraySlice<UInt8>, _ store: inout Keyspace) throws(CommandError) -> Bool {
    guard try !store.isExpired(field: field, in: record) else { return false }
    if record.isPacked {
      try setExpiry(nil, of: field, &store)
      guard let row = try record.packed.find(field, &store.meter) else { return false }
      record.packed.removeRows(at: row)
      return true
    }
    guard try CollectionMemberMap.remove(field, from: &record, &store) != nil else { return false }
    try setExpiry(nil, of: field, &store)
    return true
  }

  /// Sets or removes the expiry of a field that exists.
  mutating func setExpiry(
    _ expiry: UInt64?, of field: ArraySlice<UInt8>, keepsOrder: Bool = false, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    let earliest = record.fieldExpiry
    guard let former = try store.setExpiry(expiry, ofField: field, in: &record, keepsOrder: keepsOrder) else {
      return
    }
    if former == earliest { hasLostEarliestExpiry = true }
  }

  /// Saves the record of the key. If no fields are left, the key is removed.
  func save(_ store: inout Keyspace) throws(CommandError) {
    guard hasLostEarliestExpiry else { return try saveRecord(&store) }
    var updated = self
    try store.updateFieldExpiry(of: &updated.record)
    try updated.saveRecord(&store)
  }
}
