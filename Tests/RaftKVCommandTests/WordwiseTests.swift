import RaftCore
import RaftStore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Work on whole words gives the results of single steps")
struct WordwiseTests {
  /// Returns a dense HyperLogLog, bit by bit.
  private static func dense(_ registers: [UInt8]) -> Bytes {
    var bytes = Bytes("HYLL".utf8) + Bytes(repeating: 0, count: 12 + 12_288)
    for (index, value) in registers.enumerated() where value != 0 {
      for bit in 0..<6 where value >> bit & 1 == 1 {
        bytes[16 + (6 * index + bit) / 8] |= 1 << UInt8((6 * index + bit) % 8)
      }
    }
    return bytes
  }

  @Test("a register is too high from 52 on, at each place among the words")
  func longRuns() {
    for index in Array(0..<64) + [16_383] {
      for value: UInt8 in [51, 52] {
        let bytes = Self.dense(Array(repeating: 0, count: index) + [value])
        #expect((HyperLogLog(bytes, rules: .latest) == nil) == (value == 52), "register \(index)")
      }
    }
  }

  @Test("a merged count has the higher of each two registers")
  func merge() throws {
    var random = RandomSource(seed: 1)
    let (one, other) = (
      (0..<16_384).map { _ in UInt8(random.index(below: 52)) },
      (0..<16_384).map { _ in UInt8(random.index(below: 52)) }
    )
    var count = try #require(HyperLogLog(Self.dense(one), rules: .latest))
    let former = count
    count.merge(former)
    let isUnchanged = count == former
    count.merge(try #require(HyperLogLog(Self.dense(other), rules: .latest)))
    var expected = Self.dense(zip(one, other).map { max($0, $1) })
    expected[15] = 0x80
    let isMerged = count.bytes == expected
    #expect(isUnchanged && isMerged)
    for number in 0..<300 {
      let element = Bytes("\(number)".utf8)
      let isCovered = count.bytes.lend { bytes in element.lend { HyperLogLog.covers($0, in: bytes) } }
      let isRaised = count.insert(element)
      #expect(isCovered != isRaised)
    }
  }

  @Test("an estimate is that of the registers one by one", arguments: [2, 12, 32, 33, 51])
  func estimate(runEnd: Int) throws {
    var random = RandomSource(seed: UInt64(runEnd))
    for lowest in [0, runEnd / 2, runEnd - 1] {
      let registers = (0..<16_384).map { _ in UInt8(lowest + random.index(below: runEnd - lowest)) }
      var histogram = [Double](repeating: 0, count: 51)
      for run in registers { histogram[Int(run)] += 1 }
      var (power, weight) = (histogram[0] / 16_384, 1.0)
      var sigma = power
      for _ in 0..<64 { (power, sigma, weight) = (power * power, sigma + power * power * weight, 2 * weight) }
      let sum = histogram[1...].reversed().reduce(0) { ($0 + $1) / 2 } + 16_384 * sigma
      let expected = Int64(exactly: (0.721347520444481703680 * 0x1p28 / sum).rounded()) ?? .max
      let estimate = try #require(HyperLogLog(Self.dense(registers), rules: .latest)).estimate
      #expect(estimate == expected, "from \(lowest) on")
    }
  }

  @Test("BITOP ONE has the bits that exactly one string has, whatever their lengths")
  func onlyOnce() {
    var (log, random) = (MachineLog(), RandomSource(seed: 1))
    for _ in 0..<20 {
      let values = (0..<3).map { _ in
        (0...random.index(below: 100)).map { _ in UInt8(random.index(below: 256)) }
      }
      var counts = [Int](repeating: 0, count: 8 * values.reduce(0) { max($0, $1.count) })
      for (number, value) in values.enumerated() {
        let words = [Bytes("SET".utf8), Bytes("\(number)".utf8), value]
        log.apply(.run([KeyValueCall(namespace: MachineLog.namespace, arguments: words)]))
        for bit in 0..<8 * value.count { counts[bit] += Int(value[bit / 8] >> (bit % 8) & 1) }
      }
      var expected = Bytes(repeating: 0, count: counts.count / 8)
      for bit in counts.indices where counts[bit] == 1 { expected[bit / 8] |= 1 << (bit % 8) }
      #expect(log.run(["BITOP ONE one 0 1 2", "GET one"]).last == .bulk(expected))
    }
  }

  @Test("bits are counted and found in any range", arguments: [70, 70_000])
  func bits(length: Int) {
    var (log, random) = (MachineLog(), RandomSource(seed: UInt64(length)))
    let ones = Set((0..<6).map { _ in random.index(below: 8 * length) })
    var bytes = Bytes(repeating: 0, count: length)
    for bit in ones { bytes[bit / 8] |= 0x80 >> UInt8(bit % 8) }
    for (key, value) in [("zeros", bytes), ("ones", bytes.map { ~$0 })] {
      let words = [Bytes("SET".utf8), Bytes(key.utf8), value]
      log.apply(.run([KeyValueCall(namespace: MachineLog.namespace, arguments: words)]))
    }
    for round in 0..<12 {
      let start = round % 3 == 0 ? 0 : random.index(below: 8 * length)
      let end = start + random.index(below: 8 * length - start)
      let (inside, range) = (ones.filter { (start...end).contains($0) }, "\(start) \(end) BIT")
      let expected = [inside.count, end - start + 1 - inside.count, inside.min() ?? -1, inside.min() ?? -1]
      let lines = ["BITCOUNT zeros", "BITCOUNT ones", "BITPOS zeros 1", "BITPOS ones 0"].map {
        "\($0) \(range)"
      }
      #expect(log.run(lines) == expected.map { .integer(Int64($0)) }, "\(range)")
    }
  }

  @Test("a batch is sorted by hash, and keeps the last value of a member", arguments: [60, 3_000])
  func batch(count: Int) throws {
    var (batch, random) = (CollectionMemberBatch(), RandomSource(seed: UInt64(count)))
    var expected: [Bytes: Bytes] = [:]
    for number in 0..<count {
      // The rows of the frequent member stay together through all bytes of their hash.
      let member = Bytes((number % 9 == 0 ? "frequent" : "\(random.index(below: count))").utf8)
      batch.add(member, value: Bytes("\(number)".utf8))
      expected[StoredCollection.key(ofMember: member).array] = Bytes("\(number)".utf8)
    }
    batch.sortByHash()
    var found: [Bytes] = []
    try batch.visit(0..<batch.count) { _, key, value in found += [key.array, value.array] }
    let isSorted = found == expected.sorted { compare($0.key, $1.key) < 0 }.flatMap { [$0.key, $0.value] }
    #expect(isSorted)
  }

  @Test("a cell has the number from which it was made")
  func cells() {
    var random = RandomSource(seed: 1)
    for _ in 0..<200 {
      let number = random.next() >> 12
      #expect(GeoCell(number: number).number == number)
    }
  }
}
