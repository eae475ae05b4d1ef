import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// Writes a new hash, set or sorted set page by page.
enum CollectionBuilder {
  /// The size up to which a hash or a set gets a tree, as it would if it grew member by member.
  private static var treeBytesMax: Int { 96 << 10 }

  /// Whether it takes so many members. Fewer may stay packed, which depends on their order.
  static func takes(_ count: Int, of kind: StoredValue.Kind, by rules: Rules) -> Bool {
    rules.worksByPages
      && count > (kind == .sortedSet ? PackedSmallCollection.membersMax : PackedSmallCollection.fieldsMax)
  }

  /// Returns a collection that takes the place of an empty one. Of a member that the batch repeats, the last value counts.
  static func build(
    _ empty: StoredCollection, from batch: consuming CollectionMemberBatch, _ store: inout Keyspace
  )
    throws(CommandError) -> StoredCollection
  {
    var record = empty.emptied(id: 0)
    var distinct = consume batch
    record.isLarge = true
    try store.meter.charge(distinct.sortingUnits(by: store.rules))
    // The members of a sorted set are often in order already. Keeping that order copies the rows.
    let given = record.kind == .sortedSet ? distinct : nil
    distinct.sortByHash()
    if let given {
      try buildOrder(of: distinct.count < given.count ? distinct : given, in: &record, &store)
      if !record.lacksScoreRecords { try UnorderedMemberStorage.fill(&record, with: distinct, &store) }
    } else if distinct.fitsTree, distinct.size <= treeBytesMax {
      var appender = TreeAppender()
      record.beginTree()
      try distinct.visit(0..<distinct.count) { _, key, value throws(CommandError) in
        try appender.add(key, value, to: &record, &store)
      }
      try appender.finish(&record, &store)
    } else {
      record.recordCount = distinct.count
      try UnorderedMemberStorage.fill(&record, with: distinct, &store)
    }
    return record
  }

  private static func buildOrder(
    of batch: CollectionMemberBatch, in set: inout StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    var (ordered, appender, isSimple) = (batch, TreeAppender(), true)
    try store.meter.charge(batch.sortingUnits(by: store.rules))
    ordered.sortByScore()
    set.beginTree()
    try ordered.visitScores { member, score throws(CommandError) in
      try BorrowedBytes.borrow(upTo: 9 + member.count) {
        ScoredMember.write(placeOf: member, score: score, to: &$0)
        if ScoredMember.needsMark(score) { $0.append(1) }
      } to: { entry throws(CommandError) in
        let place = entry.part(upTo: 8 + member.count)
        if place.count >= LeafEntry.keyBytesMax { isSimple = false }
        try appender.add(place, entry.part(from: place.count), to: &set, &store)
      }
    }
    try appender.finish(&set, &store)
    set.lacksScoreRecords = isSimple && set.tree.height == 0
  }
}
