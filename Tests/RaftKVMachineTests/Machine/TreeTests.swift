import RaftCore
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

/// A tree beside an array with the same entries.
private struct ModeledTree {
  struct Entry: Equatable {
    var key: Bytes
    var value: Bytes
  }

  var store = Keyspace(time: 1, revision: 1)
  var collection: StoredCollection
  var model: [Entry] = []
  var random: RandomSource
  /// The number of bytes that most keys share; nil for a list.
  let sharedBytes: Int?
  private var serial: UInt64 = 0

  init(seed: UInt64, sharedBytes: Int?) {
    (random, self.sharedBytes) = (RandomSource(seed: seed), sharedBytes)
    collection = StoredCollection(
      sharedBytes == nil ? .list : .stream, id: 1, namespace: [1], key: [2] as Bytes)
    collection.beginTree()
    store.meter = .unlimited
    store.backend.put(number: 1, for: StoredTable.latestCollection.prefix)
  }

  private mutating func position(upTo last: Int) -> Int {
    [0, last, random.index(below: last + 1), random.index(below: last + 1)][random.index(below: 4)]
  }

  mutating func put() throws {
    let length = [0, 3, 127, 128, 900, 1_000, 1_024, 1_024, 1_025, 4_097][random.index(below: 10)]
    var entry = Entry(key: [], value: Bytes(repeating: UInt8(random.index(below: 256)), count: length))
    var (rank, replaces) = (position(upTo: model.count), false)
    var cursor = try TreeReader.seek(.rank(rank), in: collection, &store)
    if let sharedBytes {
      entry.key = Bytes(repeating: 7, count: sharedBytes)
      // Some keys leave the common prefix, on either side of it.
      if sharedBytes > 0, random.index(below: 4) == 0 {
        entry.key[random.index(below: 8) * sharedBytes / 8] = UInt8(random.index(below: 15))
        if random.index(below: 8) == 0 { entry.key.removeLast(random.index(below: sharedBytes)) }
      }
      for _ in 0..<random.index(below: 8) { entry.key.append([0, 1, 9, 255][random.index(below: 4)]) }
      rank = model.firstIndex { compare($0.key, entry.key) >= 0 } ?? model.count
      replaces = rank < model.count && model[rank].key == entry.key
      cursor = try entry.key.borrow { key throws(CommandError) in
        try TreeReader.find(key, in: collection, &store)
      }
      try #require(cursor.rank == rank && cursor.isFound == replaces)
    }
    try entry.key.borrow(with: entry.value) { key, value throws(CommandError) in
      try TreeEditor.put(key, value, at: &cursor, replaces: replaces, in: &collection, &store)
    }
    if replaces { model[rank] = entry } else { model.insert(entry, at: rank) }
  }

  mutating func remove() throws {
    let count = min(random.index(below: 20) == 0 ? 15 : 1, model.count)
    let start = position(upTo: model.count - count)
    try TreeEditor.remove(start..<start + count, from: &collection, &store)
    model.removeSubrange(start..<start + count)
  }

  /// Appends many short entries. Some values need overflow records.
  mutating func append(_ count: Int) throws {
    var appender = TreeAppender()
    for _ in 0..<count {
      serial += 1
      var entry = Entry(
        key: [],
        value: Bytes(repeating: UInt8(serial % 256), count: random.index(below: 40) == 0 ? 2_000 : 200))
      if let sharedBytes {
        entry.key = Bytes(repeating: 7, count: sharedBytes)
        entry.key.append(bigEndian: serial)
      }
      try entry.key.borrow(with: entry.value) { key, value throws(CommandError) in
        try appender.add(key, value, to: &collection, &store)
      }
      model.append(entry)
    }
    try appender.finish(&collection, &store)
  }

  mutating func prune() throws {
    let count = min(TreeRangeRemover.keptCountMax + 1 + random.index(below: model.count / 2), model.count)
    let start = position(upTo: model.count - count)
    try TreeEditor.remove(start..<start + count, from: &collection, &store)
    model.removeSubrange(start..<start + count)
  }

  mutating func entries(_ ranks: Range<Int>) throws -> [Entry] {
    var found: [Entry] = []
    try TreeReader.visit(ranks, in: collection, &store) {
      found.append(Entry(key: $0.array, value: $1.array))
      return true
    }
    return found
  }

  /// A digest of each record.
  var records: [UInt64] {
    var found: [UInt64] = []
    store.backend.scan(from: [], to: nil) {
      found.append(
        UInt64(
          truncatingIfNeeded: ($0 + $1).withUnsafeBytes { bytes in
            var hasher = Hasher()
            hasher.combine(bytes: bytes)
            return hasher.finalize()
          }))
      return true
    }
    return found
  }

  mutating func expectNoRecords() {
    while store.hasGarbage { store.reclaimGarbage(limit: 1_000) }
    // One record has the number of the latest collection.
    let isEmpty = records.count == 1 && store.counts.bytes == 0 && collection.tree.height == 0
    #expect(isEmpty)
  }

  /// Makes some changes, and keeps or undoes them.
  mutating func round(isGrowing: Bool) throws {
    try round { tree in
      for _ in 0..<40 {
        if (tree.random.index(below: 12) == 0) == isGrowing { try tree.remove() } else { try tree.put() }
      }
    }
  }

  mutating func round(_ change: (inout Self) throws -> Void) throws {
    let before = self
    try change(&self)
    if random.index(below: 5) == 0 {
      store.rollBack()
      (collection, model) = (before.collection, before.model)
      try #require(records == before.records)
    }
    store.commit()
    let (found, model) = (try entries(0..<Int.max), model)
    let isEqual = found.elementsEqual(model) {
      compare($0.key, $1.key) == 0 && compare($0.value, $1.value) == 0
    }
    try #require(isEqual)
    store.reclaimGarbage(limit: 200)
    try PageInvariants.check(collection, in: store.backend, hasGarbage: store.hasGarbage)
  }
}

@Suite("The trees of collections")
struct TreeTests {
  @Test(
    "a tree equals an array through splits, merges and rollbacks, and leaves no record", .long,
    arguments: [nil, 0, 300, 1_021, 1_100] as [Int?], 1...2 as ClosedRange<UInt64>)
  func model(sharedBytes: Int?, seed: UInt64) throws {
    var tree = ModeledTree(seed: seed, sharedBytes: sharedBytes)
    let height = sharedBytes ?? 0 > 1_000 ? 3 : 2
    while tree.model.count < (tree.collection.tree.height < height ? 3_000 : 700) {
      try tree.round(isGrowing: true)
    }
    #expect(tree.collection.tree.height >= height)
    while !tree.model.isEmpty { try tree.round(isGrowing: false) }
    tree.expectNoRecords()
  }

  @Test(
    "appending and removing whole pages keeps a tree sound, and leaves no record", .long,
    arguments: [nil, 0, 1_020] as [Int?], 1...2 as ClosedRange<UInt64>)
  func bulk(sharedBytes: Int?, seed: UInt64) throws {
    var (tree, height) = (ModeledTree(seed: seed, sharedBytes: sharedBytes), 0)
    for _ in 0..<6 {
      try tree.round { try $0.append(1 + $0.random.index(below: 4_000)) }
      height = max(height, tree.collection.tree.height)
      try tree.round { try $0.prune() }
    }
    #expect(height >= 2)
    while !tree.model.isEmpty { try tree.round { try $0.prune() } }
    tree.expectNoRecords()
  }

  @Test("damaged pages give errors, and never trap", .tags(.slow), arguments: [nil, 300] as [Int?])
  func damage(sharedBytes: Int?) throws {
    var whole = ModeledTree(seed: 3, sharedBytes: sharedBytes)
    while whole.model.count < 150 { try whole.round(isGrowing: true) }
    try whole.append(200)
    whole.store.commit()
    var (random, errors) = (RandomSource(seed: 4), 0)
    for _ in 0..<200 {
      var tree = whole
      let number = UInt64(random.index(below: Int(tree.collection.tree.lastNumber)))
      let key = tree.collection.stored(page: number).array
      let stored = random.index(below: 3) == 0 ? nil : tree.store.backend.get(key)
      var page = stored ?? tree.collection.tree.page
      page[random.index(below: min(page.count, 1 << random.index(below: 9)))] = UInt8(
        random.index(below: 256))
      if random.index(below: 8) == 0 { page.removeLast(random.index(below: page.count)) }
      if stored == nil { tree.collection.tree.page = page } else { tree.store.backend.put(page, for: key) }
      if (try? tree.entries(0..<350)) == nil { errors += 1 }
      try? TreeEditor.insert(.empty, .empty, at: random.index(below: 150), in: &tree.collection, &tree.store)
      let end = random.index(below: 2) == 0 ? 140 : 340
      try? TreeEditor.remove(random.index(below: 50)..<end, from: &tree.collection, &tree.store)
      try? tree.append(10)
      tree.store.commit()
      tree.store.reclaimGarbage(limit: 1_000)
    }
    #expect(errors > 20)
  }

  @Test("a collection of a few KiB is one record, and leaves no garbage")
  func oneRecord() {
    var log = MachineLog()
    let long = String(repeating: "x", count: 900)
    log.run(["HSET h a 1 b \(long)\(long)\(long)", "SADD s a \(long)", "ZADD z 1 a 2 \(long)"])
    #expect(log.recordCount(in: .members) == 0)
    #expect(
      log.run(["h", "s", "z"].map { "OBJECT ENCODING \($0)" }) == [
        .bulk("hashtable"), .bulk("hashtable"), .bulk("skiplist"),
      ])
    #expect(log.recordCount(in: .latestCollection) == 0)
  }

  @Test("the work for a position hardly grows with the collection, and LREM changes one leaf")
  func growth() {
    var log = MachineLog()
    let units = [0..<1_000, 1_000..<12_000].map { numbers in
      log.run("ZADD z " + numbers.map { "\($0) member\($0)" }.joined(separator: " "))
      log.run("RPUSH l " + numbers.map { "element\($0)" }.joined(separator: " "))
      let middle = numbers.upperBound / 2
      return ["ZRANK z member\(middle)", "ZCOUNT z 5 \(middle)", "ZREVRANGE z 0 9", "LINDEX l \(middle)"].map
      {
        log.run($0)
        return log.machine.keyspace.meter.units
      }
    }
    #expect(zip(units[0], units[1]).allSatisfy { $1 < 3 * $0 / 2 })
    #expect(log.run("LREM l 1 element6000") == .integer(1))
    #expect(log.machine.keyspace.tally.members == 1)
  }
}
