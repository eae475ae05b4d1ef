import RaftCore

/// Distinct members. They are packed, or in a ``CollectionMemberMap`` with empty values.
///
/// A packed set is sorted until it gets a member that isn't an integer. From then on, new members come last.
struct StoredSet: PackableCollectionType {
  static var kind: StoredValue.Kind { .set }
  private(set) var record: StoredCollection

  init(_ record: StoredCollection) { self.record = record }

  mutating func take(_ member: Bytes, _ value: Bytes, _ store: inout Keyspace) throws(CommandError) {
    try add(member[...], &store)
  }

  /// Returns distinct members in the order that a new set would give them.
  static func ordered(_ members: [Bytes], by rules: Rules) -> [Bytes] {
    guard rules.packsCollections, members.count <= PackedSmallCollection.fieldsMax else { return members }
    let integers = members.map { NumberText.integer($0) }.prefix { $0 != nil }.compactMap { $0 }
    return integers.sorted().map(NumberText.text) + members.dropFirst(integers.count)
  }

  func contains(_ member: ArraySlice<UInt8>, _ store: inout Keyspace) throws(CommandError) -> Bool {
    try CollectionMemberAccessor.contains(member, in: record, &store)
  }

  /// Returns all members.
  func members(_ store: inout Keyspace) throws(CommandError) -> [Bytes] {
    try CollectionMemberAccessor(record).all(&store) { member, _ in member }
  }

  /// Adds a member, and returns whether it's new.
  ///
  /// - Parameter keepsOrder: Whether the member comes last in a packed set, even if it's a lower integer.
  @discardableResult
  mutating func add(
    _ member: ArraySlice<UInt8>, isAbsent: Bool = false, keepsOrder: Bool = false, _ store: inout Keyspace
  )
    throws(CommandError) -> Bool
  {
    if record.isPacked {
      guard try record.packed.find(member, &store.meter) == nil else { return false }
      if member.lend({ pack(PackedItem($0), keepsOrder: keepsOrder) }) { return true }
      try unpack(&store)
    }
    guard
      try CollectionMemberMap.set(member, to: BorrowedBytes.empty, isAbsent: isAbsent, in: &record, &store)
    else {
      return false
    }
    if NumberText.integer(member) == nil { record.isOfIntegers = false }
    if count > PackedSmallCollection.fieldsMax { record.isLarge = true }
    return true
  }

  /// Adds a new member to a packed set, or returns false if it doesn't fit.
  private mutating func pack(_ member: PackedItem, keepsOrder: Bool) -> Bool {
    if record.packed.isOfIntegers, let number = member.integer, count < PackedSmallCollection.fieldsMax {
      let next = record.packed.firstRow { $0.next().integer ?? .max > number }
      if next.index == count || !keepsOrder {
        record.packed.insertRow(member, at: next.offset)
        return true
      }
    }
    guard count < PackedSmallCollection.membersMax, member.size <= PackedSmallCollection.itemBytesMax + 1
    else {
      return false
    }
    record.packed.allowTexts()
    record.packed.insertRow(member, at: record.packed.bytes.count)
    return true
  }

  /// Removes a member, and returns whether it existed.
  @discardableResult
  mutating func remove(_ member: ArraySlice<UInt8>, _ store: inout Keyspace) throws(CommandError) -> Bool {
    if record.isPacked {
      guard let row = try record.packed.find(member, &store.meter) else { return false }
      record.packed.removeRows(at: row)
      return true
    }
    return try CollectionMemberMap.remove(member, from: &record, &store) != nil
  }

  /// Removes members that were just read from the set.
  mutating func remove(found members: [Bytes], _ store: inout Keyspace) throws(CommandError) {
    guard record.hasBuckets, members.count > 1 else {
      for member in members { try remove(member[...], &store) }
      return
    }
    var batch = CollectionMemberBatch()
    for member in members { batch.add(member) }
    try UnorderedMemberStorage.remove(found: batch, from: &record, &store)
    record.count -= members.count
  }
}
