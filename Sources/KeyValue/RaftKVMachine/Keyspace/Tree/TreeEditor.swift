import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// Adds, replaces and removes the entries in the tree of a collection. The caller then saves the collection.
enum TreeEditor {
  /// The length beyond which a value of a list or a stream with several leaves gets an overflow record.
  private static var elementBytesMax: Int { 1_024 }

  /// Inserts an entry before the one with a rank, or at the end.
  static func insert(
    _ key: BorrowedBytes, _ value: BorrowedBytes, at rank: Int, in collection: inout StoredCollection,
    _ store: inout Keyspace
  ) throws(CommandError) {
    var cursor = try TreeReader.seek(.rank(rank), in: collection, &store)
    try put(key, value, at: &cursor, replaces: false, in: &collection, &store)
  }

  /// Inserts an entry at a cursor, or replaces the one there.
  static func put(
    _ key: BorrowedBytes, _ value: BorrowedBytes, at cursor: inout TreeCursor, replaces: Bool,
    in collection: inout StoredCollection, _ store: inout Keyspace
  ) throws(CommandError) {
    guard replaces || collection.tree.count < TreeRoot.countMax else { throw tooMany }
    try store.meter.charge(WorkMeter.newMemberUnits)
    let entry = try entry(key, value, in: &collection, &store)
    try splice(at: &cursor, removing: replaces ? 1 : 0, adding: entry, in: &collection, &store)
  }

  private static var tooMany: CommandError {
    CommandError("ERR a collection can have at most \(TreeRoot.countMax) members")
  }

  /// Returns a new entry, and stores its overflow records.
  @inline(__always)
  static func entry(
    _ key: BorrowedBytes, _ value: BorrowedBytes, in collection: inout StoredCollection,
    _ store: inout Keyspace
  ) throws(CommandError) -> LeafEntry {
    var entry = LeafEntry(key: key.part(upTo: LeafEntry.keyBytesMax), value: value)
    if key.count >= LeafEntry.keyBytesMax {
      entry.keyRecord = try store.addRecord(key.part(from: LeafEntry.keyBytesMax), to: &collection)
    }
    let staysInLeaf = collection.tree.height == 0 || collection.kind == .hash
    if value.count > (staysInLeaf ? LeafEntry.valueBytesMax : elementBytesMax) {
      entry.valueRecord = try store.addRecord(value, to: &collection)
    }
    return entry
  }

  /// Adds encoded entries at the end.
  static func append(
    _ entries: BorrowedBytes, count: Int, to collection: inout StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    guard count <= TreeRoot.countMax - collection.tree.count else { throw tooMany }
    try store.meter.charge(WorkMeter.newMemberUnits + entries.count)
    var cursor = try TreeReader.seek(.rank(collection.tree.count), in: collection, &store)
    try open(levels: cursor.closedLevels, toRank: cursor.firstRank, in: &collection, &store)
    store.tally.members += 1
    let end = cursor.leaf.bytes.count
    guard isOverfull(rows: cursor.leaf.count + count, bytes: end + entries.count, in: collection) else {
      collection.tree.count += count
      return try store.splice(&cursor.leaf, of: &collection, end..<end, size: entries.count) {
        $0.append(string: entries)
      }
    }
    try TreeBalancer(isAtEnd: true, growth: .back, fillsPages: true)
      .change(atDepth: collection.tree.height, by: count, in: &collection, &store) {
        $0.append(entries: entries)
      }
  }

  /// Whether the root is a leaf that may be larger than others. A capped stream changes at both ends with each entry, so undoing
  /// would have to keep all of a large root.
  @inline(__always)
  private static func isLeafAlone(in collection: borrowing StoredCollection) -> Bool {
    collection.tree.height == 0 && collection.kind != .stream
  }

  @inline(__always)
  private static func isOverfull(rows: Int, bytes: Int, in collection: borrowing StoredCollection) -> Bool {
    isLeafAlone(in: collection)
      ? MutableTreePage.isOverfullAlone(rows: rows, bytes: bytes)
      : MutableTreePage.isOverfull(rows: rows, bytes: bytes, isLeaf: true)
  }

  /// Removes the entries with some ranks, as far as the tree has them.
  static func remove(_ ranks: Range<Int>, from collection: inout StoredCollection, _ store: inout Keyspace)
    throws(CommandError)
  {
    let ranks = ranks.clamped(to: 0..<collection.tree.count)
    guard !ranks.isEmpty else { return }
    var cursor = try TreeReader.seek(.rank(ranks.lowerBound), in: collection, &store)
    try remove(ranks.count, at: &cursor, from: &collection, &store)
  }

  /// Removes entries from a cursor on. They must exist.
  static func remove(
    _ count: Int, at cursor: inout TreeCursor, from collection: inout StoredCollection,
    _ store: inout Keyspace
  ) throws(CommandError) {
    var left = count
    if count > TreeRangeRemover.keptCountMax, store.rules.worksByPages {
      left = try TreeRangeRemover.prune(cursor.rank..<cursor.rank + count, from: &collection, &store).count
    }
    while left > 0 {
      if left < count { cursor = try TreeReader.seek(.rank(cursor.rank), in: collection, &store) }
      let portion = min(left, cursor.endRank - cursor.rank)
      guard portion > 0 else { throw .damagedCollection }
      try store.meter.charge(WorkMeter.newMemberUnits + portion * WorkMeter.wordUnits)
      try splice(at: &cursor, removing: portion, adding: nil, in: &collection, &store)
      left -= portion
    }
  }

  private static func splice(
    at cursor: inout TreeCursor, removing removed: Int, adding entry: LeafEntry?,
    in collection: inout StoredCollection, _ store: inout Keyspace
  ) throws(CommandError) {
    let end = removed == 0 ? cursor.offset : try release(removed, at: cursor, in: collection, &store)
    let (range, size) = (cursor.offset..<end, entry?.size ?? 0)
    let change = (size > 0 ? 1 : 0) - removed
    let (rows, bytes) = (cursor.leaf.count + change, cursor.leaf.bytes.count - range.count + size)
    var balancer = TreeBalancer(isAtEnd: cursor.firstRank == 0 || cursor.endRank == collection.tree.count)
    if change > 0 {
      balancer.growth = cursor.rank == 0 ? .front : cursor.rank == collection.tree.count ? .back : nil
    }
    let isUnderfull =
      rows == 0
      || change < 0 && !balancer.isAtEnd
        && MutableTreePage.isUnderfull(rows: rows, bytes: bytes, isLeaf: true)
    let needsBalance =
      isOverfull(rows: rows, bytes: bytes, in: collection) || isUnderfull && !isLeafAlone(in: collection)
    if cursor.closedLevels > 0, change != 0 || needsBalance {
      try open(levels: cursor.closedLevels, toRank: cursor.firstRank, in: &collection, &store)
    }
    try store.splice(&cursor.leaf, of: &collection, range, size: size) { entry?.write(to: &$0) }
    collection.tree.count += change
    store.tally.members += 1
    if needsBalance { try balancer.run(on: &collection, &store) }
  }

  /// Removes the overflow records of the entries at a cursor, and returns the offset after those entries.
  private static func release(
    _ count: Int, at cursor: TreeCursor, in collection: StoredCollection, _ store: inout Keyspace
  ) throws(CommandError) -> Int {
    guard count <= cursor.leaf.count - cursor.index else { throw .damagedCollection }
    return try cursor.leaf.bytes.borrow { page throws(CommandError) -> Int in
      var reader = LeafReader(bytes: page, offset: cursor.offset)
      for _ in 0..<count {
        guard !reader.isAtEnd else { throw .damagedCollection }
        let entry = reader.next()
        if entry.keyRecord != 0 { try release(entry.keyRecord, among: count, in: collection, &store) }
        if entry.valueRecord != 0 { try release(entry.valueRecord, among: count, in: collection, &store) }
      }
      return reader.offset
    }
  }

  /// Undoing keeps each removed record, so a range of long ones goes to the garbage collection instead.
  private static func release(
    _ record: UInt64, among count: Int, in collection: StoredCollection, _ store: inout Keyspace
  ) throws(CommandError) {
    // Trimming with `~` removes entries that older levels kept, so holding them could exceed a limit that those met.
    let holdsNone = collection.kind == .stream && store.rules.scalesLikeRedis
    if count > 1, holdsNone || store.tally.removedBytes > WorkMeter.drawBytes, store.rules.worksByPages {
      try store.detach([PageReference(number: record, height: nil)], from: collection)
    } else {
      try store.removeMember(collection.stored(page: record))
    }
  }

  /// Makes each page on the way to a rank the open child of its parent. See ``BranchPage``.
  static func open(
    levels: Int, toRank rank: Int, in collection: inout StoredCollection, _ store: inout Keyspace
  ) throws(CommandError) {
    var (page, rank) = (
      LoadedTreePage(number: 0, count: collection.tree.count, bytes: collection.tree.page), rank
    )
    for depth in 0..<levels {
      if depth > 0 { page.bytes = try TreeReader.page(page.number, of: collection, &store) }
      var (number, ranks) = (UInt64(0), Range<Int>?.none)
      // A page has room for at most one position in every twelve bytes.
      try BorrowedBytes.borrow(upTo: 5 + page.bytes.count / 3) { patch in
        page.bytes.lend { [total = page.count] in
          guard let branch = BranchPage($0, total: total) else { return }
          let child = branch.child(at: .rank(rank))
          (number, ranks) = (branch.number(ofChild: child), branch.ranks(ofChild: child))
          if child != branch.open { branch.write(opening: child, to: &patch) }
        }
      } to: { patch throws(CommandError) in
        guard patch.count > 0 else { return }
        try store.splice(&page, of: &collection, 1..<1 + patch.count, size: patch.count) {
          $0.append(string: patch)
        }
      }
      guard let ranks else { throw .damagedCollection }
      (page.number, page.count, rank) = (number, ranks.count, rank - ranks.lowerBound)
    }
  }
}
