import RaftCore

/// A range of places in an order.
struct SortedIndexKeyRange {
  var lower: Bytes = []
  /// The end of the range, exclusive; nil for no limit.
  var upper: Bytes?
}

/// A record and its place in the order.
struct SortedIndexRecord {
  var place: Bytes
  var value: Bytes
}

/// Changes the order of the members of a sorted set, or of the entries of a stream. Each one has a place, and places sort by
/// their bytes.
///
/// The tree has the first places, and a ``LegacyRankIndex`` has those that haven't been converted.
enum SortedIndexWriter {
  /// Adds a value at an unused place. The caller has already counted it in the collection.
  ///
  /// - Parameter isLast: Whether its place is after all others.
  static func add(
    _ value: some ByteString, at place: some ByteString, isLast: Bool, to set: inout StoredCollection,
    _ store: inout Keyspace
  ) throws(CommandError) {
    if set.hasTree {
      let isAdded = try place.borrow(with: value) { place, value throws(CommandError) in
        try addToTree(value, at: place, isLast: isLast, &set, &store)
      }
      if isAdded { return }
      set.recordCount += 1
    }
    let record = SortedIndexRecord(place: place.array, value: value.array)
    try LegacyRankIndex.add(record, isLast: isLast, to: &set.recordPart, &store)
  }

  private static func addToTree(
    _ value: BorrowedBytes, at place: BorrowedBytes, isLast: Bool, _ set: inout StoredCollection,
    _ store: inout Keyspace
  ) throws(CommandError) -> Bool {
    var cursor =
      try isLast
      ? TreeReader.seek(.rank(set.tree.count), in: set, &store)
      : TreeReader.find(place, in: set, &store)
    guard set.recordCount <= 0 || cursor.rank < set.tree.count else { return false }
    try TreeEditor.put(place, value, at: &cursor, replaces: false, in: &set, &store)
    return true
  }

  /// Removes consecutive places. The caller may already have reduced the count of the collection to 0.
  static func remove(
    at places: some RandomAccessCollection<Bytes>, from set: inout StoredCollection, _ store: inout Keyspace
  ) throws(CommandError) {
    guard set.hasTree else { return try LegacyRankIndex.remove(at: places, from: set, &store) }
    guard let first = places.first else { return }
    var cursor = try first.borrow { place throws(CommandError) in try TreeReader.find(place, in: set, &store)
    }
    let count = cursor.isFound ? min(places.count, set.tree.count - cursor.rank) : 0
    try TreeEditor.remove(count, at: &cursor, from: &set, &store)
    if count < places.count { try removeRecords(at: Array(places.dropFirst(count)), from: &set, &store) }
  }

  /// Removes places that follow those in the tree.
  static func removeRecords(at places: [Bytes], from set: inout StoredCollection, _ store: inout Keyspace)
    throws(CommandError)
  {
    guard places.count <= set.recordCount else { throw .damagedCollection }
    set.recordCount -= places.count
    try LegacyRankIndex.remove(at: places, from: set.recordPart, &store)
    guard set.recordCount == 0, set.hasBlocks else { return }
    try store.removeMember(set.stored(.blocks, LegacyRankBlock.lastEnd))
    set.hasBlocks = false
  }
}
