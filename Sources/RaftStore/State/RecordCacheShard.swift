import RaftCore

/// A part of a ``RecordCache``. It is small enough for any operation on all of its records to be brief.
struct RecordCacheShard: Sendable {
  private struct Record {
    var key = KeyValueArena.Location()
    var value = KeyValueArena.Location()
    var hash: UInt32 = 0
    /// The number of ``removals`` that are older than the value.
    var age: UInt8 = 0
    var isUsed = false
    /// Whether the device has the key.
    var hasValue = false
    /// Whether it was read since the ``hand`` last passed it.
    var wasRead = false
  }

  /// The average memory of a record and its slots in the index, without its bytes.
  private static var recordBytes: Int { 64 }

  private let bytesMax: Int
  private var records: [Record] = []
  /// The places of dropped records, which still name the memory that they had.
  private var unused: [Int32] = []
  private var arena = KeyValueArena()
  private var index = KeyPositionHashTable()
  /// The position of the last candidate for eviction. A new record takes the place of an evicted one, so it stays for a
  /// whole round.
  private var hand = 0
  /// The ranges that the device has removed since the last ``sweep()``, oldest first.
  private var removals: [KeyRanges] = []

  init(bytesMax: Int) { self.bytesMax = bytesMax }

  var liveBytes: Int { arena.bytes + index.count * Self.recordBytes }
  /// The last fifth is for waste.
  private var liveBytesMax: Int { bytesMax / 5 * 4 }
  var wastedBytes: Int { arena.wasted + unused.count * Self.recordBytes }

  private func place(of key: BorrowedStateKey) -> Int? {
    index.place(key.hash) { arena.withMemory(at: records[$0].key) { key.compare(with: $0) == 0 } }
  }

  /// Lends the value of a key to `body`. Returns false if the device lacks the key, and nil if that isn't known.
  mutating func lendValue(of key: BorrowedStateKey, to body: (UnsafeRawBufferPointer) -> Void) -> Bool? {
    guard let place = place(of: key) else { return nil }
    if !removals.isEmpty, dropIfRemoved(place) { return nil }
    records[place].wasRead = true
    let record = records[place]
    if record.hasValue { arena.withMemory(at: record.value, body) }
    return record.hasValue
  }

  /// Starts one of the three accesses to memory that the lookup of a hash needs. Returns false once it knows that no
  /// record has the hash.
  mutating func warm(_ hash: UInt32, step: Int) -> Bool {
    if step == 0 {
      index.prefetch(hash)
      return true
    }
    guard let place = index.likelyPlace(hash) else { return false }
    if step == 1 { records.prefetch(at: place) } else { arena.prefetch(at: records[place].key) }
    return true
  }

  /// Adds a record, unless it is known or too long. A nil value says that the device lacks the key.
  mutating func add(_ value: BorrowedKeyOrValue?, for key: BorrowedStateKey) {
    let bytes = key.storedCount + (value?.count ?? 0) + Self.recordBytes
    guard bytes <= bytesMax / 4 else { return }
    if let place = place(of: key), !dropIfRemoved(place) { return }
    while liveBytes + bytes > liveBytesMax {
      hand = hand + 1 < records.count ? hand + 1 : 0
      if records[hand].isUsed, !exchange(&records[hand].wasRead, with: false) { drop(hand) }
    }
    var record = Record(hash: key.hash, age: UInt8(removals.count), isUsed: true, hasValue: value != nil)
    // Counter-example to always taking new memory: a full cache repacks four records for each one that it adds.
    if let value, let former = unused.last.map({ records[Int($0)] }), former.hasValue,
      former.key.hasRoom(for: key.storedCount), former.value.hasRoom(for: value.count)
    {
      record.key = arena.reuse(former.key, count: key.storedCount) { key.copy(to: $0) }
      record.value = arena.reuse(former.value, count: value.count) { value.copy(to: $0) }
    } else {
      record.key = arena.add(key)
      if let value { record.value = arena.add(value) }
    }
    insert(record)
    repackIfWasteful()
  }

  private mutating func insert(_ record: Record) {
    let place = unused.popLast().map { Int($0) } ?? records.count
    if place == records.count { records.append(record) } else { records[place] = record }
    index.insert(place, record.hash)
  }

  /// Replaces the value of a known key if the new one fits into its place. Otherwise, it forgets the key.
  mutating func change(_ key: BorrowedStateKey, to value: BorrowedKeyOrValue?) {
    guard let place = place(of: key) else { return }
    let record = records[place]
    if let value, record.hasValue, value.count <= arena.withBytes(at: record.value, { $0.count }) {
      records[place].value = arena.replace(at: record.value, with: value)
      records[place].age = UInt8(removals.count)
    } else {
      drop(place)
    }
    repackIfWasteful()
  }

  /// Hides the records in some ranges. Each call slows down lookups until the next ``sweep()``.
  mutating func remove(_ ranges: KeyRanges) { if index.count > 0 { removals.append(ranges) } }

  /// Frees the hidden records.
  mutating func sweep() {
    guard !removals.isEmpty else { return }
    for place in records.indices where records[place].isUsed {
      if place + 8 < records.count, records[place + 8].isUsed { arena.prefetch(at: records[place + 8].key) }
      if !dropIfRemoved(place) { records[place].age = 0 }
    }
    removals = []
    repackIfWasteful()
  }

  /// Returns whether a range has removed a record, and then frees it.
  @inline(never)
  private mutating func dropIfRemoved(_ place: Int) -> Bool {
    let later = removals[Int(records[place].age)...]
    let isRemoved = arena.withMemory(at: records[place].key) { key in
      later.contains { $0.containsKey { $0.withUnsafeBytes { compare(memory: key, $0) < 0 } } }
    }
    if isRemoved { drop(place) } else { records[place].age = UInt8(removals.count) }
    return isRemoved
  }

  private mutating func drop(_ place: Int) {
    records[place].isUsed = false
    let record = records[place]
    index.remove(place, record.hash)
    arena.remove(at: record.key)
    if record.hasValue { arena.remove(at: record.value) }
    unused.append(Int32(place))
  }

  private mutating func repackIfWasteful() {
    // A shard that has room can wait longer, and then copies less for each byte that it frees.
    let spare = min(liveBytes, liveBytesMax - liveBytes)
    guard wastedBytes > max(liveBytes / 4, spare, 16 << 10) else { return }
    let former = exchange(&self, with: RecordCacheShard(bytesMax: bytesMax))
    removals = former.removals
    records.reserveCapacity(former.index.count / 8 * 9)
    for step in former.records.indices {
      var record = former.records[(former.hand + 1 + step) % former.records.count]
      guard record.isUsed else { continue }
      record.key = former.arena.withBytes(at: record.key) { arena.add($0) }
      if record.hasValue { record.value = former.arena.withBytes(at: record.value) { arena.add($0) } }
      insert(record)
    }
  }
}
