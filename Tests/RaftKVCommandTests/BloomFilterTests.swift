import RaftCore
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Bloom filters")
struct BloomFilterTests {
  private let bench = CommandBench()

  @Test("A full filter grows by a part, larger by its expansion factor")
  func grow() {
    #expect(bench.run("BF.RESERVE f 0.01 10 EXPANSION 3") == .ok)
    for number in 0..<25 { _ = bench.run("BF.ADD f \(number)") }
    guard case .map(let facts) = bench.run("BF.INFO f") else {
      Issue.record("facts are pairs")
      return
    }
    #expect(
      facts.map(\.key) == [
        .status("Capacity"), .status("Size"), .status("Number of filters"),
        .status("Number of items inserted"),
        .status("Expansion rate"),
      ])
    #expect(facts[0].value == .integer(40))
    #expect(facts[2].value == .integer(2))
    #expect(facts[3].value == .integer(25))
    #expect(facts[4].value == .integer(3))
    for number in 0..<25 { #expect(bench.run("BF.EXISTS f \(number)") == .integer(1)) }
  }

  @Test(
    "A filter's error rate is about as requested, even after it has grown", arguments: [0.1, 0.01, 0.001])
  func errorRate(rate: Double) throws {
    for (capacity, expansion) in [(5000, nil), (100, 2)] as [(UInt64, UInt64?)] {
      var filter = try #require(BloomFilter(errorRate: rate, capacity: capacity, expansion: expansion))
      for number in 0..<5000 { _ = filter.insert(Bytes("in\(number)".utf8)) }
      let missed = (0..<5000).filter { !filter.contains(Bytes("in\($0)".utf8)) }
      let wrong = (0..<20_000).filter { filter.contains(Bytes("out\($0)".utf8)) }
      #expect(missed.isEmpty)
      #expect(Double(wrong.count) < 20_000 * rate * 1.3 + 5)
    }
  }

  @Test(
    "A filter that grows by the smallest parts reaches its limit, says so, and still finds everything", .long)
  func manyParts() throws {
    #expect(bench.run("BF.RESERVE f 0.01 1 EXPANSION 1") == .ok)
    let words = (0..<2_000).map { Bytes("\($0)".utf8) }
    guard case .array(let replies) = bench.run([Bytes("BF.MADD".utf8), Bytes("f".utf8)] + words) else {
      Issue.record("each element has an answer")
      return
    }
    #expect(replies.count > BloomFilter.partsMax)
    #expect(replies.last == .error("ERR problem inserting into filter"))
    #expect(bench.run("BF.INFO f FILTERS") == .array([.integer(Int64(BloomFilter.partsMax))]))
    let added = words.prefix(replies.count - 1)
    #expect(
      bench.run([Bytes("BF.MEXISTS".utf8), Bytes("f".utf8)] + added)
        == .array(added.map { _ in .integer(1) }))
  }

  @Test("A filter close to the size limit does not grow", arguments: [0, 20, 39, 41])
  func nearlyTooLarge(room: Int) throws {
    var bytes = try #require(BloomFilter(errorRate: 0.9, capacity: 1, expansion: 1)).bytes
    let length = BloomFilter.longest - 16 - 40 - room
    // One full part of `length` bytes.
    bytes.replaceSubrange(24..<32, with: bytes[16..<24])
    bytes.replaceSubrange(32..<40, with: (0..<8).map { UInt8(truncatingIfNeeded: (length * 8) >> (8 * $0)) })
    bytes = Bytes(bytes[..<56]) + Bytes(repeating: 0, count: length)
    // This isn't in a macro, which would print the filter.
    guard var filter = BloomFilter(bytes) else {
      Issue.record("it is a filter")
      return
    }
    let insertion = filter.insert([1])
    #expect(insertion == (room < 40 ? .tooLarge : .inserted))
  }

  @Test("A damaged filter can neither be read nor overwritten, but it can be deleted")
  func damaged() throws {
    let filter = try #require(BloomFilter(errorRate: 0.01, capacity: 10, expansion: 2)).bytes
    // The numbers of hashes, parts and bits, and the error rate, each at its maximum.
    for offset in [40, 8, 32, 48] {
      var bytes = filter
      bytes.replaceSubrange(offset..<(offset + 8), with: repeatElement(0xFF, count: 8))
      try bench.keyspace.set(
        StoredValue(kind: .bloomFilter, payload: bytes), namespace: bench.namespace, key: Bytes("f".utf8))
      bench.keyspace.commit()
      for line in ["BF.EXISTS f a", "BF.ADD f a", "BF.INFO f", "BF.RESERVE f 0.01 10"] {
        #expect(
          bench.run(line) == .error("ERR the filter is damaged: delete the key, and add the elements again"))
      }
      #expect(bench.run("DEL f") == .integer(1))
    }
  }

  @Test("Sizes are computed from correct logarithms")
  func sizes() {
    for (number, logarithm) in [
      (0.5, -0.6931471805599453), (0.01, -4.605170185988091), (0.75, -0.2876820724517809),
    ] {
      #expect(abs(BloomFilterSizeCalculator.logarithm(number) - logarithm) < 1e-15 * 8)
    }
    #expect(BloomFilterSizeCalculator.hashCount(errorRate: 0.01) == 7)
    #expect(BloomFilterSizeCalculator.hashCount(errorRate: 0.001) == 10)
    #expect(BloomFilterSizeCalculator.hashCount(errorRate: 0.99) == 1)
    #expect(BloomFilterSizeCalculator.bitCount(errorRate: 0.01, capacity: 1000) == 9609)
    #expect(BloomFilterSizeCalculator.bitCount(errorRate: 0.99, capacity: 1) == 2)
    #expect(BloomFilterSizeCalculator.bitCount(errorRate: 0.01, capacity: .max) == nil)
  }

  @Test("Bytes that are not a filter are not read as one")
  func malformed() throws {
    let filter = try #require(BloomFilter(errorRate: 0.01, capacity: 10, expansion: 2))
    #expect(BloomFilter(filter.bytes) == filter)
    for count in 0..<filter.bytes.count { #expect(BloomFilter(Bytes(filter.bytes.prefix(count))) == nil) }
    #expect(BloomFilter(filter.bytes + [0]) == nil)
  }
}
