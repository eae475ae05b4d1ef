import RaftCore
import Testing

@testable import RaftStore

@Suite("The ordered copy-on-write tree")
struct OrderedTreeTests {
  /// A sorted array with the same operations, which is obviously correct.
  private struct Model {
    var pairs: [(key: Bytes, value: Bytes)] = []

    mutating func insert(_ value: Bytes, for key: Bytes) {
      remove(key)
      let place = pairs.firstIndex { key.lexicographicallyPrecedes($0.key) } ?? pairs.count
      pairs.insert((key, value), at: place)
    }

    mutating func remove(_ key: Bytes) { pairs.removeAll { $0.key == key } }

    func scan(_ lower: Bytes, _ upper: Bytes?) -> [Bytes] {
      pairs.map(\.key).filter { key in
        !key.lexicographicallyPrecedes(lower) && upper.map { key.lexicographicallyPrecedes($0) } ?? true
      }
    }
  }

  private func keys(of tree: OrderedTree<Bytes>, from lower: Bytes = [], to upper: Bytes? = nil) -> [Bytes] {
    var keys: [Bytes] = []
    tree.scan(from: lower, to: upper) { key, _ in
      keys.append(key)
      return true
    }
    return keys
  }

  private func randomKey(_ random: inout RandomSource) -> Bytes {
    (0..<Int.random(in: 0...3, using: &random)).map { _ in UInt8.random(in: 0...12, using: &random) &* 21 }
  }

  @Test("it tells apart keys that differ only in length, or only after a long prefix")
  func similarKeys() {
    var random = RandomSource(seed: 1)
    let all = (0..<80).flatMap { length in
      ([[], [1], [1, 0], [255]] as [Bytes]).map { Bytes(repeating: 0, count: length) + $0 }
    }
    var tree = OrderedTree<Bytes>()
    for key in all.shuffled(using: &random) { #expect(tree.insert(key, for: key) == nil) }
    #expect(keys(of: tree) == all.sorted { $0.lexicographicallyPrecedes($1) })
    for key in all.shuffled(using: &random) {
      #expect(tree.remove(key) == key)
      #expect(tree[key] == nil)
    }
  }

  @Test("it matches a sorted array over thousands of random changes", arguments: 1...6)
  func agreesWithModel(seed: UInt64) {
    var random = RandomSource(seed: seed)
    var tree = OrderedTree<Bytes>()
    var model = Model()
    for step in 0..<4_000 {
      let key = randomKey(&random)
      // The tree first grows and then shrinks, so that all kinds of splits and merges happen.
      if Int.random(in: 0..<4_000, using: &random) > step {
        let value: Bytes = [UInt8.random(in: 0...255, using: &random)]
        tree.insert(value, for: key)
        model.insert(value, for: key)
      } else {
        let former = model.pairs.first { $0.key == key }?.value
        #expect(tree.remove(key) == former)
        model.remove(key)
      }
      #expect(tree.count == model.pairs.count)
      if step % 97 == 0 {
        let (lower, upper) = (randomKey(&random), randomKey(&random))
        #expect(keys(of: tree, from: lower, to: upper) == model.scan(lower, upper))
        #expect(keys(of: tree) == model.pairs.map(\.key))
      }
    }
    for (key, value) in model.pairs { #expect(tree[key] == value) }
  }

  @Test("a range is removed as from a sorted array, and the tree still works", arguments: 1...6)
  func removedRanges(seed: UInt64) {
    var random = RandomSource(seed: seed)
    var tree = OrderedTree<Bytes>()
    var expected: Set<Bytes> = []
    for _ in 0..<8 {
      for _ in 0..<Int.random(in: 0...3_000, using: &random) {
        let key = Bytes("\(Int.random(in: 0..<20_000, using: &random))".utf8)
        if Int.random(in: 0..<4, using: &random) == 0 {
          #expect((tree.remove(key) != nil) == (expected.remove(key) != nil))
        } else {
          tree.insert([1], for: key)
          expected.insert(key)
        }
      }
      let copy = (tree: tree, keys: keys(of: tree))
      let bounds = (0..<2).map { _ in Bytes("\(Int.random(in: 0..<20_000, using: &random))".utf8) }
        .sorted { $0.lexicographicallyPrecedes($1) }
      let lower = Bool.random(using: &random) ? bounds[0] : []
      tree.remove(from: lower, to: bounds[1])
      expected = expected.filter {
        $0.lexicographicallyPrecedes(lower) || !$0.lexicographicallyPrecedes(bounds[1])
      }
      #expect(keys(of: tree) == expected.sorted { $0.lexicographicallyPrecedes($1) })
      #expect(keys(of: copy.tree) == copy.keys)
    }
    // The remaining keys can be removed one by one.
    for key in expected { #expect(tree.remove(key) != nil) }
    #expect(tree.count == 0)
  }

  @Test("a copy keeps its contents, whatever happens to the original")
  func copiesAreIsolated() {
    var tree = OrderedTree<Bytes>()
    for number in 0..<2_000 { tree.insert([1], for: Array("\(number)".utf8)) }
    let copy = tree
    let before = keys(of: copy)
    for number in stride(from: 0, to: 2_000, by: 2) { tree.remove(Array("\(number)".utf8)) }
    for number in 5_000..<6_000 { tree.insert([2], for: Array("\(number)".utf8)) }
    #expect(keys(of: copy) == before)
    #expect(copy.count == 2_000)
    #expect(tree.count == 2_000)
  }

  @Test("a change after a copy only copies one path, not the whole tree")
  func changeCopiesOnePath() {
    var tree = OrderedTree<Bytes>()
    for number in 0..<50_000 { tree.insert([], for: Array("key\(number)".utf8)) }
    let copy = tree
    tree.insert([1], for: Array("key777".utf8))
    let shared = Set(nodes(below: copy.root)).intersection(nodes(below: tree.root)).count
    #expect(nodes(below: copy.root).count - shared <= 5)
  }

  private func nodes(below node: OrderedTree<Bytes>.Node) -> [ObjectIdentifier] {
    [ObjectIdentifier(node)] + node.children.flatMap { nodes(below: $0) }
  }

  @Test("a scan stops when its visitor has seen enough")
  func scanStops() {
    var tree = OrderedTree<Bytes>()
    for number in UInt8.min...UInt8.max { tree.insert([number], for: [number]) }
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
