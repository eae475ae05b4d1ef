import RaftCore

/// Finds the newest record of each key among ``IdempotencyRecords``, with six to nine bytes for a key.
///
/// It is a hash table in many shards, so that no command has to grow or copy all of it. The slot of a removed record stays until
/// its shard is rebuilt.
struct IdempotencyKeyIndex: Sendable {
  private struct Shard: Sendable {
    /// The low 31 bits of a record's number and ``usedFlag``; 0 for a free slot.
    var slots: [UInt32] = []
    var usedCount = 0
  }

  private static var shardCount: Int { 1_024 }
  private static var usedFlag: UInt32 { 1 << 31 }

  private var shards: [Shard] = []
  /// It keeps clients from choosing keys that collide, and affects no result.
  private let seed: UInt64

  init(seed: UInt64) { self.seed = seed }

  /// The memory that the index takes.
  var allocatedBytes: Int { shards.reduce(shards.allocatedBytes) { $0 + $1.slots.allocatedBytes } }

  /// Returns the position of a key's newest record; nil if there is none.
  func position(of key: IdempotentCommandPrefix.Fingerprint, in records: IdempotencyRecords) -> Int? {
    guard !shards.isEmpty, case let slots = shards[shard(of: key)].slots, !slots.isEmpty else { return nil }
    return Self.position(in: slots[place(of: key, among: slots, records)], records)
  }

  /// Adds the last of the records.
  mutating func addNewest(of records: IdempotencyRecords) {
    if shards.isEmpty { shards = Array(repeating: Shard(), count: Self.shardCount) }
    let key = records.key(at: records.count - 1)
    let number = shard(of: key)
    if 3 * (shards[number].usedCount + 1) > 2 * shards[number].slots.count {
      shards[number] = rebuilt(shards[number], records)
    }
    let place = place(of: key, among: shards[number].slots, records)
    if shards[number].slots[place] == 0 { shards[number].usedCount += 1 }
    shards[number].slots[place] =
      UInt32(truncatingIfNeeded: records.firstNumber + UInt64(records.count - 1)) | Self.usedFlag
  }

  private func shard(of key: IdempotentCommandPrefix.Fingerprint) -> Int {
    Int(key.mixed(with: seed) % UInt64(Self.shardCount))
  }

  /// Returns the place of a key's slot, or else of the free one that it would get.
  private func place(
    of key: IdempotentCommandPrefix.Fingerprint, among slots: [UInt32], _ records: IdempotencyRecords
  ) -> Int {
    var place = Int(key.mixed(with: seed).multipliedFullWidth(by: UInt64(slots.count)).high)
    while slots[place] != 0 {
      if let position = Self.position(in: slots[place], records), records.key(at: position) == key { break }
      place = place + 1 == slots.count ? 0 : place + 1
    }
    return place
  }

  /// Returns the position of a slot's record; nil if it is free, or the record was removed.
  private static func position(in slot: UInt32, _ records: IdempotencyRecords) -> Int? {
    let position = Int((slot &- UInt32(truncatingIfNeeded: records.firstNumber)) & ~usedFlag)
    return slot != 0 && position < records.count ? position : nil
  }

  private func rebuilt(_ old: Shard, _ records: IdempotencyRecords) -> Shard {
    let live = old.slots.filter { Self.position(in: $0, records) != nil }
    var slots = [UInt32](repeating: 0, count: live.count * 9 / 4 + 4)
    for slot in live {
      guard let position = Self.position(in: slot, records) else { continue }
      let place = place(of: records.key(at: position), among: slots, records)
      slots[place] = slot
    }
    return Shard(slots: slots, usedCount: live.count)
  }
}
