import RaftCore

// Access to the members of hashes, sets, and sorted sets regardless of their order.

extension Keyspace {
  /// Returns all members with their values. The members of a set have an empty value.
  mutating func members(of collection: StoredCollection) throws(CommandError) -> [(
    field: Bytes, value: Bytes
  )] {
    var (found, bytes) = ([(field: Bytes, value: Bytes)](), 0)
    try visit(.members, of: collection) { rest, value throws(CommandError) in
      bytes += rest.count + value.count
      guard bytes <= AnswerLimit.replyBytes else { throw AnswerLimit.tooLong }
      found.append((Bytes(rest.dropFirst(StoredCollection.hashBytes)), value))
      return true
    }
    return found
  }
}

/// The options of HSCAN, SSCAN, and ZSCAN after the cursor.
private struct MemberScanOptions {
  private(set) var pattern: GlobPattern?
  private(set) var count = 10
  private static let countMax = 4_096

  init(_ call: CommandCall) throws(CommandError) {
    for index in stride(from: 3, to: call.count, by: 2) {
      guard index + 1 < call.count else { throw .syntax }
      switch call.option(index) {
      case "MATCH": pattern = GlobPattern(call[index + 1])
      case "COUNT":
        let number = try call.integer(index + 1)
        guard number > 0 else { throw .syntax }
        count = Int(min(number, Int64(Self.countMax)))
      default: throw .syntax
      }
    }
  }
}

extension CommandInterpreter {
  /// Returns a page of members. The cursor is the position of the next member in a fixed order, so the scan
  /// misses no member, whatever is added or removed in the meantime.
  static func scanMembers(
    _ kind: StoredValue.Kind, _ call: CommandCall, _ store: inout Store,
    _ shown: (_ member: Bytes, _ value: Bytes) -> [Reply]
  ) throws(CommandError) -> Reply {
    try store.meter.charge(GlobPattern.work(toRead: call.arguments))
    guard let cursor = scanCursor(call[2]) else { throw CommandError("ERR invalid cursor") }
    guard let collection = try store.collection(kind, call.key, in: call.namespace) else {
      return .array([.bulk("0"), .array([])])
    }
    let options = try MemberScanOptions(call)
    guard cursor < StoredCollection.placesEnd else { return .array([.bulk("0"), .array([])]) }
    // Redis returns small collections in one page, and programs rely on that.
    let count = collection.isLarge ? options.count : .max
    var (visited, last, next) = (0, Bytes(), UInt64(0))
    var found: [(member: Bytes, value: Bytes)] = []
    try store.visit(.members, of: collection, from: StoredCollection.bytes(ofPlace: cursor)) {
      rest, value in
      let place = Bytes(rest.prefix(StoredCollection.hashBytes))
      if visited >= count, place != last {
        next = place.reduce(0) { $0 << 8 | UInt64($1) }
        return false
      }
      (visited, last) = (visited + 1, place)
      found.append((Bytes(rest.dropFirst(StoredCollection.hashBytes)), value))
      return true
    }
    // Only the store's own meter may reject a command, because later commands are then sent again.
    var items = LimitedList()
    for (member, value) in found {
      if let pattern = options.pattern, try !pattern.matches(member, charging: &store.meter) { continue }
      if kind == .sortedSet { try store.meter.charge(score: Keyspace.score(value)) }
      for item in shown(member, value) { try items.append(item) }
    }
    return .array([.bulk("\(next)"), .array(items.items)])
  }

  // MARK: - Random members

  /// Answers HRANDFIELD, SRANDMEMBER, and ZRANDMEMBER with one member, or with as many as the optional count.
  /// If the count is negative, members may repeat.
  ///
  /// - Parameter detail: Returns the additional information about a member, given its value; nil if there is
  ///   none.
  static func randomMembers(
    _ kind: StoredValue.Kind, _ call: CommandCall, _ store: inout Store, _ detail: (Bytes) -> Reply?
  ) throws(CommandError) -> Reply {
    let wanted = call.count > 2 ? try call.integer(2) : nil
    if let wanted, abs(Int64.min / 2 + 1) < wanted.magnitude { throw outOfRange }
    guard let collection = try store.collection(kind, call.key, in: call.namespace) else {
      return wanted == nil ? .null : .array([])
    }
    guard let wanted else {
      return try store.chosen(from: collection, 1).first.map { .bulk($0.field) } ?? .null
    }
    let mayRepeat = wanted < 0
    let chosen = try store.chosen(from: collection, Int(wanted.magnitude), mayRepeat: mayRepeat)
    if kind == .sortedSet, call.count > 3 {
      // The score is formatted again each time that a member repeats.
      try store.meter.charge(max(chosen.count - collection.count, 0) * WorkMeter.visitUnits)
    }
    var items = LimitedList()
    var pairs: [Reply.Pair] = []
    for (field, value) in chosen {
      try items.append(.bulk(field))
      guard let extra = detail(value) else { continue }
      // Values count towards the size of the answer too.
      try items.append(extra)
      pairs.append(.init(.bulk(field), extra))
    }
    return pairs.isEmpty ? .array(items.items) : .pairs(pairs)
  }

  private static var outOfRange: CommandError { CommandError("ERR value is out of range") }
}

extension Keyspace {
  /// The maximum size of a collection for which random members are always picked from the full list.
  private static var drawnFromAllMax: Int { 1_024 }

  /// Returns random members. If the command is in the log, the choice depends on its position there.
  mutating func chosen(
    from collection: StoredCollection, _ count: Int, mayRepeat: Bool = false
  ) throws(CommandError) -> [(field: Bytes, value: Bytes)] {
    guard count > 0 else { return [] }
    var random = try draws()
    if collection.count <= Self.drawnFromAllMax || !mayRepeat && count >= collection.count / 8 {
      var all = try members(of: collection)
      guard !all.isEmpty else { return [] }
      guard !mayRepeat else {
        // A short request can ask for any number of members.
        try meter.charge(min(count, WorkMeter.unitsMax / 128) * 128)
        return (0..<count).map { _ in all[random.below(all.count)] }
      }
      for place in 0..<min(count, all.count - 1) {
        all.swapAt(place, place + random.below(all.count - place))
      }
      return Array(all.prefix(count))
    }
    var (found, seen) = ([(field: Bytes, value: Bytes)](), Set<Bytes>())
    var misses = 0
    while found.count < count {
      let before = found.count
      // Popping leaves wide gaps, and most draws then hit the few members behind them. The last draw takes
      // all missing members in a row.
      let isFinalDraw = misses > 8 + count / 4
      try visitMembers(of: collection, from: random.next() >> 16) { field, value in
        if mayRepeat || seen.insert(field).inserted { found.append((field, value)) }
        return isFinalDraw && found.count < count
      }
      if isFinalDraw { break }
      if found.count == before { misses += 1 }
    }
    return found
  }

  /// Visits the members from a position on, until `visit` returns false. After the last member, it continues with
  /// the first one.
  private mutating func visitMembers(
    of collection: StoredCollection, from place: UInt64, _ visit: (Bytes, Bytes) -> Bool
  ) throws(CommandError) {
    var isGoingOn = true
    for lower in [StoredCollection.bytes(ofPlace: place), []] where isGoingOn {
      try self.visit(.members, of: collection, from: lower) { rest, value in
        isGoingOn = visit(Bytes(rest.dropFirst(StoredCollection.hashBytes)), value)
        return isGoingOn
      }
    }
  }

  /// Returns a source of random numbers, which is different for each command.
  private mutating func draws() throws(CommandError) -> Draws {
    var seed: Bytes = []
    for number in [revision, time, walk?.draw() ?? UInt64(meter.units)] { seed.append(littleEndian: number) }
    return Draws(state: ByteHash.hash(seed, seed: 1))
  }
}

/// A sequence of pseudorandom numbers with a given seed.
private struct Draws {
  var state: UInt64

  mutating func next() -> UInt64 {
    state &+= 0x9E37_79B9_7F4A_7C15
    var mixed = (state ^ state >> 30) &* 0xBF58_476D_1CE4_E5B9
    mixed = (mixed ^ mixed >> 27) &* 0x94D0_49BB_1331_11EB
    return mixed ^ mixed >> 31
  }

  mutating func below(_ end: Int) -> Int { Int(next() % UInt64(max(end, 1))) }
}
