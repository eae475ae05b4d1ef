import RaftCore
import RaftSystem

/// The positions of a table's keys, by their hashes. It only speeds up searches, so no result or charge depends on it.
struct LuaKeyIndex {
  /// Each used slot has 32 bits of a hash, and a position plus 1. At least half of them are 0, and their number is a power of 2.
  private var slots: [UInt64] = []
  private var count = 0

  var isEmpty: Bool { count == 0 }

  /// Returns the first position with this hash that `holdsKey` accepts.
  @inline(__always) func place(of hash: UInt32, where holdsKey: (Int) -> Bool) -> Int? {
    let mask = slots.count &- 1
    var next = Int(hash) & mask
    while case let slot = slots[next], slot != 0 {
      let place = Int(truncatingIfNeeded: slot & 0xFFFF_FFFF) &- 1
      if slot >> 32 == hash, holdsKey(place) { return place }
      next = (next &+ 1) & mask
    }
    return nil
  }

  /// Adds the position of a new key.
  mutating func add(_ place: Int, for hash: UInt32) {
    count += 1
    if 2 * count > slots.count {
      for slot in exchange(&slots, with: [UInt64](repeating: 0, count: max(4 * slots.count, 64)))
      where slot != 0 {
        put(slot)
      }
    }
    put(UInt64(hash) << 32 | UInt64(place + 1))
  }

  @inline(__always) private mutating func put(_ slot: UInt64) {
    let mask = slots.count &- 1
    var next = Int(truncatingIfNeeded: slot >> 32) & mask
    while slots[next] != 0 { next = (next &+ 1) & mask }
    slots[next] = slot
  }

  // MARK: - Hashes

  /// Returns a hash that is equal for values that are the same.
  @inline(__always) static func hash(of key: BorrowedLuaValue) -> UInt32 {
    let word: UInt64
    switch key {
    case .string(let text): return LookupHash.of(text.memory)
    // Adding 0 turns -0 into 0.
    case .number(let number): word = (number + 0).bitPattern
    case .table(let table): word = UInt64(UInt(bitPattern: table.toOpaque()))
    case .function(let function): word = UInt64(UInt(bitPattern: function.toOpaque()))
    case .boolean, .nil, .null: word = 0
    }
    return withUnsafeBytes(of: word, LookupHash.of)
  }
}
