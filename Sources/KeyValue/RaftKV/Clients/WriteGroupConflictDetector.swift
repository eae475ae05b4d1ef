/// Finds out whether two clients name the same key in one group of writes.
///
/// All writes of a group have the same version. Counter-example to allowing that for one key: two clients set it, a watcher
/// sees the first value, and its write on the condition of that version replaces the second value unseen.
///
/// It knows keys by their hashes, so it may report a conflict where there is none. That only starts a new group.
struct WriteGroupConflictDetector {
  private struct Slot {
    var client: UInt64 = 0
    var hash: UInt64 = 0
  }

  private static var slotBits: Int { 11 }
  private static var probesMax: Int { 16 }

  private var slots = [Slot](repeating: Slot(), count: 1 << slotBits)
  /// The numbers of the current client and of the group's first one. Slots of earlier clients are free.
  private var (client, first): (UInt64, UInt64) = (0, 0)
  /// Whether the current client has named a key of an earlier one in its group.
  private(set) var hasConflict = false

  mutating func beginClient(isFirst: Bool) {
    (client, hasConflict) = (client + 1, false)
    if isFirst { first = client }
  }

  mutating func claim(_ key: UnsafeRawBufferPointer) {
    let hash = Self.hash(key)
    for probe in 0..<Self.probesMax {
      let place = (Int(hash >> UInt64(64 - Self.slotBits)) + probe) & (slots.count - 1)
      if slots[place].client < first {
        slots[place] = Slot(client: client, hash: hash)
        return
      }
      guard slots[place].hash == hash else { continue }
      if slots[place].client != client { hasConflict = true }
      return
    }
    // The first client needs no place. Slots are never freed within a group, so the same key will find none again.
    if client != first { hasConflict = true }
  }

  private static func hash(_ key: UnsafeRawBufferPointer) -> UInt64 {
    var (hash, place) = (UInt64(key.count), 0)
    let step = key.count < 8 ? 1 : 8
    while place < key.count {
      // The last eight bytes may overlap with those before them.
      let part =
        step == 1
        ? UInt64(key[place]) : key.loadUnaligned(fromByteOffset: min(place, key.count - 8), as: UInt64.self)
      let product = (hash ^ part).multipliedFullWidth(by: 0x9E37_79B9_7F4A_7C15)
      (hash, place) = (product.high ^ product.low, place + step)
    }
    return hash &* 0x9E37_79B9_7F4A_7C15
  }
}
