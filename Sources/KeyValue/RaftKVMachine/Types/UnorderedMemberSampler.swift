import RaftCore

/// Draws members from ``UnorderedMemberStorage``, which has no ranks, so that all are about equally likely.
///
/// Counter-example to taking the member at a random place: a client scans a set, and removes the first half. Every second
/// draw then hits the member behind the gap.
///
/// A probe therefore reads the *cell* around a random place: a bucket, or a few loose members. Its *density* is its number of members,
/// divided by the number that its width would have if all were spread evenly. A cell must be chosen in proportion to that.
/// The numbers here decide results, so changing one needs a feature level.
struct UnorderedMemberSampler {
  typealias Member = (field: Bytes, value: Bytes)

  /// The cost of a lookup, in visits of a record.
  private static var lookupCost: Int { 3 }
  /// The least number of loose members that a cell has on average.
  private static var cellCountMin: Int { 6 }

  /// The price of a draw apart from its member's bytes, and the work that it covers. Crowded ranges can take more, which is charged.
  private static var drawUnits: Int { WorkMeter.lookupUnits }
  private static var coveredUnits: Int { 36 << 10 }

  private let collection: StoredCollection
  private let looseCount: Int
  private let bucketedCount: Int
  private var random: SeededRandomNumbers
  /// What the probes may still cost. It starts at the cost of one pass over all members, which then takes over.
  private var budget: Int

  private init(_ collection: StoredCollection, _ random: SeededRandomNumbers) {
    let (total, table) = (collection.count, collection.buckets)
    looseCount = table.count > 0 ? min(max(table.looseCount, 0), total) : total
    bucketedCount = total - looseCount
    budget = Self.lookupCost * min(max(table.count, 0), 1 << 48) + looseCount
    (self.collection, self.random) = (collection, random)
  }

  /// Returns random members. Unless they may repeat, `count` must be far below the number of all.
  static func sample(
    _ count: Int, mayRepeat: Bool, of collection: StoredCollection, using random: SeededRandomNumbers,
    _ store: inout Keyspace
  ) throws(CommandError) -> [Member] {
    var sampler = UnorderedMemberSampler(collection, random)
    // The price of a draw covers its usual probes. Otherwise, level 11 would refuse draws that earlier levels ran.
    try store.meter.charge(count * drawUnits)
    let unitsLeft = store.meter.unitsLeft
    store.meter.leave(unitsLeft + count * coveredUnits)
    var found: [Member] = []
    defer {
      store.meter.leave(
        min(
          store.meter.unitsLeft,
          unitsLeft - min(found.reduce(0) { $0 + $1.field.count + $1.value.count }, unitsLeft)))
    }
    if let probed = try sampler.probed(count, mayRepeat: mayRepeat, &store) {
      found = probed
    } else {
      found = try sampler.ranked(count, mayRepeat: mayRepeat, &store)
    }
    return found
  }

  // MARK: - Probing

  /// Returns nil if a pass over all members is cheaper.
  private mutating func probed(_ count: Int, mayRepeat: Bool, _ store: inout Keyspace)
    throws(CommandError) -> [Member]?
  {
    let drawCost = looseCount > bucketedCount ? 4 * Self.cellCountMin : Self.lookupCost + 1
    guard count <= budget / drawCost else { return nil }
    var (found, seen) = ([Member](), Set<Bytes>())
    while found.count < count {
      let isLoose = random.below(bucketedCount + looseCount) >= bucketedCount
      guard let member = try draw(isLoose: isLoose, &store) else { return nil }
      guard mayRepeat || count == 1 || seen.insert(member.field).inserted else { continue }
      found.append(try kept(member, isLoose: isLoose, &store))
    }
    return found
  }

  /// Returns a loose member, or one of a bucket; nil if the budget ends first.
  ///
  /// The first probe is accepted with its density as the chance, which gives each cell its share up to a density of 1. That is
  /// nearly always the end. The other draws belong to the denser cells, in proportion to their surplus. Surplus and shortfall are equal
  /// over all cells, so probing goes on while much more shortfall has been seen. Otherwise, a narrow, crowded range would be missed.
  private mutating func draw(isLoose: Bool, _ store: inout Keyspace) throws(CommandError) -> Member? {
    var (chosen, surplus, shortfall) = (Member?.none, 0.0, 0.0)
    while budget > 0 {
      let place = random.next() >> 16
      let (member, density) = try isLoose ? probeLoose(at: place, &store) : probeBucket(at: place, &store)
      if shortfall == 0, random.fraction() < density { return member }
      guard density > 1 else {
        shortfall += 1 - density
        continue
      }
      surplus += density - 1
      if random.fraction() * surplus < density - 1 { chosen = member }
      if 2 * surplus >= shortfall { return chosen }
    }
    return nil
  }

  private static func density(of count: Int, in cell: BucketHashRange, among total: Int) -> Double {
    Double(count) * Double(1 << cell.depth) / Double(total)
  }

  /// Returns a random member of the bucket at a place.
  private mutating func probeBucket(at place: UInt64, _ store: inout Keyspace)
    throws(CommandError) -> (member: Member?, density: Double)
  {
    budget -= Self.lookupCost
    let bucket = try bucket(BucketDepthSearch(for: place, in: collection.buckets), &store)
    let count = bucket.count
    guard count > 0 else { return (nil, 0) }
    return (
      Self.member(random.below(count), of: bucket),
      Self.density(of: count, in: bucket.span, among: bucketedCount)
    )
  }

  /// Returns a random loose member near a place, without its value.
  private mutating func probeLoose(at place: UInt64, _ store: inout Keyspace)
    throws(CommandError) -> (member: Member?, density: Double)
  {
    let depth = 63 - max(looseCount / Self.cellCountMin, 1).leadingZeroBitCount
    let cell = BucketHashRange(around: place, depth: min(depth, BucketHashRange.depthMax))
    var (chosen, count, numbers) = (ArraySlice<UInt8>?.none, 0, random)
    try visitLoose(in: cell, &store) { field in
      count += 1
      if numbers.below(count) == 0 { chosen = field }
      return true
    }
    (random, budget) = (numbers, budget - Self.lookupCost - count)
    return (
      chosen.map { (field: Bytes($0), value: []) }, Self.density(of: count, in: cell, among: looseCount)
    )
  }

  // MARK: - One pass

  /// Draws ranks, and finds their members in one pass. The members of buckets have the lower ranks.
  private mutating func ranked(_ count: Int, mayRepeat: Bool, _ store: inout Keyspace)
    throws(CommandError) -> [Member]
  {
    try store.meter.charge(count * WorkMeter.visitUnits)
    var (ranks, seen) = ([Int](), Set<Int>())
    while ranks.count < count {
      let rank = random.below(bucketedCount + looseCount)
      if mayRepeat || seen.insert(rank).inserted { ranks.append(rank) }
    }
    var waiting = ranks.indices.sorted { ranks[$0] < ranks[$1] }[...]
    var found = [Member?](repeating: nil, count: count)
    var (place, first) = (UInt64(0), 0)
    while let next = waiting.first, ranks[next] < bucketedCount, place < StoredCollection.placesEnd {
      let bucket = try bucket(BucketDepthSearch(startingAt: place), &store)
      let end = first + bucket.count
      while let draw = waiting.first, ranks[draw] < min(end, bucketedCount) {
        found[draw] = try kept(Self.member(ranks[draw] - first, of: bucket), isLoose: false, &store)
        waiting.removeFirst()
      }
      (place, first) = (bucket.span.end, end)
    }
    // Only a damaged table has fewer members than it counts.
    waiting = waiting.drop { ranks[$0] < bucketedCount }
    for (draw, field) in zip(waiting, try looseFields(at: waiting.map { ranks[$0] - bucketedCount }, &store))
    {
      found[draw] = try kept((field, []), isLoose: true, &store)
    }
    return found.compactMap { $0 }
  }

  /// Returns the loose members with some ascending ranks.
  private func looseFields(at ranks: [Int], _ store: inout Keyspace) throws(CommandError) -> [Bytes] {
    guard !ranks.isEmpty else { return [] }
    var (fields, rank, bytes) = ([Bytes](), 0, 0)
    let limit = store.meter.memoryLimit
    try visitLoose(in: .all, &store) { field throws(CommandError) in
      while fields.count < ranks.count, ranks[fields.count] == rank {
        bytes += field.count
        try limit.check(bytes)
        fields.append(Bytes(field))
      }
      rank += 1
      return fields.count < ranks.count
    }
    return fields
  }

  // MARK: - Reading

  private func bucket(_ search: BucketDepthSearch, _ store: inout Keyspace)
    throws(CommandError) -> CollectionMemberBucket
  {
    try store.noteVisits(units: WorkMeter.lookupUnits / 2, keptBytes: 0)
    return try BucketReader.bucket(search, in: collection, &store)
  }

  private static func member(_ index: Int, of bucket: CollectionMemberBucket) -> Member {
    bucket.page.bytes.lend {
      var reader = LeafReader(bytes: $0, offset: 1)
      reader.skip(index)
      let entry = reader.next()
      return (entry.key.part(from: StoredCollection.hashBytes).array, entry.value.array)
    }
  }

  private func visitLoose(
    in cell: BucketHashRange, _ store: inout Keyspace,
    _ visit: (ArraySlice<UInt8>) throws(CommandError) -> Bool
  ) throws(CommandError) {
    let offset = collection.restOffset + StoredCollection.hashBytes
    let upper = cell.end < StoredCollection.placesEnd ? StoredCollection.bytes(ofPlace: cell.end) : nil
    try store.visitStored(
      .members, of: collection, from: StoredCollection.bytes(ofPlace: cell.start), to: upper, valueBytes: 0,
      isKept: false
    ) { stored, _ throws(CommandError) in try visit(stored.dropFirst(offset)) }
  }

  /// Counts a member of the result toward the command's memory, and gives a loose one its value.
  private func kept(_ member: Member, isLoose: Bool, _ store: inout Keyspace) throws(CommandError) -> Member {
    let bytes = member.field.count + member.value.count
    try store.noteVisits(units: bytes, keptBytes: bytes)
    guard isLoose, collection.kind != .set else { return member }
    guard let value = try store.member(collection.stored(member: member.field)) else {
      throw .damagedCollection
    }
    return (member.field, value)
  }
}
