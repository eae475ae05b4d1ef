import RaftCore
import RaftStore

/// Moves the members of collections from earlier feature levels into trees and buckets, a bounded part with each tick.
///
/// It changes no version and no result, and causes no event. Like reclaiming, it has no charge.
struct CollectionLayoutMigrator {
  /// The work that is left for this tick, in records. A long one counts as several.
  private var budget = 2_000

  /// The cost of finding the members of a collection, in records.
  private static var scanCost: Int { 16 }
  /// The size of the largest hash or set that gets a tree. It is converted in one step.
  private static var tableBytesMax: Int { 64 << 10 }

  static func advance(_ store: inout Keyspace) {
    guard let start = LayoutMigrationCursor.position(in: store) else { return }
    let meter = exchange(&store.meter, with: .unlimited)
    var converter = CollectionLayoutMigrator()
    let next = converter.sweep(from: start, &store)
    LayoutMigrationCursor.move(to: next, in: &store)
    store.meter = meter
  }

  private mutating func spend(onRecordOf bytes: Int) { budget -= 1 + bytes / 512 }

  /// Returns the stored key with which to go on; nil at the end.
  private mutating func sweep(from start: Bytes, _ store: inout Keyspace) -> Bytes? {
    var (candidates, next) = ([Bytes](), Bytes?.none)
    let reserve = budget / 2
    store.backend.scan(from: start, to: StoredTable.values.end, upTo: StoredValue.headRange.count) {
      key, value in
      spend(onRecordOf: key.count + value.total)
      let summary = value.bytes.lend { KeyRecordMetadata($0) }
      if summary.collection != nil, summary.header?.kind.isCollection == true {
        candidates.append(key)
        // A large collection takes many ticks, which must not all scan the keys after it.
        if key == start { next = key + [0] }
      }
      if budget <= reserve || candidates.count == 64 { next = key + [0] }
      return next == nil
    }
    for key in candidates {
      guard budget > 0 || key == start else { return key }
      do throws(CommandError) {
        let isDone = try convert(key, &store)
        store.commit()
        guard isDone else { return key }
      } catch {
        // A damaged collection stays as it is.
        store.rollBack()
      }
    }
    return next
  }

  /// Converts a part of a key's collection, and returns whether nothing is left to do.
  private mutating func convert(_ stored: Bytes, _ store: inout Keyspace) throws(CommandError) -> Bool {
    guard let (namespace, key) = KeyLayout.split(stored), let former = store.backend.get(stored),
      let value = StoredValue(encoded: former), value.expiry ?? .max > store.time,
      var collection = StoredCollection(value, namespace: namespace, key: key),
      collection.needsConversion(by: store.rules)
    else { return true }
    let hasGrownTree = collection.needsTree ? try fillTree(of: &collection, &store) : false
    if !hasGrownTree {
      guard store.rules.worksByPages, collection.needsBuckets else { return true }
      try fillBuckets(of: &collection, &store)
    }
    store.rewrite(value, ofBytes: former.count, as: collection, at: stored)
    return hasGrownTree ? !collection.needsConversion(by: store.rules) : !collection.needsBuckets
  }

  /// Moves records into the tree, and returns whether it could.
  private mutating func fillTree(of collection: inout StoredCollection, _ store: inout Keyspace)
    throws(CommandError)
    -> Bool
  {
    let isTable = collection.kind == .hash || collection.kind == .set
    let records = try isTable ? allRecords(of: collection, &store) : firstRecords(of: collection, &store)
    budget -= Self.scanCost
    guard isTable ? records.count == collection.count : !records.isEmpty || collection.recordCount == 0 else {
      return false
    }
    collection.hasTree = true
    try move(records, in: &collection, &store)
    // A small one keeps its number. Its next change packs it, and must find the records that this change has added.
    if isTable, collection.isLarge, collection.tree.height == 0, collection.fieldExpiry == nil {
      collection.id = 0
    }
    return true
  }

  /// Moves the next short members into buckets.
  private mutating func fillBuckets(of collection: inout StoredCollection, _ store: inout Keyspace)
    throws(CommandError)
  {
    if !collection.hasBuckets {
      (collection.hasBuckets, collection.buckets) = (
        true, BucketTable(looseCount: collection.count, unconvertedPlace: 1)
      )
    }
    let start = collection.stored(
      .members, StoredCollection.bytes(ofPlace: collection.buckets.unconvertedPlace)
    ).array
    var (short, next) = (CollectionMemberBatch(), StoredCollection.placesEnd)
    let (offset, end) = (collection.restOffset, collection.stored(.members).array.afterAllWithPrefix)
    store.backend.scan(from: start, to: end, upTo: BucketTable.entryBytesMax + 1) { stored, value in
      spend(onRecordOf: stored.count + value.total)
      stored[offset...].lend { key in
        if value.bytes.lend({ BucketTable.takes(key, $0) }) {
          short.add(key.part(from: StoredCollection.hashBytes), value: value.bytes)
        }
        // Members with the same hash may stay loose. Otherwise, a million of them would take one tick.
        if budget <= 0 {
          next = max(StoredCollection.place(atStartOf: key), collection.buckets.unconvertedPlace) + 1
        }
      }
      return budget > 0
    }
    budget -= Self.scanCost
    try short.visit(0..<short.count) { _, key, value throws(CommandError) in
      _ = try UnorderedMemberStorage.set(
        key.part(from: StoredCollection.hashBytes), to: value, isAbsent: false, in: &collection, &store)
    }
    collection.buckets.unconvertedPlace = next < StoredCollection.placesEnd ? next : 0
  }

  private mutating func firstRecords(of collection: StoredCollection, _ store: inout Keyspace)
    throws(CommandError)
    -> [SortedIndexRecord]
  {
    var records: [SortedIndexRecord] = []
    try store.visit(collection.mainSection, of: collection.recordPart) { place, value in
      records.append(SortedIndexRecord(place: place.array, value: value))
      spend(onRecordOf: place.count + value.count)
      return budget > 0
    }
    return records
  }

  /// Returns the members of a hash or a set, up to the first one for which a tree has no room.
  private mutating func allRecords(of collection: StoredCollection, _ store: inout Keyspace)
    throws(CommandError)
    -> [SortedIndexRecord]
  {
    var (records, bytes) = ([SortedIndexRecord](), 0)
    try store.visit(.members, of: collection) { key, value in
      spend(onRecordOf: key.count + value.count)
      bytes += key.count + value.count + 2
      guard bytes <= Self.tableBytesMax,
        CollectionMemberMap.fitsTree(keyBytes: key.count, valueBytes: value.count)
      else {
        return false
      }
      records.append(SortedIndexRecord(place: key.array, value: value))
      return true
    }
    return records
  }

  private func move(
    _ records: [SortedIndexRecord], in collection: inout StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    if collection.mainSection == .order {
      try SortedIndexWriter.removeRecords(at: records.map(\.place), from: &collection, &store)
    } else {
      guard records.count <= collection.recordCount else { throw .damagedCollection }
      for record in records { try store.removeMember(collection.stored(.members, record.place)) }
      collection.recordCount -= records.count
      if collection.kind == .list { collection.first += Int64(records.count) }
    }
    for record in records {
      let key = collection.kind == .list ? [] : record.place
      try key.borrow(with: record.value) { key, value throws(CommandError) in
        try TreeEditor.insert(key, value, at: collection.tree.count, in: &collection, &store)
      }
    }
  }
}
