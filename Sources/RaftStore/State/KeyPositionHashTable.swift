import RaftCore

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

  /// Numbers that differ in every process, so that clients can't choose keys that collide.
  private static let secrets = (
    UInt64(truncatingIfNeeded: 1.hashValue), UInt64(truncatingIfNeeded: 2.hashValue)
  )

  /// Returns the hash of a key.
  static func hash(_ key: UnsafeRawBufferPointer) -> UInt32 {
    func fold(_ one: UInt64, _ other: UInt64) -> UInt64 {
      let product = one.multipliedFullWidth(by: other)
      return product.high ^ product.low
    }
    let (start, factor) = secrets
    var (state, offset) = (fold(start ^ UInt64(key.count), factor), 0)
    while offset + 8 < key.count {
      state = fold(state ^ key.loadUnaligned(fromByteOffset: offset, as: UInt64.self), factor)
      offset += 8
    }
    let last: UInt64 =
      key.count < 8
      ? key.reduce(0) { $0 << 8 | UInt64($1) }
      : key.loadUnaligned(fromByteOffset: key.count - 8, as: UInt64.self)
    return UInt32(truncatingIfNeeded: fold(fold(state ^ last, factor), start))
  }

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
