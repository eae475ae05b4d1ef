import RaftCore
import RaftSystem

/// A hash table that finds the position of a key in its owner's array.
///
/// Unlike a `Dictionary`, it holds no keys and hashes each key only once. A lookup needs no allocation, and
/// growing reads nothing but the table.
struct KeyPositionHashTable: Sendable {
  private struct Slot {
    var hash: UInt32 = 0
    /// The position of the key; negative if the slot is free.
    var place: Int32 = -1
  }

  /// A key is in the first free slot from its hash on. At least half of the slots are free.
  private var slots = [Slot](repeating: Slot(), count: 16)
  private(set) var count = 0

  static func hash(_ key: UnsafeRawBufferPointer) -> UInt32 { LookupHash.of(key) }

  /// Returns the position with this hash for which `isKey` is true.
  @inline(__always)
  func place(_ hash: UInt32, where isKey: (Int) -> Bool) -> Int? {
    let place = slots[slot(hash, where: isKey)].place
    return place < 0 ? nil : Int(place)
  }

  /// Returns a position with this hash, without looking at any key.
  func likelyPlace(_ hash: UInt32) -> Int? { place(hash) { _ in true } }

  /// Starts to fetch the slot at which the search for a hash begins.
  func prefetch(_ hash: UInt32) { slots.prefetch(at: Int(hash) & (slots.count - 1)) }

  /// Returns the slot of a key, or the free slot where it belongs.
  @inline(__always)
  private func slot(_ hash: UInt32, where isKey: (Int) -> Bool) -> Int {
    let mask = slots.count - 1
    var slot = Int(hash) & mask
    while slots[slot].place >= 0, slots[slot].hash != hash || !isKey(Int(slots[slot].place)) {
      slot = (slot + 1) & mask
    }
    return slot
  }

  /// Adds the position of a new key.
  mutating func insert(_ place: Int, _ hash: UInt32) {
    count += 1
    if 2 * count > slots.count {
      let former = slots
      slots = [Slot](repeating: Slot(), count: 2 * former.count)
      for used in former where used.place >= 0 { slots[slot(used.hash) { _ in false }] = used }
    }
    slots[slot(hash) { _ in false }] = Slot(hash: hash, place: Int32(place))
  }

  /// Removes a position that was added with this hash.
  mutating func remove(_ place: Int, _ hash: UInt32) {
    count -= 1
    let mask = slots.count - 1
    var gap = slot(hash) { $0 == place }
    var next = (gap + 1) & mask
    // A search ends at a free slot, so later keys whose search crosses the gap move into it.
    while slots[next].place >= 0 {
      if (next - Int(slots[next].hash)) & mask >= (next - gap) & mask {
        slots[gap] = slots[next]
        gap = next
      }
      next = (next + 1) & mask
    }
    slots[gap] = Slot()
  }
}
