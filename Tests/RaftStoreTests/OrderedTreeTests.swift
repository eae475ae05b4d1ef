import RaftCore
import Testing

@testable import RaftStore

extension OrderedTree {
  fileprivate subscript(key: Bytes) -> Bytes? {
    get { key.withUnsafeBytes { withValue(of: $0) { $0.bytes } } }
    set {
      key.withUnsafeBytes {
        if let newValue { put(BorrowedKeyOrValue(newValue), for: $0) } else { remove($0) }
      }
    }
  }

  fileprivate func pairs(from lower: Bytes = [], to upper: Bytes? = nil) -> SortedPairs {
    SortedPairs { visit in scan(from: lower, to: upper) { visit($0, $1.bytes) } }
  }

  /// The pages, level by level.
  fileprivate var levels: [[InMemoryTreePageView]] {
    Array(
      sequence(first: [root.content]) { level in
        level[0].isLeaf ? nil : level.flatMap { page in (0...page.count).map(page.child) }
      })
  }
}

@Suite("The ordered copy-on-write tree")
struct OrderedTreeTests {
  @Test("it tells apart keys that differ only in length, or only after a long prefix")
  func similarKeys() {
    var random = RandomSource(seed: 1)
    let all = (0..<80).flatMap { length in
      ([[], [1], [1, 0], [255]] as [Bytes]).map { Bytes(repeating: 0, count: length) + $0 }
    }
    var tree = OrderedTree()
    for key in all.shuffled(using: &random) { tree[key] = key }
    #expect(tree.pairs().keys == all.sorted { $0.lexicographicallyPrecedes($1) })
    for key in all.shuffled(using: &random) {
      #expect(tree[key] == key)
      tree[key] = nil
      #expect(tree[key] == nil)
    }
  }

  @Test("it matches a sorted array over thousands of random changes, and so do its copies", arguments: 1...15)
  func agreesWithModel(seed: UInt64) throws {
    var (source, tree, model) = (PairSource(seed: seed), OrderedTree(), SortedPairs())
    var copies: [(tree: OrderedTree, model: SortedPairs)] = []
    for step in 0..<2_400 {
      let isKnown = !model.keys.isEmpty && source.draw(2_400) < step
      let key = isKnown ? model.keys[source.draw(model.keys.count)] : source.key()
      try #require(areSame(tree[key], model[key]))
      // The tree first grows and then shrinks, so that all kinds of splits and merges happen.
      let value = source.draw(3_000) > step ? source.value() : nil
      (tree[key], model[key]) = (value, value)
      guard source.draw(200) == 0 else { continue }
      copies.append((tree, model))
      let (lower, upper) = (source.key(), source.key())
      try #require(tree.pairs(from: lower, to: upper) == model.pairs(from: lower, to: upper))
      guard source.draw(2) == 0 else { continue }
      tree.remove(from: lower, to: upper)
      model.remove(from: lower, to: upper)
    }
    for (tree, model) in copies + [(tree, model)] {
      #expect(tree.pairs() == model && tree.count == model.keys.count)
      #expect(tree.levels.joined().allSatisfy { !$0.isOverfull && $0.room <= $0.size / 4 + 2_600 })
    }
    for key in model.keys { tree[key] = nil }
    #expect(tree.count == 0 && tree.bytes == 0 && tree.levels.count == 1)
  }

  @Test("removed ranges leave no empty leaves in a deep tree", arguments: 1...4)
  func removedRanges(seed: UInt64) {
    var (source, tree, model) = (PairSource(seed: seed), OrderedTree(), SortedPairs())
    // Neighbors agree in their first 900 bytes, so the keys of branches are long and few.
    func key(_ number: Int) -> Bytes {
      Bytes(repeating: 7, count: 900) + [UInt8(number >> 8), UInt8(number & 255)]
    }
    for number in 0..<1_500 { (tree[key(number)], model[key(number)]) = ([1], [1]) }
    #expect(tree.levels.count >= 4)
    let bytesPerPair = tree.bytes / 1_500
    for _ in 0..<12 {
      let start = source.draw(1_500)
      let (lower, upper) = (key(start), key(start + source.draw(400)))
      tree.remove(from: lower, to: upper)
      model.remove(from: lower, to: upper)
      #expect(tree.pairs() == model && tree.bytes == bytesPerPair * model.keys.count)
      #expect(tree.levels.dropFirst().joined().allSatisfy { $0.count > 0 })
    }
  }

  @Test("a path holds eight positions, and leaves those of deeper pages to a search")
  func longPath() {
    let positions = [0, 128, 1, 0, 0, 127, 5, 128, 3, 4]
    var path = OrderedTreeSearchHint()
    for (depth, position) in positions.enumerated() { path.append(position, at: depth) }
    for (depth, position) in positions.enumerated() {
      #expect(path.first == (depth < 8 ? position : nil))
      path = path.rest
    }
  }

  @Test("a change after a copy only copies one path, not the whole tree")
  func changeCopiesOnePath() {
    var tree = OrderedTree()
    for number in 0..<10_000 { tree[Array("key\(number)".utf8)] = [0] }
    let copy = tree
    tree[Array("key777".utf8)] = [1]
    let (before, after) = (copy.levels.joined().map(\.header), tree.levels.joined().map(\.header))
    #expect(Set(before).subtracting(after).count == tree.levels.count && before.count > 50)
    #expect(copy[Array("key777".utf8)] == [0] && tree[Array("key777".utf8)] == [1])
  }

  @Test("the memory that it reports is close to that of its pages", arguments: [8, 200, 900])
  func memory(valueBytes: Int) {
    var (source, tree) = (PairSource(seed: 1), OrderedTree())
    func key(_ number: Int) -> Bytes { Array("\(number)".utf8) }
    func check() {
      let taken = tree.levels.joined().reduce(0) { $0 + $1.size + $1.room + 100 }
      #expect((tree.bytes * 8 / 10...tree.bytes * 15 / 10).contains(taken))
    }
    for _ in 0..<3_000 { tree[key(source.draw(4_000))] = Bytes(repeating: 1, count: valueBytes) }
    check()
    for number in 0..<4_000 where number % 5 != 0 { tree[key(number)] = nil }
    check()
  }

  @Test("a scan stops when its visitor has seen enough")
  func scanStops() {
    var tree = OrderedTree()
    for number in UInt8.min...UInt8.max { tree[[number]] = [number] }
    var seen: [Bytes] = []
    tree.scan(from: [10], to: nil) { key, _ in
      seen.append(key)
      return seen.count < 3
    }
    #expect(seen == [[10], [11], [12]])
  }
}

@Suite("The memory backend")
struct MemoryBackendTests {
  @Test("a batch applies its changes in order, and a checkpoint keeps the old state")
  func batches() {
    var backend = MemoryBackend()
    var batch = WriteBatch()
    for key in UInt8(0)..<10 { batch.put([key], for: [key]) }
    batch.deleteRange(from: [3], to: [6])
    batch.put([99], for: [4])
    batch.delete([0])
    backend.apply(batch)
    let checkpoint = backend.checkpoint()
    backend.put([1], for: [3])
    #expect(checkpoint.get([3]) == nil)
    #expect(backend.get([3]) == [1])
    #expect(backend.get([4]) == [99])
    #expect(backend.get([0]) == nil)
    #expect(checkpoint.count == 7)
    #expect(backend.count == 8)
  }

  @Test(
    "whatever path is tried, a value is lent whole, and changed only if the caller accepts the former one",
    arguments: 12...15)
  func lending(seed: UInt64) {
    var (source, backend, model) = (PairSource(seed: seed), MemoryBackend(), SortedPairs())
    var paths = [OrderedTreeSearchHint](repeating: OrderedTreeSearchHint(), count: 3)
    for _ in 0..<1_500 {
      let isKnown = !model.keys.isEmpty && source.draw(2) == 0
      let key = isKnown ? model.keys[source.draw(model.keys.count)] : source.key()
      let (value, isAccepted, isRemoval) = (source.value(), source.draw(3) > 0, source.draw(4) == 0)
      let (read, tried) = (source.draw(3), source.draw(3))
      var seen: [Bytes?] = [nil, nil]
      key.withUnsafeBytes { key in
        for round in 0..<2 { backend.withValue(of: key, along: &paths[read]) { seen[round] = Bytes($0) } }
        let isSet = value.withUnsafeBytes {
          backend.put(isRemoval ? nil : $0, for: key, along: paths[tried]) { former in
            seen.append(former.map { Bytes($0) })
            return isAccepted
          }
        }
        #expect(isSet == isAccepted)
      }
      #expect(seen.count == 3 && seen.allSatisfy { areSame($0, model[key]) })
      if isAccepted { model[key] = isRemoval ? nil : value }
    }
    #expect(SortedPairs { backend.scan(from: [], to: nil, $0) } == model)
  }

  @Test("a long value is never copied")
  func longValues() {
    let long = Bytes(repeating: 1, count: 100_000)
    var backend = MemoryBackend()
    backend.put(long, for: [1, 1])
    for number in UInt8.min...UInt8.max { backend.put(Bytes(repeating: 2, count: 100), for: [number]) }
    let found = [
      backend.get([1, 1]), SortedPairs { backend.scan(from: [1, 1], to: [2], $0) }.values.first,
      backend.exchange([], for: [1, 1], returning: 0..<Int.max)?.bytes,
    ]
    for value in found {
      #expect(value?.withUnsafeBytes(\.baseAddress) == long.withUnsafeBytes(\.baseAddress))
    }
  }

  @Test("its memory size follows every change, and matches its contents", arguments: 1...4)
  func memory(seed: UInt64) {
    var random = RandomSource(seed: seed)
    var backend = MemoryBackend()
    var copy = (backend, bytes: 0)
    for step in 0..<3_000 {
      let key = Bytes(repeating: 7, count: Int.random(in: 0...60, using: &random))
      switch Int.random(in: 0..<10, using: &random) {
      case 0..<6: backend.put(Bytes(repeating: 1, count: Int.random(in: 0...500, using: &random)), for: key)
      case 6..<9: backend.delete(key)
      default:
        var batch = WriteBatch()
        batch.put([1, 2, 3], for: key)
        batch.deleteRange(from: key, to: key + [7, 7, 7])
        backend.apply(batch)
      }
      #expect(copy.0.bytes == copy.bytes)
      guard step % 100 == 0 else { continue }
      copy = (backend, backend.bytes)
      var again = MemoryBackend()
      backend.scan(from: [], to: nil) { key, value in
        again.put(value, for: key)
        return true
      }
      #expect(again.bytes == backend.bytes)
      #expect(backend.bytes >= 32 * backend.count)
    }
    for length in 0...60 { backend.delete(Bytes(repeating: 7, count: length)) }
    #expect(backend.bytes == 0)
  }
}
