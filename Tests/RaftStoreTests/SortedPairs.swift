import RaftCore
import RaftStore

/// Seeded keys and values in all shapes that a store treats differently.
struct PairSource {
  private var random: RandomSource
  /// The starts of keys: none, short, around the longest prefix of a page, and around the longest short key.
  private let stems: [Bytes]
  private let valueMax: Int

  init(seed: UInt64) {
    random = RandomSource(seed: seed)
    let lengths = [[0], [0, 3, 9], [46, 70], [0, 5, 500, 1_021], [1_021, 1_100]][Int(seed % 5)]
    stems = lengths.map { Bytes(repeating: UInt8(seed % 2) * 255, count: $0) }
    valueMax = [1_100, 4, 300][Int(seed % 3)]
  }

  mutating func draw(_ end: Int) -> Int { Int(truncatingIfNeeded: random.next() >> 1) % end }

  mutating func key() -> Bytes {
    var (key, left) = (stems[draw(stems.count)], draw(8) == 0 ? draw(3) : 3 + draw(3))
    while left > 0 {
      key.append(UInt8(draw(6) * 51))
      left -= 1
    }
    return key
  }

  mutating func value() -> Bytes {
    let count = draw(20) == 0 ? 1_023 + draw(4) : draw(2) == 0 ? valueMax / 2 : draw(valueMax)
    return count == 0 ? [] : [UInt8(draw(256))] + Bytes(repeating: UInt8(draw(256)), count: count - 1)
  }
}

/// A sorted array with the operations of a store, which is obviously correct.
struct SortedPairs: Equatable {
  private(set) var keys: [Bytes] = []
  private(set) var values: [Bytes] = []

  init() {}

  init(_ scan: ((Bytes, Bytes) -> Bool) -> Void) {
    scan {
      keys.append($0)
      values.append($1)
      return true
    }
  }

  private func position(of key: Bytes) -> Int {
    var (low, high) = (0, keys.count)
    while low < high {
      let middle = (low + high) / 2
      if compare(keys[middle], key) < 0 { low = middle + 1 } else { high = middle }
    }
    return low
  }

  subscript(key: Bytes) -> Bytes? {
    get {
      let position = position(of: key)
      return position < keys.count && compare(keys[position], key) == 0 ? values[position] : nil
    }
    set {
      remove(from: key, to: key + [0])
      guard let newValue else { return }
      let position = position(of: key)
      keys.insert(key, at: position)
      values.insert(newValue, at: position)
    }
  }

  mutating func remove(from lower: Bytes, to upper: Bytes) {
    let (first, end) = (position(of: lower), position(of: upper))
    guard first < end else { return }
    keys.removeSubrange(first..<end)
    values.removeSubrange(first..<end)
  }

  func pairs(from lower: Bytes, to upper: Bytes) -> SortedPairs {
    var part = SortedPairs()
    let range = position(of: lower)..<max(position(of: lower), position(of: upper))
    (part.keys, part.values) = (Array(keys[range]), Array(values[range]))
    return part
  }

  static func == (one: SortedPairs, other: SortedPairs) -> Bool {
    one.keys.count == other.keys.count
      && zip(one.keys + one.values, other.keys + other.values).allSatisfy { compare($0, $1) == 0 }
  }
}

/// Compares like `==`, which is slow without optimization.
func areSame(_ one: Bytes?, _ other: Bytes?) -> Bool {
  (one == nil) == (other == nil) && compare(one ?? [], other ?? []) == 0
}
