import RaftCore
import RaftStore

/// Members ordered by score. They are packed in that order, or in a ``SortedIndexWriter``. Unless that is a single leaf,
/// ``UnorderedMemberStorage`` also have their scores.
struct StoredSortedSet: PackableCollectionType {
  static var kind: StoredValue.Kind { .sortedSet }
  private(set) var record: StoredCollection

  init(_ record: StoredCollection) { self.record = record }

  private var order: SortedIndexReader<[ScoredMember]> { SortedIndexReader(record) }

  mutating func take(_ member: Bytes, _ value: Bytes, _ store: inout Keyspace) throws(CommandError) {
    try set(ScoredMember(member, Self.score(value)), formerly: try score(of: member, &store), &store)
  }

  /// Returns the score of a member.
  func score(
    of member: some ByteString, _ store: inout Keyspace
  ) throws(CommandError) -> Double? {
    if record.isPacked { return try record.packed.value(of: member, &store.meter) { $0.next().score } }
    var score: Double?
    try CollectionMemberMap.lend(member, in: record, &store) { score = Self.score($0) }
    return score
  }

  /// Returns the score in the record of a member.
  static func score(_ value: some ByteString) -> Double { StaleScores.score(in: value) }

  /// Sets the score of a member, which may already have another one.
  ///
  /// As in Redis, a packed set stores -0 as 0, and a large one keeps the sign.
  ///
  /// - Parameters:
  ///   - isLast: Whether the member sorts after every member that the set has ever held.
  ///   - isInBulk: Whether the form that the set has at ``endBulk(_:)`` decides about the sign. Counter-example to
  ///     deciding at once: a large set is restored, and its first 128 members lose their signs.
  mutating func set(
    _ member: ScoredMember, formerly former: Double?, isLast: Bool = false, isAbsent: Bool = false,
    isInBulk: Bool = false, _ store: inout Keyspace
  ) throws(CommandError) {
    guard former != member.score else { return }
    if record.isPacked {
      if former != nil { try remove([member], &store) }
      if member.member.count <= PackedSmallCollection.itemBytesMax,
        former != nil || count < PackedSmallCollection.membersMax
      {
        try store.meter.charge(record.packed.passUnits)
        return record.packed.insert(member.score == 0 && !isInBulk ? ScoredMember(member.member, 0) : member)
      }
      try unpack(&store)
    }
    if let former {
      try SortedIndexWriter.remove(
        at: CollectionOfOne(ScoredMember(member.member, former).place), from: &record, &store)
    } else {
      record.count += 1
    }
    if !record.lacksScoreRecords { try storeScore(of: member, isAbsent: isAbsent, &store) }
    let place = member.place
    try SortedIndexWriter.add(member.mark, at: place, isLast: isLast, to: &record, &store)
    if record.lacksScoreRecords, record.tree.height > 0 || place.count >= LeafEntry.keyBytesMax {
      try storeAllScores(&store)
    }
    if member.member.count > PackedSmallCollection.itemBytesMax
      || record.count > PackedSmallCollection.membersMax
    {
      record.isLarge = true
    }
  }

  private mutating func storeScore(of member: ScoredMember, isAbsent: Bool, _ store: inout Keyspace)
    throws(CommandError)
  {
    let value = InlineBytes(littleEndian: member.score.bitPattern)
    try UnorderedMemberStorage.set(
      member.member, to: value, isAbsent: isAbsent && record.staleScores == nil, in: &record, &store)
  }

  @inline(never)
  private mutating func storeAllScores(_ store: inout Keyspace) throws(CommandError) {
    record.lacksScoreRecords = false
    var members = CollectionMemberBatch()
    try store.lendItems(.order, of: record) {
      members.add($0.part(from: 8), score: ScoredMember.score(at: $0, $1))
      return true
    }
    guard store.rules.worksByPages else {
      for each in members.scoredMembers { try storeScore(of: each, isAbsent: true, &store) }
      return
    }
    members.sortByHash()
    try UnorderedMemberStorage.fill(&record, with: members, &store)
  }

  /// Turns each -0 into 0, if the set has stayed packed.
  mutating func endBulk(_ store: inout Keyspace) throws(CommandError) {
    guard record.isPacked else { return }
    for member in try all(&store) where !member.mark.isEmpty {
      try remove([member], &store)
      try set(member, formerly: nil, &store)
    }
  }

  /// Removes members, which must be consecutive.
  mutating func remove(
    _ members: [ScoredMember], _ store: inout Keyspace
  ) throws(CommandError) {
    if record.isPacked {
      for member in members {
        if let row = try record.packed.find(member.member, &store.meter) { record.packed.removeRows(at: row) }
      }
      return
    }
    for member in members where !record.lacksScoreRecords {
      try UnorderedMemberStorage.remove(member.member, from: &record, &store)
    }
    record.count -= members.count
    try SortedIndexWriter.remove(at: members.map(\.place), from: &record, &store)
  }

  /// Returns the members in a range of ranks, in order.
  func members<List: ScoredMemberCollector>(
    ranked range: Range<Int>, as list: List.Type = [ScoredMember].self, _ store: inout Keyspace
  ) throws(CommandError) -> List {
    guard record.isPacked else { return try SortedIndexReader<List>(record).records(ranked: range, &store) }
    try store.meter.charge(record.packed.units(copying: range.count))
    var found = List()
    found.reserveCapacity(min(range.count, count))
    record.packed.visit(range) { row in
      let (member, score) = (row.next(), row.next().score)
      member.lend { found.add($0, score: score) }
    }
    return found
  }

  /// Returns all members in order.
  func all(_ store: inout Keyspace) throws(CommandError) -> [ScoredMember] {
    try members(ranked: 0..<record.count, &store)
  }

  /// Returns the number of members before one.
  func rank(of member: ScoredMember, _ store: inout Keyspace) throws(CommandError) -> Int {
    guard record.isPacked else { return try order.rank(of: member.place, &store) }
    try store.meter.charge(record.packed.passUnits)
    return record.packed.position(of: member).index
  }

  /// Removes the members with the lowest or highest scores, and saves the set. Returns them in that order, starting with the
  /// extreme.
  func pop(
    _ count: Int, isHighest: Bool, _ store: inout Keyspace
  ) throws(CommandError) -> [ScoredMember] {
    let count = min(count, record.count)
    let range = isHighest ? record.count - count..<record.count : 0..<count
    let found = try members(ranked: range, &store)
    if removesByPages(count, by: store.rules) {
      try remove(ranked: range, mayCopyLong: false, readCount: count, &store)
    } else if !found.isEmpty {
      var rest = self
      try rest.remove(found, &store)
      try rest.save(&store)
    }
    return isHighest ? found.reversed() : found
  }

  // MARK: - Ranges

  /// Returns the places of the members in a range, or nil if it's a range of ranks.
  private func places(_ range: SortedSetRange, _ store: inout Keyspace) throws(CommandError)
    -> SortedIndexKeyRange?
  {
    switch range {
    case .ranks: return nil
    case .scores(let lower, let upper):
      return SortedIndexKeyRange(lower: lower.place(isLower: true) ?? [], upper: upper.place(isLower: false))
    case .texts(let lower, let upper): return try self.places(from: lower, to: upper, &store)
    }
  }

  private static var nowhere: SortedIndexKeyRange {
    SortedIndexKeyRange(lower: [0xFF, 0xFF], upper: [0xFF, 0xFF])
  }

  /// Returns the places of the members between two texts. Such ranges are meant for sets in which all members
  /// have the same score. In other sets, the range starts with the first member that isn't below the lower
  /// text, and ends before the next one that is above the upper text.
  private func places(
    from lower: SortedSetRange.LexBound, to upper: SortedSetRange.LexBound, _ store: inout Keyspace
  ) throws(CommandError) -> SortedIndexKeyRange {
    guard let first = try members(ranked: 0..<1, &store).first,
      let last = try members(ranked: record.count - 1..<record.count, &store).first
    else { return Self.nowhere }
    if case .end = lower { return Self.nowhere }
    if case .start = upper { return Self.nowhere }
    var places = SortedIndexKeyRange()
    guard first.score == last.score else {
      var start: Bytes?
      try store.visit(.order, of: record, valueBytes: 0) { place, _ in
        let member = place.dropFirst(8)
        if start == nil, lower.isBelow(member) { start = Bytes(place) }
        guard start != nil, !upper.isAbove(member) else { return true }
        places.upper = Bytes(place)
        return false
      }
      places.lower = start ?? [0xFF, 0xFF]
      return places
    }
    let score = ScoredMember.place(of: first.score)
    if case .text(let text, let isIncluded) = lower { places.lower = score + text + (isIncluded ? [] : [0]) }
    if case .text(let text, let isIncluded) = upper { places.upper = score + text + (isIncluded ? [0] : []) }
    return places
  }

  /// Returns the ranks of the members in a range.
  func ranks(_ range: SortedSetRange, _ store: inout Keyspace) throws(CommandError) -> Range<Int> {
    if case .ranks(let start, let stop) = range {
      return Range(from: start, through: stop, count: record.count)
    }
    if record.isPacked { return try record.packed.ranks(range, &store.meter) }
    guard let places = try self.places(range, &store) else { return 0..<0 }
    return try order.ranks(of: places, &store)
  }

  /// Returns the members in a range.
  ///
  /// - Parameters:
  ///   - isReversed: Whether the order is reversed. Ranks then count from the end.
  ///   - offset: The number of members to skip at the start. It's ignored for ranges of ranks.
  ///   - limit: The maximum number of members. It's also ignored for ranges of ranks.
  func members<List: ScoredMemberCollector>(
    _ range: SortedSetRange, isReversed: Bool, offset: Int = 0, limit: Int = .max,
    as list: List.Type = [ScoredMember].self, _ store: inout Keyspace
  ) throws(CommandError) -> List {
    let order = SortedIndexReader<List>(record)
    if record.isPacked, !range.isOfRanks {
      let ranks = try self.ranks(range, &store)
      return isReversed
        ? try members(ranked: ranks.dropLast(min(offset, count)).suffix(min(limit, count)), as: list, &store)
          .backwards()
        : try members(ranked: ranks.dropFirst(min(offset, count)).prefix(min(limit, count)), as: list, &store)
    }
    if let places = try self.places(range, &store) {
      if offset > Self.scannedMax, !isReversed {
        return try members(
          ranked: try order.ranks(of: places, &store).dropFirst(offset).prefix(limit), as: list, &store)
      }
      return isReversed
        ? try order.lastRecords(at: places, offset: offset, limit: limit, &store)
        : try order.records(at: places, offset: offset, limit: limit, &store)
    }
    let ranks = try self.ranks(range, &store)
    guard isReversed else { return try members(ranked: ranks, as: list, &store) }
    return try members(
      ranked: record.count - ranks.upperBound..<record.count - ranks.lowerBound, as: list, &store
    )
    .backwards()
  }

  /// The number of members up to which a scan is cheaper than finding their ranks.
  private static var scannedMax: Int { 1_024 }

  /// Removes the members in a range, saves the set, and returns their number. If there are too many to remove
  /// one by one, it copies the others.
  ///
  /// Counter-example to always removing them: after a pause, most entries of a rate limiter are out of date. Removing
  /// them exceeds the budget, and so does every later attempt.
  func remove(_ range: SortedSetRange, _ store: inout Keyspace) throws(CommandError) -> Int {
    if record.isPacked {
      let ranks = try self.ranks(range, &store)
      var rest = self
      rest.record.packed.removeRows(ranks)
      if !ranks.isEmpty { try rest.save(&store) }
      return ranks.count
    }
    var found: [ScoredMember] = []
    let places = try self.places(range, &store)
    let scannedMax = removesByPages(.max, by: store.rules) ? Self.pagedCountMin : Self.scannedMax
    if let places { found = try order.records(at: places, limit: scannedMax, &store) }
    if places == nil || found.count == scannedMax {
      let ranks = try self.ranks(range, &store)
      // The other members may be long, so copying them is the last resort. Removing a member changes
      // two records, and the third share covers reading it.
      let units = store.rules.unitsOnlyReject ? WorkMeter.unitsMax : store.meter.unitsLeft
      let fits = ranks.count < units / (3 * WorkMeter.memberUnits)
      if removesByPages(ranks.count, by: store.rules) {
        let readCount = found.count
        found = []
        try remove(ranked: ranks, mayCopyLong: !fits, readCount: readCount, &store)
        return ranks.count
      }
      if ranks.count == record.count || !fits && ranks.count > record.count / 2 {
        try rebuild(without: ranks, &store)
        return ranks.count
      }
      found += try order.records(ranked: ranks.dropFirst(found.count), &store)
    }
    guard !found.isEmpty else { return 0 }
    var rest = self
    try rest.remove(found, &store)
    try rest.save(&store)
    return found.count
  }

  /// The number of members from which a removal goes by pages.
  private static var pagedCountMin: Int { 32 }

  private func removesByPages(_ count: Int, by rules: Rules) -> Bool {
    count >= Self.pagedCountMin && record.changesByPages(by: rules)
  }

  /// Removes many members of a tree, and saves the set. If those are most of it, it builds a new set from the others.
  ///
  /// - Parameters:
  ///   - mayCopyLong: Whether it may do so although some may be long, and take more memory than all that are removed.
  ///   - readCount: How many of the first members the command has read, so that they count toward its memory already.
  private func remove(
    ranked ranks: Range<Int>, mayCopyLong: Bool, readCount: Int, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    let keptCount = count - ranks.count
    guard keptCount > 0 else { return try rebuild(without: ranks, &store) }
    let isCopied =
      keptCount < ranks.count && ranks.count > TreeRangeRemover.keptCountMax
      && (mayCopyLong || !record.mayHaveLooseMembers)
    var (batch, rest) = (CollectionMemberBatch(), record)
    let read: Range<Int> = ranks.prefix(store.rules.boundsPageCosts ? readCount : 0)
    let unread = read.upperBound..<ranks.upperBound
    let room = record.hasBuckets && store.rules.leavesStaleScores ? Self.removalBytesMax(store.meter) : .max
    guard (isCopied ? keptCount : ranks.count) <= room / Self.removalBytesPerMember else {
      return try cut(ranks, &store)
    }
    for part in isCopied ? [0..<ranks.lowerBound, ranks.upperBound..<count] : [read, unread] {
      let fits = try TreeReader.visit(
        part, in: record, units: WorkMeter.wordUnits, isKept: part != read, &store
      ) { place, mark in
        // A long member is in the batch, and undoing keeps it for the tree and for its score.
        guard batch.size + place.count <= room / 4 else { return false }
        batch.add(place.part(from: 8), score: ScoredMember.score(at: place, mark))
        return true
      }
      guard fits else { return try cut(ranks, &store) }
    }
    if isCopied {
      rest = try CollectionBuilder.build(record, from: batch, &store)
      rest.isNew = true
    } else {
      if !rest.lacksScoreRecords { try UnorderedMemberStorage.remove(found: batch, from: &rest, &store) }
      try TreeEditor.remove(ranks, from: &rest, &store)
    }
    try Self(rest).save(&store)
  }

  /// The memory for removing scores at once, and the most that a short member takes of it, with its bucket. A new value for
  /// either needs a new feature level.
  private static func removalBytesMax(_ meter: borrowing WorkMeter) -> Int {
    min(meter.commandBytesMax / 4, 16 << 20)
  }
  private static var removalBytesPerMember: Int { 1 << 10 }

  /// Removes members from the tree alone, and saves the set. That changes only the pages at the edges of their range.
  private func cut(_ ranks: Range<Int>, _ store: inout Keyspace) throws(CommandError) {
    var rest = record
    rest.staleScores = StaleScores(
      from: try TreeReader.score(atRank: ranks.lowerBound, in: record, &store),
      through: try TreeReader.score(atRank: ranks.upperBound - 1, in: record, &store),
      after: record.staleScores)
    try TreeEditor.remove(ranks, from: &rest, &store)
    try StaleScoreSweep.begin(for: rest, &store)
    try Self(rest).save(&store)
  }

  /// Replaces a sorted set with a copy that lacks a range of ranks.
  private func rebuild(
    without ranks: Range<Int>, _ store: inout Keyspace
  ) throws(CommandError) {
    let kept =
      try members(ranked: 0..<ranks.lowerBound, &store)
      + members(ranked: ranks.upperBound..<record.count, &store)
    guard !kept.isEmpty else {
      try store.remove(namespace: record.namespace, key: record.key)
      return
    }
    var copy = Self(try store.newCollection(Self.kind, record.key, in: record.namespace, mayPack: false))
    (copy.record.expiry, copy.record.isLarge) = (record.expiry, record.isLarge)
    // If a damaged snapshot has wrong counts, the two parts can overlap.
    var previous: Bytes = []
    for member in kept where compare(previous, member.place) < 0 {
      try copy.set(member, formerly: nil, isLast: true, &store)
      previous = member.place
    }
    try copy.save(&store)
  }
}

// MARK: - The packed order

extension PackedSmallCollection {
  /// Returns the position of the first row that doesn't sort before a member.
  fileprivate func position(of sought: ScoredMember) -> (index: Int, offset: Int) {
    firstRow { row in
      let (member, score) = (row.next(), row.next().score)
      return score == sought.score ? !member.precedes(sought.member) : score > sought.score
    }
  }

  fileprivate mutating func insert(_ new: ScoredMember) {
    let offset = position(of: new).offset
    PackedItem.lend(score: new.score) { score in
      new.member.lend { insertRow(PackedItem($0), score, at: offset) }
    }
  }

  /// Returns the ranks of the members in a range.
  fileprivate func ranks(_ range: SortedSetRange, _ meter: inout WorkMeter) throws(CommandError) -> Range<Int>
  {
    func rank(of bound: Double, isBefore: Bool) -> Int {
      firstRow { row in
        row.skip(1)
        return isBefore ? row.next().score >= bound : row.next().score > bound
      }.index
    }
    switch range {
    case .ranks(let start, let stop): return Range(from: start, through: stop, count: count)
    case .scores(let lower, let upper):
      try meter.charge(2 * passUnits)
      let start = rank(of: lower.score, isBefore: lower.isIncluded)
      return start..<max(start, rank(of: upper.score, isBefore: !upper.isIncluded))
    case .texts(.end, _), .texts(_, .start): return 0..<0
    case .texts(let lower, let upper):
      try meter.charge(passUnits + count * WorkMeter.wordUnits)
      let members: [Bytes] = rows(0..<count) { $0.next().array }
      return members.drop { !lower.isBelow($0[...]) }.prefix { upper.isAbove($0[...]) }.indices
    }
  }
}
