import RaftCore

/// XREAD and XREADGROUP. With BLOCK, they wait for entries. If there are none, the commands reply with the
/// IDs after which the client waits. This replaces `$`, which stands for the latest entry and would have
/// another meaning when the command runs again.
enum StreamReadCommands {
  static let all: [CommandInfo] = [
    CommandInfo("xread", -4, "readonly blocking @stream", keys: .behindStreams, run: readStreams),
    CommandInfo("xreadgroup", -7, "write blocking @stream", keys: .behindStreams, run: readForGroup),
  ]

  /// The arguments of both commands.
  struct XReadArguments {
    var limit = Int.max
    /// The time to wait in milliseconds; nil for no wait.
    var timeout: UInt64?
    var group: (name: Bytes, consumer: Bytes)?
    var isAcknowledged = false
    var claim: IdleEntryClaim?
    var keys: [Bytes] = []
    /// The position of the first ID. There is one for each key.
    var first = 0

    init(_ call: CommandCall) throws(CommandError) {
      var index = 1
      words: while index < call.count {
        let left = call.count - index - 1
        switch call.option(index) {
        case "COUNT" where left >= 1:
          let number = try call.integer(index + 1)
          limit = number > 0 ? Int(number) : .max
          index += 2
        case "BLOCK" where left >= 1:
          guard let number = NumberText.integer(call.arguments.slice(index + 1)) else {
            throw CommandError("ERR timeout is not an integer or out of range")
          }
          guard number >= 0 else { throw CommandError("ERR timeout is negative") }
          timeout = UInt64(number)
          index += 2
        case "GROUP" where left >= 2 && call.info.isWrite:
          group = (call[index + 1], call[index + 2])
          index += 3
        case "CLAIM" where left >= 1 && call.rules.followsRedis88:
          claim = try IdleEntryClaim(call, wordAt: index + 1)
          index += 2
        case "NOACK" where call.info.isWrite:
          isAcknowledged = true
          index += 1
        case "STREAMS" where left >= 1:
          index += 1
          break words
        default: throw .syntax
        }
      }
      let count = call.count - index
      guard count > 0 else { throw .syntax }
      guard count % 2 == 0 else {
        let name = call.rules.followsRedis74 ? "'\(call.info.name)'" : call.info.name.uppercased()
        throw CommandError(
          "ERR Unbalanced \(name) list of streams: for each stream key an ID or '\(call.info.isWrite ? ">" : "$")' "
            + "must be specified.")
      }
      guard group != nil || !call.info.isWrite else {
        throw CommandError("ERR Missing GROUP option for XREADGROUP")
      }
      keys = call.arguments[index..<index + count / 2].map { $0 }
      first = index + count / 2
    }
  }

  private static func answer(
    _ found: [Reply.Pair], _ request: XReadArguments, waitingFrom ids: [String]
  ) -> Reply {
    guard found.isEmpty else { return .streams(found) }
    return request.timeout == nil ? .nullArray : .waiting(from: ids, retryingAfter: request.claim?.delay)
  }

  private static func readStreams(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    let request = try XReadArguments(call)
    var (found, ids) = ([Reply.Pair](), [String]())
    for (place, key) in request.keys.enumerated() {
      let word = call.arguments.slice(request.first + place)
      guard !word.elementsEqual(">".utf8) else {
        throw CommandError(
          "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."
        )
      }
      let stream = try StreamCommands.stream(key, call, &store)
      let last = stream?.state.last ?? .zero
      let id = try position(word, in: stream, &store) ?? last
      ids.append(id.text)
      guard let stream, id < last, let next = id.next else { continue }
      let records = try stream.entries.records(
        at: SortedIndexKeyRange(lower: next.place), limit: request.limit, &store)
      if !records.isEmpty {
        found.append(.init(.bulk(key), .array(try StreamEntryCodec.replies(for: records, &store.meter))))
      }
    }
    return answer(found, request, waitingFrom: ids)
  }

  /// Returns the ID after which XREAD reads; nil for the stream's last ID.
  private static func position(_ word: ArraySlice<UInt8>, in stream: StoredStream?, _ store: inout Keyspace)
    throws(CommandError) -> StreamID?
  {
    if word.elementsEqual("$".utf8) { return nil }
    guard word.elementsEqual("+".utf8), store.rules.readsLastEntry else { return try StreamID(word) }
    let newest = try stream?.entries.lastRecords(at: SortedIndexKeyRange(), limit: 1, &store).first
    return newest.flatMap { StreamID($0.place).previous }
  }

  private static func readForGroup(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    var request = try XReadArguments(call)
    guard let (name, consumer) = request.group else { throw .syntax }
    var bytesLeft = deliveryBytesMax
    var (found, ids) = ([Reply.Pair](), [String]())
    for (place, key) in request.keys.enumerated() {
      let word = call.arguments.slice(request.first + place)
      let (stream, group) = try StreamGroupCommands.group(name, key, call, &store)
      if word.elementsEqual("$".utf8) || word.elementsEqual("+".utf8) && store.rules.followsRedis74 {
        let id = String(decoding: word, as: UTF8.self)
        throw CommandError(
          "ERR The \(id) ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by "
            + "specifying a proper ID, or use the > ID to get new messages. The \(id) ID would just return an empty result set."
        )
      }
      let isNew = word.elementsEqual(">".utf8)
      let start = isNew ? StreamID.zero : try StreamID(word)
      if request.timeout != nil { ids.append(String(decoding: word, as: UTF8.self)) }
      guard isNew else {
        try stream.see(consumer, of: group, isServed: false, &store)
        found.append(
          .init(.bulk(key), try history(of: consumer, after: start, group, stream, request, &store)))
        continue
      }
      let entries = try deliver(to: consumer, of: group, stream, &request, &bytesLeft, &store)
      if !entries.isEmpty { found.append(.init(.bulk(key), .array(entries))) }
    }
    return answer(found, request, waitingFrom: ids)
  }

  /// The size at which a delivery ends, even if the client has asked for more. Counter-example to rejecting a larger
  /// one: consumers that read without COUNT fall behind once, and never get another entry.
  private static let deliveryBytesMax = ReplySizeLimit.entryBytes / 4 * 3
  /// The bytes counted per entry in addition to its contents. This limits a delivery to about 14,000 entries.
  private static let deliveryOverheadBytes = 400

  /// Counts an entry toward the size of a delivery, and returns whether it's included. The first one is, whatever its size.
  private static func fits(bytes: Int, words: Int, _ bytesLeft: inout Int) -> Bool {
    let isFirst = bytesLeft == deliveryBytesMax
    bytesLeft -= deliveryOverheadBytes + bytes + words * Reply.overheadBytes
    return bytesLeft >= 0 || isFirst
  }

  /// Gives a consumer the idle entries that it claims, and then the next ones of its group.
  private static func deliver(
    to consumer: Bytes, of group: StreamConsumerGroup, _ stream: StoredStream,
    _ request: inout XReadArguments,
    _ bytesLeft: inout Int, _ store: inout Keyspace
  ) throws(CommandError) -> [Reply] {
    var (group, pending) = (group, StreamPendingEntryList(of: group, in: stream))
    let (nameBytes, limit, claims) = (group.name.count + consumer.count, request.limit, request.claim != nil)
    let claimed =
      try request.claim?.take(upTo: limit, from: &pending, in: stream, for: consumer, &store) {
        fits(bytes: nameBytes + $0.count, words: StreamEntryCodec.wordCount($0), &bytesLeft)
      } ?? []
    let (records, hasEarlier) = try nextEntries(
      of: group, stream, upTo: limit - claimed.count, nameBytes: nameBytes, &bytesLeft, &store)
    let (ids, now) = (records.map { StreamID($0.place) }, store.time)
    let becomePending = !ids.isEmpty && !request.isAcknowledged
    if !ids.isEmpty {
      try stream.advance(&group, past: ids, hasEarlier: hasEarlier, &store)
      try stream.save(group, &store)
    }
    if becomePending {
      try pending.deliver(ids.map { StreamPendingEntry($0, consumer: consumer, time: now, count: 1) }, &store)
    }
    if becomePending || claims { try pending.save(&store) }
    guard !ids.isEmpty || !claimed.isEmpty else {
      try stream.seeInVain(consumer, of: group, &store)
      return []
    }
    try stream.see(consumer, of: group, isServed: becomePending || !claimed.isEmpty, &store)
    let replies = try StreamEntryCodec.replies(for: records, &store.meter)
    return claims ? claimed + replies.map { IdleEntryClaim.reply($0) } : replies
  }

  /// Returns the entries that a group gets next.
  private static func nextEntries(
    of group: StreamConsumerGroup, _ stream: StoredStream, upTo limit: Int, nameBytes: Int,
    _ bytesLeft: inout Int,
    _ store: inout Keyspace
  ) throws(CommandError) -> (records: [SortedIndexRecord], hasEarlier: Bool?) {
    guard bytesLeft >= 0, limit > 0, let next = group.last.next else { return ([], nil) }
    var records: [SortedIndexRecord] = []
    var words = 0
    let hasEarlier = try stream.visitEntries(from: next, &store) { place, value in
      let count = StreamEntryCodec.wordCount(value)
      words += count
      if fits(bytes: nameBytes + value.count, words: count, &bytesLeft) {
        records.append(SortedIndexRecord(place: place.array, value: value.array))
      }
      return bytesLeft >= 0 && records.count < limit
    }
    try store.meter.charge(8 * words)
    return (records, hasEarlier)
  }

  /// Returns the entries that a consumer has received but not acknowledged, which counts as another delivery.
  ///
  /// Counter-example to only reading them: an entry crashes its consumer at each start, and never reaches the number of
  /// deliveries at which the application sets it aside.
  private static func history(
    of consumer: Bytes, after start: StreamID, _ group: StreamConsumerGroup, _ stream: StoredStream,
    _ request: XReadArguments, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    guard let next = start.next else { return .array([]) }
    var pending = StreamPendingEntryList(of: group, in: stream)
    try pending.save(&store)
    let entries = try pending.entries(
      of: consumer, at: SortedIndexKeyRange(lower: next.place), limit: request.limit, &store)
    var replies: [Reply] = []
    for entry in entries {
      let reply = try stream.reply(for: entry.id, &store)
      replies.append(reply ?? .array([.bulk(entry.id.text), .nullArray]))
      guard reply != nil, store.rules.followsRedis74 else { continue }
      try pending.set(entry.delivered(to: consumer, at: store.time), replacing: entry, &store)
    }
    if group.progress.timed != nil { try pending.save(&store) }
    return .array(replies)
  }

}
