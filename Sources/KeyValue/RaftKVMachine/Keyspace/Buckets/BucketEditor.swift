import RaftCore

import struct RaftSystem.ByteArrayBuilder
import struct RaftSystem.ByteBuffer

/// Adds and removes the entries in the buckets of a collection. The caller then saves the collection.
enum BucketEditor {
  /// Adds or replaces an entry. If no bucket takes it, only a former one is removed.
  static func put(
    _ key: BorrowedBytes, _ value: BorrowedBytes, in collection: inout StoredCollection,
    _ store: inout Keyspace
  ) throws(CommandError) -> (isStored: Bool, wasStored: Bool) {
    guard BucketTable.takes(key, value) else {
      return (false, try remove(key, from: &collection, &store) != nil)
    }
    if collection.buckets.count <= 0 { try add([0] as Bytes, as: .all, to: &collection, &store) }
    var bucket = try BucketReader.bucket(for: key, in: collection, &store)
    let (range, entry) = (bucket.range(of: key), LeafEntry(key: key, value: value))
    if range.isEmpty, bucket.isOverfull, bucket.span.depth == BucketHashRange.depthMax {
      return (false, false)
    }
    if range.isEmpty,
      LooseMemberPolicy.keepsLoose(entryBytes: entry.size, beside: bucket, of: collection.id, &store)
    {
      LayoutMigrationCursor.revisit(&collection, &store)
      return (false, false)
    }
    try store.meter.charge(WorkMeter.newMemberUnits)
    try store.splice(&bucket.page, of: &collection, range, size: entry.size) { entry.write(to: &$0) }
    store.tally.members += 1
    if bucket.isOverfull { try split(bucket, in: &collection, &store) }
    if entry.size < range.count { try merge(bucket, in: &collection, &store) }
    return (true, !range.isEmpty)
  }

  /// Removes an entry, and returns the size of its value; nil if there is none.
  static func remove(_ key: BorrowedBytes, from collection: inout StoredCollection, _ store: inout Keyspace)
    throws(CommandError) -> Int?
  {
    guard collection.buckets.count > 0 else { return nil }
    var bucket = try BucketReader.bucket(for: key, in: collection, &store)
    let range = bucket.range(of: key)
    guard !range.isEmpty else { return nil }
    let size = bucket.page.withEntry(at: range.lowerBound) { $0.value.count }
    try store.meter.charge(WorkMeter.newMemberUnits)
    try store.splice(&bucket.page, of: &collection, range, size: 0) { _ in }
    store.tally.members += 1
    try merge(bucket, in: &collection, &store)
    return size
  }

  // MARK: - Many entries

  /// Removes the members of a sorted batch, with one change for each bucket. Returns the rows of those that no bucket has.
  static func remove(
    _ batch: CollectionMemberBatch, from collection: inout StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError) -> [Int]
  {
    var (rest, absent) = (0..<batch.count, [Int]())
    while !rest.isEmpty, collection.buckets.count > 0 {
      let search = BucketDepthSearch(for: batch.place(at: rest.lowerBound), in: collection.buckets)
      var bucket = try BucketReader.bucket(search, in: collection, &store)
      let rows = rest.prefix { batch.place(at: $0) < bucket.span.end }
      var kept = bucket
      try batch.visit(rows) { row, key, _ in
        let range = kept.range(of: key)
        if range.isEmpty { absent.append(row) } else { kept.page.bytes.resize(range, to: 0) }
      }
      rest = rows.upperBound..<rest.upperBound
      try store.meter.charge(WorkMeter.memberUnits + rows.count * WorkMeter.wordUnits)
      guard kept.page.bytes.count < bucket.page.bytes.count else { continue }
      try store.rewrite(&bucket.page, of: &collection, as: kept.page.bytes)
      store.tally.members += 1
      try merge(bucket, in: &collection, &store)
    }
    return absent + rest
  }

  /// Writes the buckets of an empty table from a sorted batch. Returns the rows of the members that none takes.
  static func fill(
    _ collection: inout StoredCollection, with batch: CollectionMemberBatch, _ store: inout Keyspace
  )
    throws(CommandError) -> [Int]
  {
    var ends = [0]
    ends.reserveCapacity(batch.count + 1)
    try batch.visit(0..<batch.count) { row, key, value in
      ends.append(ends[row] + (BucketTable.takes(key, value) ? LeafEntry(key: key, value: value).size : 0))
    }
    guard ends[batch.count] > 0 else { return Array(0..<batch.count) }
    var (parts, page, loose) = ([(rows: 0..<batch.count, span: BucketHashRange.all)], ByteBuffer(), [Int]())
    while let (rows, span) = parts.popLast() {
      if ends[rows.upperBound] - ends[rows.lowerBound] >= BucketTable.bucketBytesMax,
        span.depth < BucketHashRange.depthMax
      {
        let (lower, upper) = span.halves
        let middle = rows.partitionPoint { batch.place(at: $0) >= upper.start }
        parts += [(middle..<rows.upperBound, upper), (rows.lowerBound..<middle, lower)]
        continue
      }
      page.removeAll()
      page.append(upTo: 1) { $0.append(UInt8(span.depth)) }
      try batch.visit(rows) { row, key, value in
        guard BucketTable.takes(key, value), page.count <= BucketTable.bucketBytesMax else {
          return loose.append(row)
        }
        let entry = LeafEntry(key: key, value: value)
        page.append(upTo: entry.size, entry.write)
      }
      try page.borrow { bytes throws(CommandError) in try add(bytes, as: span, to: &collection, &store) }
    }
    return loose
  }

  // MARK: - Splitting and merging

  private static func add(
    _ page: some ByteString, as span: BucketHashRange, to collection: inout StoredCollection,
    _ store: inout Keyspace
  ) throws(CommandError) {
    try store.addRecord(page, as: span.number, to: &collection)
    collection.buckets.count += 1
  }

  private static func split(
    _ full: CollectionMemberBucket, in collection: inout StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    var bucket = full
    while bucket.isOverfull, bucket.span.depth < BucketHashRange.depthMax {
      let (lower, upper) = bucket.span.halves
      let middle = StoredCollection.bytes(ofPlace: upper.start).lend(bucket.range).lowerBound
      let moved: Bytes = [UInt8(upper.depth)] + bucket.page.bytes[middle...]
      let kept: Bytes = [UInt8(lower.depth)] + bucket.page.bytes[1..<middle]
      try add(moved, as: upper, to: &collection, &store)
      try store.rewrite(&bucket.page, of: &collection, as: kept)
      let (span, bytes) = kept.count > moved.count ? (lower, kept) : (upper, moved)
      bucket = CollectionMemberBucket(
        span: span, page: LoadedTreePage(number: span.number, count: 0, bytes: bytes))
    }
  }

  /// Merges a bucket that has shrunk. The last one goes with the last entry, because an empty collection leaves no garbage mark.
  private static func merge(
    _ shrunk: CollectionMemberBucket, in collection: inout StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    var bucket = shrunk
    while bucket.page.bytes.count <= BucketTable.underfullBytes, bucket.span.depth > 0 {
      let sibling = bucket.span.sibling
      let other = try BucketReader.bucket(
        BucketDepthSearch(startingAt: sibling.start), in: collection, &store)
      guard other.span == sibling,
        bucket.page.bytes.count + other.page.bytes.count <= BucketTable.mergedBytesMax
      else { return }
      let isUpper = sibling.start < bucket.span.start
      var lower = isUpper ? other.page : bucket.page
      let upper = isUpper ? bucket.page : other.page
      let bytes: Bytes = [UInt8(sibling.depth - 1)] + lower.bytes.dropFirst() + upper.bytes.dropFirst()
      try store.removeBucket(upper, of: collection)
      try store.rewrite(&lower, of: &collection, as: bytes)
      collection.buckets.count -= 1
      bucket = CollectionMemberBucket(span: sibling.parent, page: lower)
    }
    guard bucket.span.depth == 0, bucket.page.bytes.count == 1 else { return }
    try store.removeBucket(bucket.page, of: collection)
    collection.buckets.count = 0
  }
}
