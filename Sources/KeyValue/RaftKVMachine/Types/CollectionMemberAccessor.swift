import RaftCore

/// The members of a hash, a set, or a sorted set, in their packed order, or else in the order of their hashes.
struct CollectionMemberAccessor {
  private let record: StoredCollection

  init(_ record: StoredCollection) { self.record = record }

  /// Returns the value of a member, or nil if it's absent. It takes the record, because a table would copy that.
  static func value(of member: some ByteString, in record: StoredCollection, _ store: inout Keyspace)
    throws(CommandError) -> Bytes?
  {
    guard record.isPacked else {
      var found: Bytes?
      try CollectionMemberMap.lend(member, in: record, &store) { found = $0.array }
      return found
    }
    return try record.packed.value(of: member, &store.meter) { [kind = record.kind] in value(&$0, of: kind) }
  }

  static func contains(_ member: ArraySlice<UInt8>, in record: StoredCollection, _ store: inout Keyspace)
    throws(CommandError) -> Bool
  {
    if record.hasTree {
      var isFound = false
      try CollectionMemberMap.lend(member, in: record, &store) { _ in isFound = true }
      return isFound
    }
    return try record.isPacked
      ? record.packed.find(member, &store.meter) != nil
      : UnorderedMemberStorage.contains(member, in: record, &store)
  }

  /// Reads the value after a packed member, in the form that the member's record would have.
  @inline(__always)
  private static func value(_ row: inout PackedItemReader, of kind: StoredValue.Kind) -> Bytes {
    switch kind {
    case .set: []
    case .sortedSet: InlineBytes(littleEndian: row.next().score.bitPattern).array
    default: row.next().array
    }
  }

  /// Returns the packed members that haven't expired at a time, without a charge. A list has only values.
  func packedMembers(at time: UInt64) -> [(field: Bytes, value: Bytes)] {
    packedMembers(at: time) { ($0, $1) }
  }

  @inline(__always)
  private func packedMembers<Member>(at time: UInt64, _ make: (Bytes, Bytes) -> Member) -> [Member] {
    let hasExpiries = record.packed.hasExpiries
    return record.packed.rows(0..<record.count) { row in
      let member = make(record.kind == .list ? [] : row.next().array, Self.value(&row, of: record.kind))
      return hasExpiries && row.next().expiry ?? .max <= time ? nil : member
    }
  }

  /// Returns about `count` members from a cursor on, and the next cursor, which is 0 at the end. Members with the same
  /// hash stay in one page.
  func page(
    from cursor: UInt64, count: Int, _ store: inout Keyspace
  ) throws(CommandError) -> (members: [(member: Bytes, value: Bytes)], next: UInt64) {
    // Whatever the cursor is, because the collection may have been packed since the previous page.
    if record.isPacked { return (try all(&store) { ($0, $1) }, 0) }
    guard cursor < StoredCollection.placesEnd else { return ([], 0) }
    // Redis returns small collections in one page, and programs rely on that.
    let count = record.isLarge ? count : .max
    try store.meter.gather(items: min(count, record.count))
    var (last, next) = (UInt64(0), UInt64(0))
    var found: [(member: Bytes, value: Bytes)] = []
    try store.lendItems(.members, of: record, from: StoredCollection.bytes(ofPlace: cursor)) { key, value in
      let place = StoredCollection.place(atStartOf: key)
      if found.count >= count, place != last {
        next = place
        return false
      }
      last = place
      found.append((key.part(from: StoredCollection.hashBytes).array, value.array))
      return true
    }
    return (try store.unexpired(found, of: record) { $0.member }, next)
  }

  /// Returns all members with their values. The members of a set have an empty value.
  func all(_ store: inout Keyspace) throws(CommandError) -> [(
    field: Bytes, value: Bytes
  )] {
    try record.isPacked ? all(&store) { ($0, $1) } : allRecords(&store)
  }

  /// Returns what `make` creates from each member and its value.
  @inline(__always)
  func all<Member>(_ store: inout Keyspace, _ make: (Bytes, Bytes) -> Member) throws(CommandError) -> [Member]
  {
    guard record.isPacked else { return try allRecords(&store).map { make($0.field, $0.value) } }
    try store.meter.charge(record.packed.units(copying: record.count))
    return packedMembers(at: store.time, make)
  }

  private func allRecords(_ store: inout Keyspace) throws(CommandError) -> [(field: Bytes, value: Bytes)] {
    var found: [(field: Bytes, value: Bytes)] = []
    found.reserveCapacity(max(0, min(record.count, 1_024)))
    try lendUnpacked(&store) { found.append(($0.array, $1.array)) }
    return try store.unexpired(found, of: record) { $0.field }
  }

  /// Lends all members of a collection that isn't packed, with their values, including the expired ones.
  func lendUnpacked(_ store: inout Keyspace, to body: (BorrowedBytes, BorrowedBytes) -> Void)
    throws(CommandError)
  {
    try store.meter.gather(items: record.count)
    var bytes = 0
    let limit = store.meter.replyLimit
    try store.lendItems(.members, of: record) { key, value throws(CommandError) in
      bytes += key.count + value.count
      try limit.check(bytes)
      body(key.part(from: StoredCollection.hashBytes), value)
      return true
    }
  }

  /// Returns a few random members of a packed collection or a tree, without reading the others.
  private func chosenByRank(
    _ count: Int, mayRepeat: Bool, _ random: inout SeededRandomNumbers, _ store: inout Keyspace
  )
    throws(CommandError) -> [(field: Bytes, value: Bytes)]
  {
    var (found, seen) = ([(field: Bytes, value: Bytes)](), Set<Int>())
    let kind = record.kind
    for _ in 0..<count {
      var rank = random.below(record.count)
      while !mayRepeat, count > 1, !seen.insert(rank).inserted { rank = random.below(record.count) }
      if record.isPacked {
        try store.meter.charge(record.packed.units(copying: 1))
        record.packed.visit(rank..<rank + 1) { found.append(($0.next().array, Self.value(&$0, of: kind))) }
        continue
      }
      try TreeReader.visit(rank..<rank + 1, in: record, &store) { key, value in
        if kind == .sortedSet {
          let score = InlineBytes(littleEndian: ScoredMember.score(at: key, value).bitPattern)
          found.append((key.part(from: 8).array, score.array))
        } else {
          found.append((key.part(from: StoredCollection.hashBytes).array, value.array))
        }
        return true
      }
    }
    return found
  }

  /// The maximum size of a collection for which random members are always picked from the full list.
  private static var drawnFromAllMax: Int { 1_024 }

  /// Returns random members. If the command is in the log, the choice depends on its position there.
  func chosen(
    _ count: Int, mayRepeat: Bool = false, walk: RandomKeyCursor?, _ store: inout Keyspace
  ) throws(CommandError) -> [(field: Bytes, value: Bytes)] {
    guard count > 0 else { return [] }
    try store.meter.gather(items: mayRepeat ? count : min(count, record.count))
    var random = Self.draws(walk, &store)
    if store.rules.storesTrees, record.recordCount == 0, count <= record.count / 16,
      !store.hasExpiredFields(record)
    {
      return try chosenByRank(count, mayRepeat: mayRepeat, &random, &store)
    }
    if record.count <= Self.drawnFromAllMax || !mayRepeat && count >= record.count / 8 {
      var all = try self.all(&store)
      guard !all.isEmpty else { return [] }
      guard !mayRepeat else {
        try Self.admit(draws: count, bytesEach: 64, &store.meter)
        return (0..<count).map { _ in all[random.below(all.count)] }
      }
      if record.isPacked, count >= all.count { return all }
      for place in 0..<min(count, all.count - 1) {
        all.swapAt(place, place + random.below(all.count - place))
      }
      return Array(all.prefix(count))
    }
    guard store.rules.scalesLikeRedis else {
      return try chosenByPlace(count, mayRepeat: mayRepeat, &random, &store)
    }
    // The limit must count no more than the shortest record, as earlier levels do. The process must know what the draws really hold.
    try Self.admit(draws: count, bytesEach: 16, &store.meter)
    if count > 8_192 { try store.meter.makeRoom(for: count * 128, valueBytes: 0) }
    let found =
      try record.recordCount == 0
      ? chosenByRank(count, mayRepeat: mayRepeat, &random, &store)
      : UnorderedMemberSampler.sample(count, mayRepeat: mayRepeat, of: record, using: random, &store)
    return try store.unexpired(found, of: record) { $0.field }
  }

  /// Checks the limits before the first draw, because a short request can ask for any number of members.
  private static func admit(draws count: Int, bytesEach: Int, _ meter: inout WorkMeter) throws(CommandError) {
    try meter.charge(min(count, 1 << 40) * 128)
    try meter.memoryLimit.check(count * bytesEach)
  }

  /// Returns the members at random places, as entries below feature level 11 do. That favors those behind a gap.
  private func chosenByPlace(
    _ count: Int, mayRepeat: Bool, _ random: inout SeededRandomNumbers, _ store: inout Keyspace
  ) throws(CommandError) -> [(field: Bytes, value: Bytes)] {
    var (found, seen) = ([(field: Bytes, value: Bytes)](), Set<Bytes>())
    var misses = 0
    while found.count < count {
      let before = found.count
      // Popping leaves wide gaps, and most draws then hit the few members behind them. The last draw takes
      // all missing members in a row.
      let isFinalDraw = misses > 8 + count / 4
      func take(_ field: Bytes, _ value: Bytes) -> Bool {
        if mayRepeat || count == 1 || seen.insert(field).inserted { found.append((field, value)) }
        return isFinalDraw && found.count < count
      }
      let place = random.next() >> 16
      if !isFinalDraw, let (field, value) = try chosenInBucket(around: place, &random, &store) {
        _ = take(field, value)
      } else {
        try visitMembers(from: place, &store, take)
      }
      if isFinalDraw { break }
      if found.count == before { misses += 1 }
    }
    return try store.unexpired(found, of: record) { $0.field }
  }

  /// Returns a random member of the bucket that covers a place; nil if that is empty, or if some members are in none.
  private func chosenInBucket(
    around place: UInt64, _ random: inout SeededRandomNumbers, _ store: inout Keyspace
  )
    throws(CommandError) -> (field: Bytes, value: Bytes)?
  {
    guard !record.mayHaveLooseMembers, record.buckets.count > 0 else { return nil }
    try store.noteVisits(units: WorkMeter.lookupUnits, keptBytes: BucketTable.entryBytesMax)
    let bucket = try BucketReader.bucket(
      BucketDepthSearch(for: place, in: record.buckets), in: record, &store)
    let offsets = bucket.offsets
    guard !offsets.isEmpty else { return nil }
    return bucket.page.withEntry(at: offsets[random.below(offsets.count)]) {
      ($0.key.part(from: StoredCollection.hashBytes).array, $0.value.array)
    }
  }

  /// Visits the members from a position on, until `visit` returns false. After the last member, it continues with
  /// the first one.
  private func visitMembers(
    from place: UInt64, _ store: inout Keyspace, _ visit: (Bytes, Bytes) -> Bool
  ) throws(CommandError) {
    var isGoingOn = true
    for lower in [StoredCollection.bytes(ofPlace: place), []] where isGoingOn {
      try store.visit(.members, of: record, from: lower) { rest, value in
        isGoingOn = visit(Bytes(rest.dropFirst(StoredCollection.hashBytes)), value)
        return isGoingOn
      }
    }
  }

  /// Returns a source of random numbers, which is different for each command.
  private static func draws(_ walk: RandomKeyCursor?, _ store: inout Keyspace) -> SeededRandomNumbers {
    var seed: Bytes = []
    for number in [store.randomSeed, store.time, walk?.draw() ?? store.nextDraw()] {
      seed.append(littleEndian: number)
    }
    return SeededRandomNumbers(state: ByteHash.hash(seed, seed: 1))
  }
}
