import RaftCore

/// The members of a hash, a set or a sorted set that isn't packed, by name.
///
/// A hash or a set is in its tree, from which it is quickly read whole. With thousands of members, or a very long one, it
/// has ``UnorderedMemberStorage`` instead. Changes are then scattered, so that nearly each would write a leaf and its branches to the disk.
enum CollectionMemberMap {
  /// Lends the value of a member to `read`, unless it's absent.
  static func lend(
    _ member: some ByteString, in collection: StoredCollection, _ store: inout Keyspace,
    to read: (BorrowedBytes) -> Void
  ) throws(CommandError) {
    guard collection.treeHolds(.members) else {
      if let stale = collection.staleScores {
        return try stale.lend(member, in: collection, &store, to: read)
      }
      return try UnorderedMemberStorage.lend(member, in: collection, &store, to: read)
    }
    try store.meter.charge(WorkMeter.visitUnits + member.count)
    guard collection.kind != .sortedSet else {
      return try lendScore(of: member, in: collection, &store, to: read)
    }
    let cursor = try find(member, in: collection, &store)
    guard cursor.isFound else { return }
    let bytes = cursor.withEntry {
      read($0.value)
      return $0.value.count
    }
    try store.noteVisits(units: bytes, keptBytes: bytes)
  }

  private static func lendScore(
    of member: some ByteString, in set: StoredCollection, _ store: inout Keyspace,
    to read: (BorrowedBytes) -> Void
  ) throws(CommandError) {
    try store.meter.charge(set.tree.page.count / 2)
    set.tree.page.lend { page in
      var reader = LeafReader(bytes: page)
      while !reader.isAtEnd {
        let entry = reader.next()
        guard member.lend({ entry.key.part(from: 8).equals($0) }) else { continue }
        return InlineBytes(littleEndian: ScoredMember.score(at: entry.key, entry.value).bitPattern).lend(read)
      }
    }
  }

  private static func find(
    _ member: some ByteString, in collection: StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError) -> TreeCursor
  {
    try StoredCollection.withKey(ofMember: member) { key throws(CommandError) in
      try TreeReader.seek(.key(key), in: collection, &store)
    }
  }

  /// Whether the tree of a hash or a set takes a member. It has no overflow records.
  static func fitsTree(keyBytes: Int, valueBytes: Int) -> Bool {
    keyBytes < LeafEntry.keyBytesMax && valueBytes <= LeafEntry.valueBytesMax
  }

  /// Sets and counts a member of a hash or a set. Returns whether it's new.
  ///
  /// - Parameter isAbsent: Whether the caller knows that already.
  static func set(
    _ member: some ByteString, to value: some ByteString, isAbsent: Bool,
    in collection: inout StoredCollection,
    _ store: inout Keyspace
  ) throws(CommandError) -> Bool {
    if collection.hasTree {
      if fitsTree(keyBytes: StoredCollection.hashBytes + member.count, valueBytes: value.count) {
        return try StoredCollection.withKey(ofMember: member) { key throws(CommandError) in
          try value.borrow { value throws(CommandError) in try put(key, value, in: &collection, &store) }
        }
      }
      try moveToRecords(&collection, &store)
    }
    let isNew = try UnorderedMemberStorage.set(
      member, to: value, isAbsent: isAbsent, in: &collection, &store)
    if isNew { collection.count += 1 }
    return isNew
  }

  private static func put(
    _ key: BorrowedBytes, _ value: BorrowedBytes, in collection: inout StoredCollection,
    _ store: inout Keyspace
  ) throws(CommandError) -> Bool {
    var cursor = try TreeReader.seek(.key(key), in: collection, &store)
    let isNew = !cursor.isFound
    guard isNew || !cursor.withEntry({ $0.value.equals(value) }) else { return false }
    try TreeEditor.put(key, value, at: &cursor, replaces: !isNew, in: &collection, &store)
    // With a fourth branch below its root, the tree has about 130 leaves.
    if collection.tree.height > 1, collection.tree.height > 2 || collection.tree.page.first ?? 0 > 3 {
      try moveToRecords(&collection, &store)
    }
    return isNew
  }

  @inline(never)
  private static func moveToRecords(_ collection: inout StoredCollection, _ store: inout Keyspace)
    throws(CommandError)
  {
    var members = CollectionMemberBatch()
    try TreeReader.visit(0..<collection.tree.count, in: collection, units: WorkMeter.wordUnits, &store) {
      members.add($0.part(from: StoredCollection.hashBytes), value: $1)
      return true
    }
    try TreeEditor.remove(0..<members.count, from: &collection, &store)
    try store.assignID(to: &collection)
    (collection.tree, collection.hasTree, collection.recordCount) = (TreeRoot(), false, members.count)
    guard store.rules.worksByPages else {
      return try members.visit(0..<members.count) { _, key, value throws(CommandError) in
        try store.addMember(collection.stored(.members, key), value)
      }
    }
    // Only a damaged tree isn't in order.
    members.sortByHash()
    try UnorderedMemberStorage.fill(&collection, with: members, &store)
  }

  /// Removes a member of a hash or a set, and returns the size of its value; nil if it was absent.
  static func remove(
    _ member: some ByteString, from collection: inout StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError) -> Int?
  {
    guard collection.hasTree else {
      let size = try UnorderedMemberStorage.remove(member, from: &collection, &store)
      if size != nil { collection.count -= 1 }
      return size
    }
    try store.meter.charge(member.count)
    var cursor = try find(member, in: collection, &store)
    guard cursor.isFound else { return nil }
    let size = cursor.withEntry { $0.value.count }
    try TreeEditor.remove(1, at: &cursor, from: &collection, &store)
    return size
  }
}
