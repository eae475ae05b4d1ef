import RaftCore

/// The members of a hash or a set without a tree, and the scores of a sorted set with several leaves. They are in a
/// ``BucketTable``, or each has a record if the collection is from before feature level 10. The caller counts them.
///
/// From feature level 11, the work for a member is charged no higher than that for its record would be. Otherwise, a command
/// that fitted into the limit before there were buckets could exceed it.
enum UnorderedMemberStorage {
  /// Lends the value of a member to `read`, unless it's absent.
  static func lend(
    _ member: some ByteString, in collection: StoredCollection, _ store: inout Keyspace,
    to read: (BorrowedBytes) -> Void
  ) throws(CommandError) {
    let start = store.meter.units
    if try lendFromBucket(member, in: collection, &store, to: read) { return }
    guard collection.mayHaveLooseMembers else { return try store.meter.charge(member.count) }
    refund(since: start, &store)
    try collection.withStored(member: member) { key throws(CommandError) in
      try store.lendMember(key, to: read)
    }
  }

  static func contains(_ member: some ByteString, in collection: StoredCollection, _ store: inout Keyspace)
    throws(CommandError) -> Bool
  {
    let start = store.meter.units
    if try lendFromBucket(member, in: collection, &store, to: { _ in }) { return true }
    guard collection.mayHaveLooseMembers else { return false }
    refund(since: start, &store)
    return try store.hasMember(collection.stored(member: member))
  }

  private static func lendFromBucket(
    _ member: some ByteString, in collection: StoredCollection, _ store: inout Keyspace,
    to read: (BorrowedBytes) -> Void
  ) throws(CommandError) -> Bool {
    guard collection.buckets.mayHold(memberBytes: member.count) else { return false }
    return try StoredCollection.withKey(ofMember: member) { key throws(CommandError) in
      try BucketReader.lend(key, in: collection, &store, to: read)
    }
  }

  /// Lowers the charge for work in the buckets to a cap. The default suits a caller that goes on to the member's record.
  @inline(__always)
  private static func refund(since start: Int, above cap: Int = 0, _ store: inout Keyspace) {
    if store.rules.boundsPageCosts { store.meter.refund(since: start, above: cap) }
  }

  // MARK: - Changing

  /// Sets a member, and returns whether it's new.
  ///
  /// - Parameter isAbsent: Whether the caller knows that already.
  @discardableResult
  static func set(
    _ member: some ByteString, to value: some ByteString, isAbsent: Bool,
    in collection: inout StoredCollection,
    _ store: inout Keyspace
  ) throws(CommandError) -> Bool {
    var (isStored, wasStored) = (false, false)
    let start = store.meter.units
    if collection.hasBuckets, member.count <= BucketTable.entryBytesMax {
      (isStored, wasStored) = try StoredCollection.withKey(ofMember: member) { key throws(CommandError) in
        try value.borrow { value throws(CommandError) in
          try BucketEditor.put(key, value, in: &collection, &store)
        }
      }
    }
    if isStored {
      if !wasStored, !isAbsent { wasStored = try removeLoose(member, from: &collection, &store) != nil }
      // The caller has paid for finding out that the member is absent.
      let units = isAbsent ? WorkMeter.updateUnits : WorkMeter.memberUnits
      refund(since: start, above: units + member.count + value.count, &store)
      return !wasStored
    }
    // A member that is known to be absent needs no second lookup, so its record costs that much less.
    let skipsLookup = isAbsent && store.meter.units > start && store.rules.boundsPageCosts
    refund(since: start, &store)
    let former = try collection.withStored(member: member) { key throws(CommandError) -> Int? in
      guard skipsLookup else { return try store.setMember(key, to: value, isAbsent: isAbsent) }
      try store.addMember(key, value)
      return nil
    }
    if former == nil, collection.hasBuckets { collection.buckets.looseCount += 1 }
    return former == nil && !wasStored
  }

  /// Removes a member, and returns the size of its value; nil if it was absent.
  @discardableResult
  static func remove(
    _ member: some ByteString, from collection: inout StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError) -> Int?
  {
    if collection.buckets.mayHold(memberBytes: member.count) {
      let start = store.meter.units
      let size = try StoredCollection.withKey(ofMember: member) { key throws(CommandError) in
        try BucketEditor.remove(key, from: &collection, &store)
      }
      let isCharged = size != nil || !collection.mayHaveLooseMembers
      refund(since: start, above: isCharged ? WorkMeter.memberUnits + member.count : 0, &store)
      if let size { return size }
    }
    return try removeLoose(member, from: &collection, &store)
  }

  private static func removeLoose(
    _ member: some ByteString, from collection: inout StoredCollection, _ store: inout Keyspace
  ) throws(CommandError) -> Int? {
    guard collection.mayHaveLooseMembers else { return nil }
    let value = try collection.withStored(member: member) { key throws(CommandError) in
      try store.removeMember(key)
    }
    if value != nil, collection.hasBuckets { collection.buckets.looseCount -= 1 }
    return value?.count
  }

  // MARK: - Many members

  /// Gives a collection without such members those of a batch that is sorted by hash.
  static func fill(
    _ collection: inout StoredCollection, with batch: CollectionMemberBatch, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    try store.assignID(to: &collection)
    collection.hasBuckets = true
    for row in try BucketEditor.fill(&collection, with: batch, &store) {
      try batch.visit(row..<row + 1) { _, key, value throws(CommandError) in
        try store.addMember(collection.stored(.members, key), value)
      }
      collection.buckets.looseCount += 1
    }
  }

  /// Removes members that were just read.
  static func remove(
    found batch: consuming CollectionMemberBatch, from collection: inout StoredCollection,
    _ store: inout Keyspace
  )
    throws(CommandError)
  {
    var sorted = consume batch
    try store.meter.charge(sorted.sortingUnits(by: store.rules))
    sorted.sortByHash()
    for row in try BucketEditor.remove(sorted, from: &collection, &store) {
      try sorted.visit(row..<row + 1) { _, key, _ throws(CommandError) in
        _ = try removeLoose(key.part(from: StoredCollection.hashBytes), from: &collection, &store)
      }
    }
  }

  /// Visits the keys and values in a ``BucketTable`` in order, from a key on, until `body` returns false.
  static func visit(
    _ collection: StoredCollection, from lower: Bytes, valueBytes: Int, keepsBuckets: Bool,
    _ store: inout Keyspace,
    _ body: TreeReader.Visitor
  ) throws(CommandError) {
    var (lower, portion) = (lower, 2)
    var width = StoredCollection.placesEnd / UInt64(max(collection.count / 16, 1)) + 1
    while true {
      let end = lower.lend(StoredCollection.place(atStartOf:)) + width
      var (loose, upper) = try readLoose(
        collection, from: lower, before: end, count: portion, valueBytes, &store)
      var isWanted = true
      try lower.borrow { start throws(CommandError) in
        _ = try BucketReader.visit(from: start, in: collection, isKept: keepsBuckets, &store) {
          key, value throws(CommandError) in
          if upper?.lend({ key.order(against: $0) >= 0 }) == true { return false }
          while isWanted, let first = loose.first, first.key.lend({ $0.order(against: key) < 0 }) {
            isWanted = try first.key.borrow(with: loose.removeFirst().value, body)
          }
          if isWanted { isWanted = try body(key, value.part(upTo: valueBytes)) }
          return isWanted
        }
      }
      for (key, value) in loose where isWanted { isWanted = try key.borrow(with: value, body) }
      guard isWanted, let next = upper.take() else { return }
      (lower, portion, width) = (next, min(2 * portion, 1_024), min(2 * width, StoredCollection.placesEnd))
    }
  }

  /// Returns the next loose members, and the key up to which there are no others; nil for the end.
  ///
  /// A scan can't read pages on its way, so it reads ahead, but only up to a place. Otherwise, each step of HSCAN would load the one
  /// long value of a hash.
  private static func readLoose(
    _ collection: StoredCollection, from lower: Bytes, before end: UInt64, count: Int, _ valueBytes: Int,
    _ store: inout Keyspace
  ) throws(CommandError) -> (members: ArraySlice<(key: Bytes, value: Bytes)>, upper: Bytes?) {
    guard collection.mayHaveLooseMembers else { return ([], nil) }
    let (offset, bound) = (
      collection.restOffset, end < StoredCollection.placesEnd ? StoredCollection.bytes(ofPlace: end) : nil
    )
    var (members, bytes, upper) = ([(key: Bytes, value: Bytes)](), 0, bound)
    try store.visitStored(.members, of: collection, from: lower, to: bound, valueBytes: valueBytes) {
      stored, value in
      members.append((stored[offset...].array, value))
      bytes += stored.count + value.count
      if members.count < count, bytes < 1 << 20 { return true }
      upper = stored[offset...].array + [0]
      return false
    }
    return (members[...], upper)
  }
}
