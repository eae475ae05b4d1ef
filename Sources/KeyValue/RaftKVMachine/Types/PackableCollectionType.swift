import RaftCore

/// A kind of collection with two forms. A small one has its ``PackedSmallCollection`` in the record of its key. Once it exceeds a
/// threshold, it is unpacked for good.
protocol PackableCollectionType: CollectionType {
  /// Adds a member as ``CollectionMemberAccessor`` returns it, or the element of a list as `value`.
  mutating func take(_ member: Bytes, _ value: Bytes, _ store: inout Keyspace) throws(CommandError)
}

extension PackableCollectionType {
  /// Moves packed members to a tree, or to records below feature level 9.
  @inline(never)
  mutating func unpack(_ store: inout Keyspace) throws(CommandError) {
    var empty = record.emptied(id: 0)
    try store.beginUnpacked(&empty)
    empty.isLarge = true
    try store.meter.charge(record.packed.passUnits)
    self = try refilled(empty, with: CollectionMemberAccessor(record).packedMembers(at: 0), &store)
  }

  /// Saves the record of the key. If no members are left, the key is removed.
  func save(_ store: inout Keyspace) throws(CommandError) { try saveRecord(&store) }

  /// Saves the record, and packs a small collection that a lower feature level has created.
  func saveRecord(_ store: inout Keyspace) throws(CommandError) {
    guard !record.isPacked, !record.isLarge, store.rules.packsCollections,
      (1...PackedSmallCollection.fieldsMax).contains(count)
    else { return try store.save(record) }
    try store.save(try packedIfSmall(&store))
  }

  /// Returns the packed form, or else the record with a mark that prevents further attempts.
  @inline(never)
  private func packedIfSmall(_ store: inout Keyspace) throws(CommandError) -> StoredCollection {
    var (members, bytes, fits) = ([(field: Bytes, value: Bytes)](), PackedSmallCollection.headBytes, true)
    let countMax =
      Self.kind == .set && !record.isOfIntegers
      ? PackedSmallCollection.membersMax : PackedSmallCollection.fieldsMax
    try store.visit(.members, of: record, valueBytes: PackedSmallCollection.listBytesMax) { rest, value in
      let member = Bytes(rest.dropFirst(StoredCollection.hashBytes))
      members.append((member, value))
      bytes += value.count + 3
      fits =
        Self.kind == .list
        ? bytes <= PackedSmallCollection.listBytesMax
        : members.count <= countMax && max(member.count, value.count) <= PackedSmallCollection.itemBytesMax
      return fits
    }
    var result = record
    result.isLarge = true
    guard fits else { return result }
    result = record.emptied(id: 0)
    result.packed = PackedSmallCollection(Self.kind)
    return try refilled(result, with: members, &store).record
  }

  private func refilled(
    _ empty: StoredCollection, with members: [(field: Bytes, value: Bytes)], _ store: inout Keyspace
  ) throws(CommandError) -> Self {
    var filled = Self(empty)
    for (member, value) in members { try filled.take(member, value, &store) }
    guard record.fieldExpiry != nil else { return filled }
    var hash = filled.record
    for (field, _) in members {
      guard let expiry = try store.expiry(ofField: field[...], in: record) else { continue }
      try store.setExpiry(expiry, ofField: field[...], in: &hash)
    }
    return Self(hash)
  }
}
