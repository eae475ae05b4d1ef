import RaftCore

/// The commands for streams, except those for groups.
enum StreamCommands {
  static let all: [CommandInfo] = [
    CommandInfo("xadd", -5, "write denyoom fast @stream", keys: .one, run: addEntry),
    CommandInfo("xtrim", -4, "write @stream", keys: .one, run: trimStream),
    CommandInfo("xdel", -3, "write fast @stream", keys: .one, run: deleteEntries),
    CommandInfo(
      "xlen", 2, "readonly fast @stream", keys: .one,
      run: { call, store throws(CommandError) in
        .integer(try CommonCollectionCommands.count(.stream, call, &store))
      }),
    CommandInfo(
      "xrange", -4, "readonly @stream", keys: .one,
      run: { call, store throws(CommandError) in try entries(call, isReversed: false, &store) }),
    CommandInfo(
      "xrevrange", -4, "readonly @stream", keys: .one,
      run: { call, store throws(CommandError) in try entries(call, isReversed: true, &store) }),
    CommandInfo("xsetid", -3, "write denyoom fast @stream", keys: .one, run: setLastID),
  ]

  static func stream(
    _ key: some ByteString, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> StoredStream? {
    try StoredStream.find(key, in: call.namespace, &store)
  }

  // MARK: - Trimming

  /// The options MAXLEN and MINID.
  private struct Trimming {
    var countMax: Int?
    var lowest: StreamID?
    /// Whether a few more entries may remain.
    var isLoose = false
    var limit: Int?
    var policy: StreamReferencePolicy?

    /// Parses the options at `index`, and advances it. Returns false if there are none.
    mutating func take(_ call: CommandCall, _ index: inout Int) throws(CommandError) -> Bool {
      let word = call.option(index)
      if policy == nil, call.rules.followsRedis88, let named = StreamReferencePolicy(rawValue: word) {
        (policy, index) = (named, index + 1)
        return true
      }
      if word == "LIMIT", index + 1 < call.count {
        let number = try call.integer(index + 1)
        guard number >= 0 else { throw CommandError("ERR The LIMIT argument must be >= 0.") }
        limit = Int(number)
        index += 2
        return true
      }
      guard word == "MAXLEN" || word == "MINID", index + 1 < call.count else { return false }
      guard countMax == nil, lowest == nil else {
        throw CommandError("ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
      }
      index += 1
      if index + 1 < call.count, case let sign = call.option(index), sign == "~" || sign == "=" {
        isLoose = sign == "~"
        index += 1
      }
      if word == "MAXLEN" {
        let number = try call.integer(index)
        guard number >= 0 else { throw CommandError("ERR The MAXLEN argument must be >= 0.") }
        countMax = Int(number)
      } else {
        lowest = try StreamID(call.arguments.slice(index))
      }
      index += 1
      return true
    }

    func check() throws(CommandError) {
      guard limit == nil || isLoose else {
        throw CommandError("ERR syntax error, LIMIT cannot be used without the special ~ option")
      }
    }
  }

  /// Removes the oldest entries, and returns their number.
  ///
  /// - Parameter addedBytes: The size of the entry that the command has added; nil for none.
  private static func trim(
    _ stream: inout StoredStream, _ trimming: Trimming, addedBytes: Int? = nil, _ store: inout Keyspace
  ) throws(CommandError) -> Int {
    var excess = trimming.countMax.map { max(0, stream.count - $0) } ?? 0
    if let lowest = trimming.lowest { excess = try stream.entries.rank(of: lowest.place, &store) }
    if let policy = trimming.policy, policy != .leavePending {
      if trimming.isLoose { excess = stream.limitedTrimCount(of: excess, limit: trimming.limit) }
      return try stream.removeOldest(excess, before: trimming.lowest, by: policy, &store)
    }
    if trimming.isLoose {
      excess = try stream.approximateTrimCount(
        of: excess, limit: trimming.limit, addedBytes: addedBytes, &store)
    }
    try stream.removeFirst(excess, &store)
    return excess
  }

  private static func trimStream(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    var (trimming, index) = (Trimming(), 2)
    while index < call.count { guard try trimming.take(call, &index) else { throw .syntax } }
    guard trimming.countMax != nil || trimming.lowest != nil else { throw .syntax }
    try trimming.check()
    guard var stream = try stream(call.key, call, &store) else { return .integer(0) }
    let removed = try trim(&stream, trimming, &store)
    if removed > 0 { try stream.save(&store) }
    return .integer(Int64(removed))
  }

  // MARK: - Adding

  private static func addEntry(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    var (trimming, index, makesStream) = (Trimming(), 2, true)
    var message = IdempotentMessage()
    // Options begin with a letter.
    while index < call.count, call.arguments.slice(index).first ?? 0 >= UInt8(ascii: "A") {
      if call.option(index) == "NOMKSTREAM" {
        makesStream = false
        index += 1
      } else if try !trimming.take(call, &index), try !message.take(call, &index) {
        break
      }
    }
    try trimming.check()
    let fields = call.count - index - 1
    guard fields >= 2, fields % 2 == 0 else { throw call.wrongArity }
    let request = try RequestedID(call.arguments.slice(index))
    try message.check(hasID: !request.isAny)
    let found = try stream(call.key, call, &store)
    guard found != nil || makesStream && !(message.isReplayed && request.isAny) else { return .null }
    var stream = try found.orNew(call.key, in: call.namespace, &store)
    var producers = message.isGiven ? try StreamProducerHistory(of: stream, &store) : nil
    let name = try message.name(call, fieldsFrom: index + 1, &store.meter)
    if message.isReplayed {
      // The source has decided by its own clock whether it's a repetition, and then passes on no new ID.
      guard case .whole(let id) = request, id > stream.state.last else { return .null }
    } else if let name, let first = try producers?.repetition(of: name, &store) {
      return first.reply
    }
    let id = try request.id(after: stream.state.last, at: store.date)
    if let name { try producers?.add(name, as: id, &store) }
    let entry = StreamEntryCodec.encoded(call.arguments, from: index + 1)
    try stream.append(entry, as: id, &store)
    if try trim(&stream, trimming, addedBytes: entry.count, &store) > 0 { store.command = "xadd|xtrim" }
    try stream.save(&store)
    return id.reply
  }

  /// The ID that a client requests for an entry. It's either complete, or only a time, or generated.
  private enum RequestedID {
    case whole(StreamID)
    case time(UInt64)
    case any

    var isAny: Bool { if case .any = self { true } else { false } }

    init(_ text: ArraySlice<UInt8>) throws(CommandError) {
      if text.elementsEqual("*".utf8) {
        self = .any
      } else if text.suffix(2).elementsEqual("-*".utf8) {
        guard let time = StreamID.whole(text.dropLast(2)) else { throw StreamID.invalid }
        self = .time(time)
      } else {
        let id = try StreamID(text)
        guard id > .zero else { throw CommandError("ERR The ID specified in XADD must be greater than 0-0") }
        self = .whole(id)
      }
    }

    func id(after last: StreamID, at now: UInt64) throws(CommandError) -> StreamID {
      guard let next = last.next else {
        throw CommandError("ERR The stream has exhausted the last possible ID, unable to add more items")
      }
      let id: StreamID =
        switch self {
        case .whole(let id): id
        case .any: now > last.time ? StreamID(time: now) : next
        case .time(let time): time == last.time ? next : StreamID(time: time, number: time == 0 ? 1 : 0)
        }
      // The ID after the last one of a millisecond belongs to the next millisecond.
      var isOfTime = true
      if case .time(let time) = self { isOfTime = id.time == time }
      guard id > last, isOfTime else {
        throw CommandError("ERR The ID specified in XADD is equal or smaller than the target stream top item")
      }
      return id
    }
  }

  // MARK: - Reading

  /// Returns the range of places between two IDs. Either of them may be open or exclusive.
  static func places(
    _ lower: ArraySlice<UInt8>, _ upper: ArraySlice<UInt8>
  ) throws(CommandError) -> SortedIndexKeyRange {
    func bound(_ text: ArraySlice<UInt8>, isLower: Bool) throws(CommandError) -> StreamID {
      if text.elementsEqual("-".utf8) { return .zero }
      if text.elementsEqual("+".utf8) { return .last }
      let isIncluded = text.first != UInt8(ascii: "(")
      let id = try StreamID(isIncluded ? text : text.dropFirst(), missing: isLower ? 0 : .max)
      guard !isIncluded else { return id }
      guard let other = isLower ? id.next : id.previous else {
        throw CommandError("ERR invalid \(isLower ? "start" : "end") ID for the interval")
      }
      return other
    }
    let (start, end) = (try bound(lower, isLower: true), try bound(upper, isLower: false))
    return SortedIndexKeyRange(lower: start.place, upper: end.place + [0])
  }

  private static func entries(
    _ call: CommandCall, isReversed: Bool, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    let places = try places(
      call.arguments.slice(isReversed ? 3 : 2), call.arguments.slice(isReversed ? 2 : 3))
    var limit = Int.max
    if call.count > 4 {
      guard call.count == 6, call.option(4) == "COUNT" else { throw .syntax }
      limit = Int(max(try call.integer(5), 0))
    }
    guard let stream = try stream(call.key, call, &store) else { return .array([]) }
    guard limit > 0 else { return .nullArray }
    let found =
      isReversed
      ? try stream.entries.lastRecords(at: places, limit: limit, &store)
      : try stream.entries.records(at: places, limit: limit, &store)
    return .array(try StreamEntryCodec.replies(for: found, &store.meter))
  }

  // MARK: - Deleting

  private static func deleteEntries(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply
  {
    var ids: [StreamID] = []
    guard var stream = try stream(call.key, call, &store) else { return .integer(0) }
    for index in 2..<call.count { ids.append(try StreamID(call.arguments.slice(index))) }
    var removed: Int64 = 0
    for id in ids where try stream.remove(id, &store) { removed += 1 }
    if removed > 0 { try stream.save(&store) }
    return .integer(removed)
  }

  private static func setLastID(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let id = try StreamID(call.arguments.slice(2))
    var (added, deleted): (Int64?, StreamID?)
    var index = 3
    while index < call.count {
      switch call.option(index) {
      case "ENTRIESADDED" where index + 1 < call.count:
        added = try call.integer(index + 1)
        guard added ?? 0 >= 0 else { throw CommandError("ERR entries_added must be positive") }
      case "MAXDELETEDID" where index + 1 < call.count:
        deleted = try StreamID(call.arguments.slice(index + 1))
      default: throw .syntax
      }
      index += 2
    }
    guard var stream = try stream(call.key, call, &store) else { throw .noSuchKey }
    let top = try stream.entries.lastRecords(at: SortedIndexKeyRange(), limit: 1, &store).first.map {
      StreamID($0.place)
    }
    guard top.map({ id >= $0 }) ?? true else {
      throw CommandError("ERR The ID specified in XSETID is smaller than the target stream top item")
    }
    guard deleted.map({ id >= $0 }) ?? true else {
      throw CommandError("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
    }
    guard added.map({ $0 >= Int64(stream.count) }) ?? true else {
      throw CommandError("ERR The entries_added specified in XSETID is smaller than the target stream length")
    }
    try stream.setLast(id, &store)
    if let added { stream.state.added = UInt64(added) }
    if let deleted { stream.state.deleted = deleted }
    try stream.save(&store)
    return .ok
  }
}
