import RaftCore

/// The places that share their first bits. The spans of a table's buckets cover each place once.
///
/// Each bucket splits and merges by its own size. With one depth for the whole table, members that arrive in the order of a
/// scan would all fall into a few buckets.
struct BucketHashRange: Hashable {
  /// The depth at which a bucket no longer splits. Only members that were chosen to collide reach it.
  static var depthMax: Int { 40 }
  static var all: BucketHashRange { BucketHashRange(around: 0, depth: 0) }

  let start: UInt64
  /// The number of shared bits.
  let depth: Int

  init(around place: UInt64, depth: Int) {
    (start, self.depth) = (place & ~(StoredCollection.placesEnd >> UInt64(depth) &- 1), depth)
  }

  private var width: UInt64 { StoredCollection.placesEnd >> UInt64(depth) }
  var end: UInt64 { start &+ width }

  /// The number of the bucket's page. Those of a tree never get this high.
  var number: UInt64 { 1 << 47 | start >> 1 }

  var halves: (lower: BucketHashRange, upper: BucketHashRange) {
    (BucketHashRange(around: start, depth: depth + 1), BucketHashRange(around: end &- 1, depth: depth + 1))
  }

  /// The other half of the ``parent``.
  var sibling: BucketHashRange { BucketHashRange(around: start ^ width, depth: depth) }
  var parent: BucketHashRange { BucketHashRange(around: start, depth: depth - 1) }
}

/// A copy of a bucket. Its page has the depth (1 byte), and then entries like those of a leaf, without overflow records.
struct CollectionMemberBucket {
  let span: BucketHashRange
  var page: LoadedTreePage

  var isOverfull: Bool { page.bytes.count > BucketTable.bucketBytesMax }

  /// Returns the bytes of the entry with a key, or the empty range where it belongs.
  func range(of key: BorrowedBytes) -> Range<Int> {
    page.bytes.lend {
      var reader = LeafReader(bytes: $0, offset: 1)
      let isFound = reader.seek(key).isFound
      let start = reader.offset
      if isFound { reader.skip(1) }
      return start..<reader.offset
    }
  }

  /// The number of entries.
  var count: Int {
    page.bytes.lend {
      var (reader, count) = (LeafReader(bytes: $0, offset: 1), 0)
      while !reader.isAtEnd {
        reader.skip(1)
        count += 1
      }
      return count
    }
  }

  /// The offsets of all entries.
  var offsets: [Int] {
    page.bytes.lend {
      var (reader, offsets) = (LeafReader(bytes: $0, offset: 1), [Int]())
      while !reader.isAtEnd {
        offsets.append(reader.offset)
        reader.skip(1)
      }
      return offsets
    }
  }
}

/// The search for the bucket that covers a place, which needs no directory.
///
/// A page is stored under the start of its span. If the guessed depth is too low, the page there belongs to a narrower span. If
/// it's too high, there is none. Hashes are even, so one or two lookups nearly always do.
struct BucketDepthSearch {
  private let place: UInt64
  private var depth: Int
  /// The depths that are still possible.
  private var (low, high) = (0, BucketHashRange.depthMax)

  /// Starts at the depth that most places have.
  ///
  /// - Parameter avoidsAbsent: Whether to start at the lower of the two usual depths instead, where there is nearly always a page.
  init(for place: UInt64, in table: BucketTable, avoidsAbsent: Bool = false) {
    let count = max(table.count + (avoidsAbsent ? 0 : table.count / 3), 1)
    (self.place, depth) = (place, min(63 - count.leadingZeroBitCount, BucketHashRange.depthMax))
  }

  /// Starts the search for a bucket whose start is known.
  init(startingAt place: UInt64) { (self.place, depth) = (place, BucketHashRange.depthMax) }

  /// The number of the next page to look at; nil if the table is damaged.
  var number: UInt64? {
    low <= depth && depth <= high ? BucketHashRange(around: place, depth: depth).number : nil
  }

  /// Takes that page, which is empty if it's absent. Returns its span if it covers the place.
  mutating func take(_ page: BorrowedBytes) -> BucketHashRange? {
    let start = BucketHashRange(around: place, depth: depth).start
    guard page.count > 0 else {
      // This drops the lowest bit of the start.
      depth = 47 - start.trailingZeroBitCount
      high = min(high, depth)
      return nil
    }
    let span = BucketHashRange(around: place, depth: min(Int(page[0]), BucketHashRange.depthMax))
    guard span.start != start else { return span }
    // This adds the next bit of the place.
    depth = (place - start).leadingZeroBitCount - 15
    low = max(low, depth)
    return nil
  }
}
