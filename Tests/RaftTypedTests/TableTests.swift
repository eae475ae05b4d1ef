import Foundation
import RaftReplica
import Testing

@testable import RaftReplicaSupport

@Suite("A table as a plain value")
struct TableTests {
  private struct Owned: Codable, Hashable, Comparable {
    var owner: String
    var rank: Int8
    var id: UUID

    static func < (one: Self, other: Self) -> Bool {
      (one.owner, one.rank, one.id.uuidString) < (other.owner, other.rank, other.id.uuidString)
    }
  }

  /// Returns a composed string. Swift's `<` doesn't order the others consistently, so the model couldn't sort them.
  private static func text(_ random: inout RandomSource) -> String {
    let parts = ["", "\0", "\u{1}", "\u{2}", "a", "e", "\u{E9}", "\u{20AC}", "\u{10FFFF}", "fifteen letters"]
    return (0..<3).map { _ in parts[Int(random.next() % 10)] }.joined()
  }

  private static func uuid(_ random: inout RandomSource) -> UUID {
    let ends = (0..<2).map { _ in [0, 1, 0xFF][Int(random.next() % 3)] as UInt8 }
    return UUID(uuid: (ends[0], 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, ends[1]))
  }

  /// Grows and shrinks a table beside its model, and checks that copies stay as they were.
  private func compare<Key: Codable & Hashable & Comparable & Sendable>(
    steps: Int = 900, seed: UInt64, _ draw: (inout RandomSource) -> Key
  ) throws {
    var (table, model, random) = (Table<Key, Int>(), SortedRows<Key, Int>(), RandomSource(seed: seed))
    var copies: [(Table<Key, Int>, SortedRows<Key, Int>)] = []
    for step in 0..<steps {
      var key = draw(&random)
      let isRemoval = random.next() % 8 < (step < steps / 2 ? 1 : 7)
      if isRemoval, let known = model.pairs.randomElement(using: &random) { key = known.key }
      #expect(table[key] == model[key])
      (table[key], model[key]) = isRemoval ? (nil, nil) : (step, step)
      guard step % (steps / 10) == 0 else { continue }
      copies.append((table, model))
      let bounds = [key, draw(&random)].sorted()
      let (lower, upper) = (bounds[0], bounds[1])
      #expect(SortedRows(table[lower..<upper]) == model.filter((lower..<upper).contains))
      #expect(SortedRows(table[lower...upper]) == model.filter((lower...upper).contains))
      #expect(
        SortedRows(Array(table[lower..<upper].reversed()).reversed())
          == model.filter((lower..<upper).contains))
      #expect(table[...upper].last?.key == model.filter { $0 <= upper }.pairs.last?.key)
      #expect(SortedRows(table[lower...]) == model.filter { $0 >= lower })
      #expect(SortedRows(table[..<upper]) == model.filter { $0 < upper })
      #expect(SortedRows(table[...upper]) == model.filter { $0 <= upper })
    }
    for (table, model) in copies + [(table, model)] {
      #expect(SortedRows(table) == model && table.count == model.pairs.count)
      #expect(table.first?.key == model.pairs.first?.key && table.last?.key == model.pairs.last?.key)
      #expect(table.reversed().map(\.key) == model.pairs.reversed().map(\.key))
    }
    let largest = copies[5].0
    #expect(try JSONDecoder().decode(Table<Key, Int>.self, from: JSONEncoder().encode(largest)) == largest)
  }

  @Test("equals a sorted array, with each kind of key", arguments: 1...2 as ClosedRange<UInt64>)
  func model(seed: UInt64) throws {
    try compare(steps: 5_000, seed: seed) { Int(truncatingIfNeeded: $0.next()) >> Int($0.next() % 8 * 8) }
    try compare(seed: seed) { [0, .max, $0.next()][Int($0.next() % 3)] as UInt64 }
    try compare(seed: seed) { Int16(truncatingIfNeeded: $0.next()) }
    try compare(seed: seed) { UInt32(truncatingIfNeeded: $0.next()) }
    try compare(seed: seed, Self.text)
    try compare(seed: seed) {
      Owned(owner: Self.text(&$0), rank: Int8(truncatingIfNeeded: $0.next()) >> 6, id: Self.uuid(&$0))
    }
  }

  @Test("keeps many changes beside rows that a copy shares", arguments: [0, 10, 400])
  func besideCopy(removalsPerThousand: UInt64) {
    var (table, model, random) = (Table<Int, Int>(), [Int: Int](), RandomSource(seed: removalsPerThousand))
    for key in 0..<200 { (table[key * 50], model[key * 50]) = (0, 0) }
    var copies = [(table, model)]
    for step in 1...6_000 {
      let isRemoval = random.next() % 1_000 < removalsPerThousand
      let key = isRemoval ? table[Int(random.next() % 9_000)...].first?.key ?? 0 : Int(random.next() % 10_000)
      #expect(table[key] == model[key])
      (table[key], model[key]) = isRemoval ? (nil, nil) : (step, step)
      if [40, 300, 3_000].contains(step) { copies.append((table, model)) }
    }
    for (table, model) in copies + [(table, model)] {
      let sorted = model.sorted { $0.key < $1.key }
      #expect(table.count == model.count && table.elementsEqual(sorted) { $0 == $1 })
      #expect(table[..<5_000].last?.key == sorted.last { $0.key < 5_000 }?.key)
    }
  }

  @Test("takes ascending and descending keys, and gives them up from either end", arguments: [1, -1])
  func runs(direction: Int) {
    var table = Table<Int, Int>()
    for number in 0..<2_500 { table[direction * number] = number }
    #expect(Array(table.keys) == (0..<2_500).map { direction * $0 }.sorted())
    for number in 0..<2_500 {
      #expect(table.removeValue(forKey: direction * number) == number)
      if direction > 0 { #expect(table.first?.key == (number == 2_499 ? nil : number + 1)) }
    }
    #expect(table.isEmpty && table.first == nil)
  }

  @Test("finds the rows of an index by the first part of their keys")
  func index() {
    var (table, random) = (Table<Owned, Bool>(), RandomSource(seed: 1))
    let keys = (0..<200).map { _ in Owned(owner: Self.text(&random), rank: .max, id: Self.uuid(&random)) }
    for key in keys { table[key] = true }
    for owner in keys.prefix(30).map(\.owner) + ["absent"] {
      #expect(
        table.rows(where: \.owner, is: owner).map(\.key) == Set(keys).filter { $0.owner == owner }.sorted())
    }
  }

  @Test("takes two spellings of a string for one key, as a dictionary does")
  func spellings() {
    var table: Table<String, Int> = ["e\u{301}e\u{301}": 1, "\u{E9}\u{E9}a": 2, "f": 3]
    table["\u{E9}e\u{301}"]? += 10
    #expect(Array(table.values) == [3, 11, 2])
    #expect(table.keys.map(\.unicodeScalars.count) == [1, 2, 3])
  }

  @Test("works like a dictionary, and can be changed during an iteration")
  func dictionary() throws {
    var table: Table<String, [Int]> = ["b": [2], "a": [1]]
    table["a"]?.append(5)
    table["x"]?.append(5)
    table["c", default: []].append(3)
    #expect("\(table)" == #"["a": [1, 5], "b": [2], "c": [3]]"#)
    let plain = try JSONDecoder().decode([String: [Int]].self, from: JSONEncoder().encode(table))
    #expect(plain == ["a": [1, 5], "b": [2], "c": [3]])
    for (key, row) in table { (table[key], table[key + key]) = (nil, row) }
    #expect(Array(table.keys) == ["aa", "bb", "cc"] && Array(table.values) == [[1, 5], [2], [3]])
    table.removeAll()
    #expect(table == [:])
  }
}
