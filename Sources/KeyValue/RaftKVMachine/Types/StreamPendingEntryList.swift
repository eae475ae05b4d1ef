import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The entries that the consumers of a group have received but not acknowledged. After changes, call ``save(_:)``.
///
/// A ``StreamConsumerIndexKeys`` lists and counts them by consumer. Counter-example to filtering them all: a consumer dies with
/// 100,000 entries, and each request of the others visits those.
struct StreamPendingEntryList {
  /// The number of entries from before feature level 7 that one command adds to the index. Counter-example to adding
  /// all: a large group exceeds the limit on work with every command.
  private static var catchUpMax: Int { 1_000 }

  private let record: StoredCollection
  private let prefix: Bytes
  private let index: StreamConsumerIndexKeys
  private var progress: StreamIndexProgress
  private var savedProgress: StreamIndexProgress
  /// The unsaved changes in the counts of consumers, and the positions of all but the first, which is usually alone.
  private var changes: [(consumer: Bytes, change: Int)] = []
  private var positions: [Bytes: Int] = [:]

  init(of group: StreamConsumerGroup, in stream: StoredStream) {
    (record, prefix, index) = (stream.record, group.prefix, StreamConsumerIndexKeys(of: group))
    (progress, savedProgress) = (group.progress, group.progress)
  }

  private var isIndexed: Bool { progress.indexed == .last }
  /// Whether the index of times is complete.
  var isTimed: Bool { progress.timed == .last }

  private func key(of id: StreamID) -> InlineBytes {
    record.stored(.pending, upTo: prefix.count + 17) {
      $0.append(prefix)
      id.appendPlace(to: &$0)
    }
  }

  // MARK: - Reading

  func entry(_ id: StreamID, _ store: inout Keyspace) throws(CommandError) -> StreamPendingEntry? {
    try store.member(key(of: id)).map { StreamPendingEntry(id, $0) }
  }

  /// Returns up to `limit` entries of a consumer, or of all, in the order of their IDs.
  func entries(
    of consumer: Bytes? = nil, at places: SortedIndexKeyRange = SortedIndexKeyRange(), limit: Int = .max,
    _ store: inout Keyspace,
    where isWanted: (StreamPendingEntry) -> Bool = { _ in true }
  ) throws(CommandError) -> [StreamPendingEntry] {
    guard limit > 0 else { return [] }
    var (found, places) = ([StreamPendingEntry](), places)
    guard let consumer, isIndexed else {
      try visit(prefix, at: places, &store) { place, value in
        let entry = StreamPendingEntry(place, value)
        if consumer == nil || consumer == entry.owner, isWanted(entry) { found.append(entry) }
        return found.count < limit
      }
      return found
    }
    while found.count < limit {
      var batch: [Bytes] = []
      try visit(index.entry(nil, of: consumer).array, at: places, &store) { place, _ in
        batch.append(place)
        return batch.count < limit - found.count
      }
      guard let last = batch.last else { break }
      for place in batch {
        if let entry = try entry(StreamID(place), &store), isWanted(entry) { found.append(entry) }
      }
      places.lower = last + [0]
    }
    return found
  }

  private func visit(
    _ start: Bytes, at places: SortedIndexKeyRange, _ store: inout Keyspace,
    _ visit: (_ rest: Bytes, Bytes) -> Bool
  ) throws(CommandError) {
    try store.visit(
      .pending, of: record, from: start + places.lower,
      to: places.upper.map { start + $0 } ?? start.afterAllWithPrefix
    ) { key, value in visit(Bytes(key.dropFirst(start.count)), value) }
  }

  /// The numbers of entries, in all and by consumer, and the first few entries.
  struct Summary {
    var count = 0
    var counts: [Bytes: Int] = [:]
    var first: [StreamPendingEntry] = []
    var firstOwned: [Bytes: [StreamPendingEntry]] = [:]
    /// The lowest and highest ID; nil if there are no entries. It may also be nil unless it was asked for.
    var ends: (first: StreamID, last: StreamID)?
  }

  /// Counts the entries, and lists up to `limit` of the group and of each consumer.
  func summary(listing limit: Int = 0, withEnds: Bool = false, _ store: inout Keyspace) throws(CommandError)
    -> Summary
  {
    guard isIndexed else {
      let all = try entries(&store)
      let owned = StreamPendingEntry.byConsumer(all)
      return Summary(
        count: all.count, counts: owned.mapValues(\.count), first: Array(all.prefix(limit)),
        firstOwned: owned.mapValues { Array($0.prefix(limit)) }, ends: all.last.map { (all[0].id, $0.id) })
    }
    var (summary, owners) = (Summary(first: try entries(limit: limit, &store)), [Bytes]())
    try visit(index.count(of: []).array, at: SortedIndexKeyRange(), &store) { owner, value in
      owners.append(owner)
      summary.counts[owner] = Self.count(in: value)
      summary.count &+= Self.count(in: value)
      return true
    }
    summary.count &+= progress.releasedCount
    for owner in owners { summary.firstOwned[owner] = try entries(of: owner, limit: limit, &store) }
    if withEnds, let first = try entries(limit: 1, &store).first?.id {
      summary.ends = (first, try lastID(from: first, &store))
    }
    return summary
  }

  /// Finds the highest ID in at most 128 steps of bisection, because the stores can't scan backwards.
  private func lastID(from first: StreamID, _ store: inout Keyspace) throws(CommandError) -> StreamID {
    var (low, high) = (first.ordinal, UInt128.max)
    // Unless XSETID has lowered it, no entry is beyond the stream's last ID.
    var probe = max(low, StreamState(record.details).last.ordinal)
    while low < high {
      let range = SortedIndexKeyRange(
        lower: StreamID(ordinal: probe).place, upper: StreamID(ordinal: high).place + [0])
      let found = try entries(at: range, limit: 2, &store)
      if found.count == 1 { return found[0].id }
      if let last = found.last { low = max(last.id.ordinal, probe) } else { high = max(probe, 1) - 1 }
      if low < high { probe = high - (high - low) / 2 }
    }
    return StreamID(ordinal: low)
  }

  private static func count(in value: Bytes?) -> Int {
    guard let value, value.count == 8 else { return 0 }
    return Int(truncatingIfNeeded: value.littleEndian(at: 0) as UInt64)
  }

  // MARK: - Changing

  /// Stores an entry. `former` is nil if it wasn't pending.
  ///
  /// - Parameter isAbsent: Whether a lookup has just shown that it isn't pending.
  mutating func set(
    _ entry: StreamPendingEntry, replacing former: StreamPendingEntry?, isAbsent: Bool = false,
    _ store: inout Keyspace
  ) throws(CommandError) {
    var entry = entry
    if store.rules.followsRedis88 {
      entry.time = min(entry.time, StreamPendingEntry.timeMax)
      entry.count = min(entry.count, UInt64(Int64.max))
    }
    if entry.isReleased { try beginTiming(&store) }
    if progress.timed != nil {
      progress.order += 1
      entry.order = progress.order
    }
    try store.setMember(key(of: entry.id), to: entry.value, isAbsent: isAbsent)
    try move(entry.id, from: former?.owner, to: entry.owner, &store)
    try retime(entry.id, from: former, to: entry, &store)
  }

  /// Stores entries in the order of their IDs. After XGROUP SETID, some may already be pending.
  mutating func deliver(_ delivered: [StreamPendingEntry], _ store: inout Keyspace) throws(CommandError) {
    if store.rules.storesTrees, delivered.count <= 16 {
      // In a database, a few lookups cost less than a scan.
      for new in delivered {
        let former = try entry(new.id, &store)
        try set(new, replacing: former, isAbsent: former == nil, &store)
      }
      return
    }
    guard let first = delivered.first, let last = delivered.last else { return }
    let range = SortedIndexKeyRange(lower: first.id.place, upper: last.id.place + [0])
    let hasIndex = progress.indexed != nil || progress.timed != nil
    var formers = try entries(at: range, limit: hasIndex ? .max : 0, &store)[...]
    for entry in delivered {
      formers = formers.drop { $0.id < entry.id }
      try set(entry, replacing: formers.first?.id == entry.id ? formers.first : nil, &store)
    }
  }

  /// Removes an entry, and returns whether it was pending.
  @discardableResult
  mutating func remove(_ id: StreamID, _ store: inout Keyspace) throws(CommandError) -> Bool {
    guard let value = try store.removeMember(key(of: id)) else { return false }
    let former = StreamPendingEntry(id, value)
    try move(id, from: former.owner, to: nil, &store)
    try retime(id, from: former, to: nil, &store)
    return true
  }

  private mutating func move(_ id: StreamID, from former: Bytes?, to owner: Bytes?, _ store: inout Keyspace)
    throws(CommandError)
  {
    guard let indexed = progress.indexed, id <= indexed, former != owner else { return }
    if let former {
      try store.removeMember(record.stored(.pending, index.entry(id, of: former)))
      add(-1, to: former)
    }
    if let owner {
      try store.addMember(record.stored(.pending, index.entry(id, of: owner)), BorrowedBytes.empty)
      add(1, to: owner)
    }
  }

  private mutating func add(_ change: Int, to consumer: Bytes) {
    if let position = changes.first?.consumer == consumer ? 0 : positions[consumer] {
      changes[position].change += change
    } else {
      if !changes.isEmpty { positions[consumer] = changes.count }
      changes.append((consumer, change))
    }
  }

  /// Stores the counts, and extends an index that isn't complete.
  mutating func save(_ store: inout Keyspace) throws(CommandError) {
    if store.rules.indexesConsumers, !isIndexed { try catchUp(&store) }
    if progress != savedProgress {
      try store.setMember(record.stored(.pending, index.progress), to: progress.value)
      savedProgress = progress
    }
    positions = [:]
    for (consumer, change) in exchange(&changes, with: []) {
      let key = record.stored(.pending, index.count(of: consumer))
      let count = Self.count(in: try store.member(key)) &+ change
      if count > 0 {
        try store.setMember(key, to: InlineBytes(littleEndian: UInt64(count)))
      } else {
        try store.removeMember(key)
      }
    }
  }

  private mutating func catchUp(_ store: inout Keyspace) throws(CommandError) {
    let (found, end) = try batch(after: progress.indexed, &store)
    progress.indexed = end
    for entry in found { try move(entry.id, from: nil, to: entry.owner, &store) }
  }

  /// Returns the next entries to add to an index, and the ID up to which it's then complete.
  private func batch(after id: StreamID?, _ store: inout Keyspace) throws(CommandError) -> (
    entries: [StreamPendingEntry], end: StreamID
  ) {
    var (found, left) = ([StreamPendingEntry](), Self.catchUpMax)
    try visit(prefix, at: SortedIndexKeyRange(lower: id.map { $0.place + [0] } ?? []), &store) {
      place, value in
      found.append(StreamPendingEntry(place, value))
      // Long names count as many entries.
      left -= 1 + (prefix.count + value.count) / 256
      return left > 0
    }
    return (found, left > 0 ? .last : found.last?.id ?? .last)
  }

  // MARK: - The index of times

  /// Gives the group that index, unless it has one.
  mutating func beginTiming(_ store: inout Keyspace) throws(CommandError) {
    if progress.timed == nil { try extendTiming(&store) }
  }

  /// Adds some further entries to that index, unless it's complete.
  mutating func extendTiming(_ store: inout Keyspace) throws(CommandError) {
    guard !isTimed else { return }
    let (found, end) = try batch(after: progress.timed, &store)
    progress.timed = end
    for entry in found { try store.addMember(timeKey(of: entry), BorrowedBytes.empty) }
  }

  private func timeKey(of entry: StreamPendingEntry) -> InlineBytes {
    record.stored(.pending, index.time(of: entry))
  }

  private mutating func retime(
    _ id: StreamID, from former: StreamPendingEntry?, to entry: StreamPendingEntry?, _ store: inout Keyspace
  ) throws(CommandError) {
    guard let timed = progress.timed else { return }
    progress.releasedCount &+= (entry?.isReleased == true ? 1 : 0) - (former?.isReleased == true ? 1 : 0)
    guard id <= timed else { return }
    if let former { try store.removeMember(timeKey(of: former)) }
    if let entry { try store.addMember(timeKey(of: entry), BorrowedBytes.empty) }
  }

  /// Returns up to `limit` entries from the index of times, those that have waited longest first.
  func oldest(after previous: StreamPendingEntry?, limit: Int, _ store: inout Keyspace) throws(CommandError)
    -> [StreamPendingEntry]
  {
    let start = index.time(of: nil).array
    var lower = Bytes()
    if let previous { lower = Bytes((index.time(of: previous).array + [0])[start.count...]) }
    var (ids, found) = ([StreamID](), [StreamPendingEntry]())
    try visit(start, at: SortedIndexKeyRange(lower: lower), &store) { rest, _ in
      ids.append(StreamID(Bytes(rest.suffix(17))))
      return ids.count < limit
    }
    for id in ids { if let entry = try entry(id, &store) { found.append(entry) } }
    return found
  }

  /// Removes an entry only from the index of times. Counter-example to keeping one that the stream has lost: nobody can claim
  /// it, so it stays first, and each search has to pass all such entries.
  func stopTiming(_ entry: StreamPendingEntry, _ store: inout Keyspace) throws(CommandError) {
    try store.removeMember(timeKey(of: entry))
  }
}

extension StreamID {
  /// The position among all possible IDs.
  fileprivate var ordinal: UInt128 { UInt128(time) << 64 | UInt128(number) }

  fileprivate init(ordinal: UInt128) {
    self.init(time: UInt64(ordinal >> 64), number: UInt64(truncatingIfNeeded: ordinal))
  }
}
