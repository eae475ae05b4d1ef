import RaftCore

/// The pages of collections: those of a node, or those of a snapshot file.
protocol PageSource {
  /// The last leaf that was read. Only its memory is used again, because allocating a few KiB is slow.
  var spareLeaf: LoadedTreePage { get set }
  /// Lends a page or an overflow record to `read`, and returns whether it exists.
  mutating func lendIfStored(
    _ number: UInt64, of collection: StoredCollection, to read: (BorrowedBytes) -> Void
  )
    throws(CommandError) -> Bool
  /// Accounts for entries that were read, and ends a read that is too long.
  mutating func noteVisits(units: Int, keptBytes: Int) throws(CommandError)
}

extension PageSource {
  /// Lends a record that must exist.
  @inline(__always)
  mutating func lendRecord(
    _ number: UInt64, of collection: StoredCollection, to read: (BorrowedBytes) -> Void
  )
    throws(CommandError)
  {
    guard try lendIfStored(number, of: collection, to: read) else { throw .damagedCollection }
  }
}

/// A position before an entry of a leaf, or at the leaf's end. It is valid until the tree changes.
struct TreeCursor {
  var leaf: LoadedTreePage
  /// The rank of the leaf's first entry.
  var firstRank = 0
  /// The position in the leaf, in entries and in bytes.
  var index = 0
  var offset = 0
  /// Whether the entry has the key that was sought.
  var isFound = false
  /// The number of branches from the root down to the last one in which the way to the leaf isn't open.
  var closedLevels = 0

  var rank: Int { firstRank + index }
  var endRank: Int { firstRank + leaf.count }

  /// Goes down from the branch that it has reached. If that is damaged, the page number becomes 0.
  mutating func descend(_ page: BorrowedBytes, atDepth depth: Int, to target: TreeSearchTarget) {
    leaf.number = 0
    guard let branch = BranchPage(page, total: leaf.count) else { return }
    var local = target
    if case .rank(let rank) = target { local = .rank(rank - firstRank) }
    let child = branch.child(at: local)
    guard let ranks = branch.ranks(ofChild: child) else { return }
    if child != branch.open { closedLevels = depth + 1 }
    (leaf.number, leaf.count) = (branch.number(ofChild: child), ranks.count)
    firstRank += ranks.lowerBound
  }

  fileprivate mutating func enter(_ page: BorrowedBytes, at target: TreeSearchTarget) {
    var reader = LeafReader(bytes: page)
    switch target {
    case .rank(let rank):
      index = min(max(rank - firstRank, 0), leaf.count)
      if index == leaf.count { reader.offset = page.count } else { reader.skip(index) }
    case .key(let key):
      let (skipped, isEqual) = reader.seek(key)
      (index, isFound) = (min(skipped, leaf.count), isEqual && skipped < leaf.count)
    }
    offset = reader.offset
  }

  /// Lends the entry, without its overflow records.
  func withEntry<Result>(_ body: (LeafEntry) -> Result) -> Result { leaf.withEntry(at: offset, body) }
}

/// Finds and reads the entries in the tree of a collection.
enum TreeReader {
  /// Gets a key and a value, which it must not keep. Returns whether to go on.
  typealias Visitor = (_ key: BorrowedBytes, _ value: BorrowedBytes) throws(CommandError) -> Bool

  /// Returns the cursor at a place.
  static func seek(
    _ target: TreeSearchTarget, in collection: StoredCollection, _ source: inout some PageSource
  ) throws(CommandError) -> TreeCursor {
    var cursor = TreeCursor(leaf: LoadedTreePage(number: 0, count: collection.tree.count, bytes: []))
    guard collection.tree.height > 0 else {
      try source.noteVisits(units: WorkMeter.wordUnits + collection.tree.page.count / 4, keptBytes: 0)
      collection.tree.page.lend { cursor.enter($0, at: target) }
      cursor.leaf.bytes = collection.tree.page
      return cursor
    }
    collection.tree.page.lend { cursor.descend($0, atDepth: 0, to: target) }
    for depth in 1..<collection.tree.height {
      try source.lendRecord(cursor.leaf.number, of: collection) {
        cursor.descend($0, atDepth: depth, to: target)
      }
    }
    var leaf = exchange(&source.spareLeaf.bytes, with: [])
    leaf.removeAll(keepingCapacity: true)
    try load(cursor.leaf.number, of: collection, into: &leaf, &source)
    leaf.lend { cursor.enter($0, at: target) }
    cursor.leaf.bytes = leaf
    source.spareLeaf = cursor.leaf
    return cursor
  }

  /// Returns a copy of a page below the root.
  static func page(_ number: UInt64, of collection: StoredCollection, _ source: inout some PageSource)
    throws(CommandError) -> Bytes
  {
    var bytes: Bytes = []
    try load(number, of: collection, into: &bytes, &source)
    return bytes
  }

  private static func load(
    _ number: UInt64, of collection: StoredCollection, into bytes: inout Bytes,
    _ source: inout some PageSource
  ) throws(CommandError) {
    var isValid = false
    try source.lendRecord(number, of: collection) {
      isValid = number != 0 && $0.count <= TreeRoot.pageBytesMax
      if isValid { bytes.append(contentsOf: $0.elements) }
    }
    guard isValid else { throw .damagedCollection }
  }

  /// Returns the cursor at a key of any length, or at the place where it belongs.
  static func find(
    _ key: BorrowedBytes, in collection: StoredCollection, _ source: inout some PageSource
  ) throws(CommandError) -> TreeCursor {
    try key.count < LeafEntry.keyBytesMax
      ? seek(.key(key), in: collection, &source) : find(long: key, in: collection, &source)
  }

  /// Pages have only the start of a long key. This finds the end of the keys with that start, and searches back by rank.
  @inline(never)
  private static func find(
    long key: BorrowedBytes, in collection: StoredCollection, _ source: inout some PageSource
  )
    throws(CommandError) -> TreeCursor
  {
    let start = key.part(upTo: LeafEntry.keyBytesMax)
    let bound = start.array + Bytes(repeating: .max, count: LeafEntry.numberBytes + 1)
    var found = try bound.borrow { bound throws(CommandError) in
      try seek(.key(bound), in: collection, &source)
    }
    var (low, high, step) = (0, found.rank, 1)
    while low < high, !found.isFound {
      let probe = max(high - step, (low + high) / 2)
      let cursor = try seek(.rank(probe), in: collection, &source)
      var order = -1
      if let rest = cursor.withEntry({ $0.key.equals(start) ? $0.keyRecord : nil }) {
        try source.lendRecord(rest, of: collection) { order = $0.order(against: key.part(from: start.count)) }
      }
      if order < 0 { low = probe + 1 } else { (found, high) = (cursor, probe) }
      (found.isFound, step) = (order == 0, min(2 * step, TreeRoot.countMax))
    }
    return found
  }

  /// Returns the score of a sorted set's member, without loading the rest of a long one.
  static func score(atRank rank: Int, in set: StoredCollection, _ source: inout some PageSource)
    throws(CommandError) -> Double
  {
    try seek(.rank(rank), in: set, &source).withEntry { ScoredMember.score(at: $0.key, $0.value) }
  }

  // MARK: - Visiting

  /// Visits the entries with some ranks, as far as the tree has them. Returns false if `visit` has.
  @discardableResult
  static func visit(
    _ ranks: Range<Int>, in collection: StoredCollection, units: Int = WorkMeter.visitUnits,
    isKept: Bool = true,
    _ source: inout some PageSource, _ body: Visitor
  ) throws(CommandError) -> Bool {
    guard !ranks.isEmpty, ranks.lowerBound < collection.tree.count else { return true }
    let start = try seek(.rank(ranks.lowerBound), in: collection, &source)
    return try visit(
      from: start, before: ranks.upperBound, in: collection, units: units, isKept: isKept, &source, body)
  }

  /// Visits the entries from a cursor up to a rank. Returns false if `visit` has.
  ///
  /// - Parameters:
  ///   - upper: A key at which `visit` will stop, so that no value from there on is needed.
  ///   - loadsValues: Whether values in overflow records are needed. If not, they appear empty.
  ///   - units: The charge for each entry.
  ///   - isKept: Whether the entries count toward the memory of the command.
  @discardableResult
  static func visit(
    from start: consuming TreeCursor, before end: Int = .max, below upper: BorrowedBytes? = nil,
    in collection: StoredCollection, loadsValues: Bool = true,
    units: Int = WorkMeter.visitUnits, isKept: Bool = true, _ source: inout some PageSource, _ body: Visitor
  ) throws(CommandError) -> Bool {
    var cursor = consume start
    var (rank, isWanted) = (cursor.rank, true)
    let end = min(end, collection.tree.count)
    while isWanted, rank < end {
      if rank == cursor.endRank {
        cursor.leaf.bytes = []
        cursor = try seek(.rank(rank), in: collection, &source)
      }
      let (first, last, offset) = (rank, min(end, cursor.endRank), cursor.offset)
      guard cursor.rank == first, first < last else { throw .damagedCollection }
      let bytes = try cursor.leaf.bytes.borrow { page throws(CommandError) -> Int in
        var reader = LeafReader(bytes: page, offset: offset)
        while isWanted, rank < last {
          guard !reader.isAtEnd else { throw .damagedCollection }
          var entry = reader.next()
          if entry.valueRecord != 0, !loadsValues || upper?.order(against: entry.key) ?? 1 <= 0 {
            entry.valueRecord = 0
          }
          isWanted =
            try entry.keyRecord | entry.valueRecord == 0
            ? body(entry.key, entry.value) : visit(long: entry, in: collection, isKept: isKept, &source, body)
          rank += 1
        }
        return reader.offset - offset
      }
      try source.noteVisits(units: (rank - first) * units + bytes, keptBytes: isKept ? bytes : 0)
    }
    return isWanted
  }

  @inline(never)
  private static func visit(
    long entry: LeafEntry, in collection: StoredCollection, isKept: Bool, _ source: inout some PageSource,
    _ body: Visitor
  ) throws(CommandError) -> Bool {
    var key = entry.key.array
    if entry.keyRecord != 0 { try source.lendRecord(entry.keyRecord, of: collection) { key += $0.elements } }
    var (result, bytes) = (Result<Bool, CommandError>.success(true), key.count)
    func pass(_ value: BorrowedBytes) {
      bytes += value.count
      key.lend { key in result = Result { () throws(CommandError) in try body(key, value) } }
    }
    if entry.valueRecord == 0 {
      pass(entry.value)
    } else {
      try source.lendRecord(entry.valueRecord, of: collection, to: pass)
    }
    try source.noteVisits(units: bytes / 2, keptBytes: isKept ? bytes : 0)
    return try result.get()
  }

  /// Visits the part of a section that the tree holds, from a key on. Returns whether to go on with the section's records.
  static func visit(
    _ section: StoredCollection.RecordKind, of collection: StoredCollection, from lower: BorrowedBytes,
    below upper: BorrowedBytes? = nil,
    loadsValues: Bool = true, _ source: inout some PageSource, _ body: Visitor
  ) throws(CommandError) -> Bool {
    guard collection.treeHolds(section) else { return true }
    guard section == collection.mainSection else {
      try visitScores(of: collection, from: lower, &source, body)
      return false
    }
    let start =
      try lower.count == 0 ? seek(.rank(0), in: collection, &source) : find(lower, in: collection, &source)
    return try visit(from: start, below: upper, in: collection, loadsValues: loadsValues, &source, body)
      && collection.recordCount > 0
  }

  /// Visits the members of a sorted set of one leaf as if they had records.
  private static func visitScores(
    of set: StoredCollection, from lower: BorrowedBytes, _ source: inout some PageSource, _ body: Visitor
  ) throws(CommandError) {
    try source.noteVisits(units: set.tree.count * WorkMeter.wordUnits + set.tree.page.count, keptBytes: 0)
    try set.tree.page.borrow { page throws(CommandError) in
      var (reader, members) = (
        LeafReader(bytes: page), [(hash: UInt64, name: BorrowedBytes, score: Double)]()
      )
      while !reader.isAtEnd {
        let entry = reader.next()
        let name = entry.key.part(from: 8)
        members.append(
          (StoredCollection.place(of: name), name, ScoredMember.score(at: entry.key, entry.value)))
      }
      members.sort { $0.hash == $1.hash ? $0.name.order(against: $1.name) < 0 : $0.hash < $1.hash }
      for (_, name, score) in members {
        let key = StoredCollection.key(ofMember: name)
        guard key.lend({ $0.order(against: lower) >= 0 }) else { continue }
        try source.noteVisits(units: WorkMeter.visitUnits, keptBytes: key.count)
        guard try key.borrow(with: InlineBytes(littleEndian: score.bitPattern), body) else { return }
      }
    }
  }
}
