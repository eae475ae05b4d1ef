import RaftCore

/// Finds and reads the buckets of a collection that has some.
enum BucketReader {
  /// Lends the value of a key to `read`, and returns whether a bucket has it.
  static func lend(
    _ key: BorrowedBytes, in collection: StoredCollection, _ source: inout some PageSource,
    to read: (BorrowedBytes) -> Void
  ) throws(CommandError) -> Bool {
    var isFound = false
    _ = try find(try search(for: key, in: collection, &source), in: collection, &source) { page in
      var reader = LeafReader(bytes: page, offset: 1)
      isFound = reader.seek(key).isFound
      if isFound { read(reader.next().value) }
    }
    return isFound
  }

  /// Returns the bucket that covers the hash at the start of a key.
  static func bucket(for key: BorrowedBytes, in collection: StoredCollection, _ source: inout some PageSource)
    throws(CommandError) -> CollectionMemberBucket
  {
    try bucket(try search(for: key, in: collection, &source), in: collection, &source)
  }

  static func bucket(
    _ search: BucketDepthSearch, in collection: StoredCollection, _ source: inout some PageSource
  )
    throws(CommandError) -> CollectionMemberBucket
  {
    var bytes = exchange(&source.spareLeaf.bytes, with: [])
    bytes.removeAll(keepingCapacity: true)
    let span = try find(search, in: collection, &source) { bytes.append(contentsOf: $0.elements) }
    source.spareLeaf = LoadedTreePage(number: span.number, count: 0, bytes: bytes)
    return CollectionMemberBucket(span: span, page: source.spareLeaf)
  }

  @inline(__always)
  private static func search(
    for key: BorrowedBytes, in collection: StoredCollection, _ source: inout some PageSource
  )
    throws(CommandError) -> BucketDepthSearch
  {
    try source.noteVisits(units: WorkMeter.lookupUnits / 2 + key.count, keptBytes: 0)
    return BucketDepthSearch(for: StoredCollection.place(atStartOf: key), in: collection.buckets)
  }

  /// Lends the page at which a search ends, and returns its span.
  @inline(__always)
  private static func find(
    _ start: BucketDepthSearch, in collection: StoredCollection, _ source: inout some PageSource,
    _ read: (BorrowedBytes) -> Void
  ) throws(CommandError) -> BucketHashRange {
    var (search, span) = (start, BucketHashRange?.none)
    while let number = search.number {
      let isStored = try source.lendIfStored(number, of: collection) {
        span = search.take($0.count <= TreeRoot.pageBytesMax ? $0 : .empty)
        if span != nil { read($0) }
      }
      if let span { return span }
      if !isStored { _ = search.take(.empty) }
    }
    throw .damagedCollection
  }

  /// Visits the entries of all buckets in order, from a key on. Returns false if `body` has.
  @discardableResult
  static func visit(
    from lower: BorrowedBytes, in collection: StoredCollection, isKept: Bool = true,
    _ source: inout some PageSource,
    _ body: TreeReader.Visitor
  ) throws(CommandError) -> Bool {
    guard collection.buckets.count > 0 else { return true }
    var search = BucketDepthSearch(for: StoredCollection.place(atStartOf: lower), in: collection.buckets)
    var (isFirst, isWanted) = (true, true)
    while true {
      let bucket = try bucket(search, in: collection, &source)
      var count = 0
      let bytes = try bucket.page.bytes.borrow { page throws(CommandError) -> Int in
        var reader = LeafReader(bytes: page, offset: 1)
        if isFirst { _ = reader.seek(lower) }
        let start = reader.offset
        while isWanted, !reader.isAtEnd {
          let entry = reader.next()
          (isWanted, count) = (try body(entry.key, entry.value), count + 1)
        }
        return reader.offset - start
      }
      try source.noteVisits(units: count * WorkMeter.visitUnits + bytes, keptBytes: isKept ? bytes : 0)
      guard isWanted, bucket.span.end < StoredCollection.placesEnd else { return isWanted }
      (search, isFirst) = (BucketDepthSearch(startingAt: bucket.span.end), false)
    }
  }
}
