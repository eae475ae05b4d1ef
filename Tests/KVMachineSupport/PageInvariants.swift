import RaftCore
import RaftStore

@testable import RaftKVMachine

/// Checks all invariants of the tree and the buckets of a collection, from their bytes alone.
struct PageInvariants {
  struct Fault: Error {
    let text: String
  }

  private let collection: StoredCollection
  private let backend: NodeBackend
  /// The numbers of the records that were reached.
  private var reached: Set<UInt64> = []
  private var lastKey: Bytes?

  /// - Parameter hasGarbage: Whether detached pages may remain.
  static func check(_ collection: StoredCollection, in backend: NodeBackend, hasGarbage: Bool = false) throws
  {
    var check = PageInvariants(collection: collection, backend: backend)
    let tree = collection.tree
    try check.visit(tree.page, height: tree.height, count: tree.count, from: [], isRoot: true)
    if collection.hasBuckets { try check.visitBuckets() }
    let stored = check.records(in: .pages).count
    try require(hasGarbage || stored == check.reached.count, "\(stored - check.reached.count) pages are lost")
  }

  private static func require(_ holds: Bool, _ text: @autoclosure () -> String) throws {
    if !holds { throw Fault(text: text()) }
  }

  private func records(in section: StoredCollection.RecordKind) -> [(key: Bytes, valueBytes: Int)] {
    var found: [(key: Bytes, valueBytes: Int)] = []
    let prefix = collection.stored(section).array
    backend.scan(from: prefix, to: prefix.afterAllWithPrefix, upTo: 0) {
      found.append(($0.dropFirst(prefix.count).array, $1.total))
      return true
    }
    return found
  }

  private mutating func load(_ number: UInt64) throws -> Bytes {
    try Self.require(reached.insert(number).inserted, "page \(number) is reached twice")
    guard let page = backend.get(collection.stored(page: number)) else {
      throw Fault(text: "page \(number) is absent")
    }
    return page
  }

  private func entries(of page: Bytes, from offset: Int = 0) -> [(
    key: Bytes, records: [UInt64], valueBytes: Int
  )] {
    page.lend {
      var (reader, found) = (LeafReader(bytes: $0, offset: offset), [(Bytes, [UInt64], Int)]())
      while !reader.isAtEnd {
        let entry = reader.next()
        found.append(
          (entry.key.array, [entry.keyRecord, entry.valueRecord].filter { $0 != 0 }, entry.value.count))
      }
      return found
    }
  }

  /// Pages have only the start of a long key, so two of those may look the same. So may the empty keys of a list.
  private func isOrdered(_ one: Bytes, _ other: Bytes) -> Bool {
    compare(one, other) < (one.isEmpty || one.count == LeafEntry.keyBytesMax ? 1 : 0)
  }

  private mutating func visit(_ page: Bytes, height: Int, count: Int, from lower: Bytes, isRoot: Bool) throws
  {
    let draft = try MutableTreePage(LoadedTreePage(number: 0, count: count, bytes: page), isLeaf: height == 0)
    let isAlone = isRoot && height == 0
    try Self.require(isAlone ? page.count <= TreeRoot.pageBytesMax : !draft.isOverfull, "a page is overfull")
    try Self.require(isAlone || draft.rows.count > (isRoot ? 1 : 0), "a page has too few rows")
    try Self.require(draft.rows.reduce(0) { $0 + $1.count } == count, "the counts of a page don't add up")
    for entry in height == 0 ? entries(of: page) : [] {
      try Self.require(compare(lower, entry.key) <= 0, "a key is below its separator")
      try Self.require(lastKey.map { isOrdered($0, entry.key) } ?? true, "the keys aren't in order")
      lastKey = entry.key
      for number in entry.records { _ = try load(number) }
    }
    for (index, row) in draft.rows.enumerated() where height > 0 {
      let separator = index == 0 ? lower : draft.separator(before: index)
      try Self.require(
        index == 0 || lastKey.map { isOrdered($0, separator) } == true, "a key is beyond the next separator")
      try Self.require((1...collection.tree.lastNumber).contains(row.number), "a page has a future number")
      try visit(try load(row.number), height: height - 1, count: row.count, from: separator, isRoot: false)
    }
  }

  private mutating func visitBuckets() throws {
    var (start, count, keys) = (UInt64(0), 0, [Bytes]())
    while collection.buckets.count > 0, start < StoredCollection.placesEnd {
      let page = try load(BucketHashRange(around: start, depth: BucketHashRange.depthMax).number)
      let span = BucketHashRange(around: start, depth: Int(page[0]))
      try Self.require(span.start == start, "a bucket overlaps the one before it")
      try Self.require(
        page.count <= BucketTable.bucketBytesMax || span.depth == BucketHashRange.depthMax,
        "a bucket is overfull")
      for entry in entries(of: page, from: 1) {
        let place = entry.key.lend { StoredCollection.place(of: $0.part(from: StoredCollection.hashBytes)) }
        try Self.require((start..<span.end).contains(place), "a member is in the wrong bucket")
        try Self.require(keys.last.map { compare($0, entry.key) < 0 } ?? true, "a bucket isn't in order")
        keys.append(entry.key)
      }
      (start, count) = (span.end, count + 1)
    }
    let loose = records(in: .members)
    try Self.require(
      count == collection.buckets.count && (count == 0) == keys.isEmpty, "the buckets are miscounted")
    try Self.require(loose.count == collection.buckets.looseCount, "the loose members are miscounted")
    try Self.require(Set(keys + loose.map(\.key)).count == collection.count, "the members are miscounted")
    try Self.require(keys.count + loose.count == collection.count, "a member is stored twice")
  }
}

extension MachineLog {
  func collection(_ key: String) -> StoredCollection? {
    var (store, name) = (machine.keyspace, Bytes(key.utf8))
    store.meter = .unlimited
    return (try? store.value(namespace: Self.namespace, key: name)).flatMap {
      StoredCollection($0, namespace: Self.namespace, key: name)
    }
  }

  /// Collects all garbage, and checks the pages of some keys and the size of the data.
  mutating func checkPages(of keys: String...) throws {
    while machine.keyspace.hasGarbage { apply(.tick) }
    for case let found? in keys.map(collection) {
      try PageInvariants.check(found, in: machine.keyspace.backend)
    }
    let bytes = try restored().machine.keyspace.counts.bytes
    guard bytes == machine.keyspace.counts.bytes else {
      throw PageInvariants.Fault(text: "the size is miscounted")
    }
  }
}
