import RaftCore
import RaftStateMachine

/// XINFO, which describes streams and groups.
enum StreamInfoCommands {
  static let all: [CommandInfo] = [
    CommandInfo(
      "xinfo", -2, "",
      subcommands: ["consumers", "groups", "stream"].map {
        CommandInfo(
          "xinfo|\($0)", $0 == "consumers" ? 4 : $0 == "groups" ? 3 : -3, "readonly @stream",
          keys: KeyPositions(first: 2, last: 2, step: 1))
      }, run: describeStream)
  ]

  private static func describeStream(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply
  {
    let info = call.info.part(for: call.arguments)
    guard info !== call.info else {
      throw CommandError(CommandTable.unknownSubcommand(call[1], of: call.info))
    }
    guard info.accepts(argumentCount: call.count) else { throw .arity(info.name) }
    guard let stream = try StreamCommands.stream(call[2], call, &store) else { throw .noSuchKey }
    switch call.option(1) {
    case "GROUPS":
      var groups: [Reply] = []
      for group in try stream.groups(&store) { groups.append(.map(try facts(of: group, stream, &store))) }
      return .array(groups)
    case "CONSUMERS":
      guard let group = try stream.group(call[3], &store) else { throw .noGroup(call[3], call[2]) }
      return .array(try consumers(of: group, stream, at: store.currentTime, &store))
    default:
      guard call.count > 3 else { return .map(try facts(of: stream, &store)) }
      guard call.option(3) == "FULL", call.count == 4 || call.count == 6 && call.option(4) == "COUNT" else {
        throw .syntax
      }
      let count = call.count == 6 ? try call.integer(5) : 10
      return .map(try allFacts(of: stream, limit: count > 0 ? Int(count) : count == 0 ? .max : 10, &store))
    }
  }

  private static func consumers(
    of group: StreamConsumerGroup, _ stream: StoredStream, at now: UInt64, _ store: inout Keyspace
  )
    throws(CommandError) -> [Reply]
  {
    let counts = try StreamPendingEntryList(of: group, in: stream).summary(&store).counts
    func age(_ time: UInt64?) -> Reply { .integer(time.map { Int64(clamping: now - min($0, now)) } ?? -1) }
    var replies: [Reply] = []
    for consumer in try stream.consumers(of: group, &store) {
      var facts: [Reply.Pair] = [
        .init(.bulk("name"), .bulk(consumer.name)),
        .init(.bulk("pending"), .integer(Int64(counts[consumer.name] ?? 0))),
        .init(.bulk("idle"), age(consumer.seen)),
      ]
      if store.rules.indexesConsumers {
        facts.append(.init(.bulk("inactive"), age(try stream.lastServed(consumer, of: group, &store))))
      }
      replies.append(.map(facts))
    }
    return replies
  }

  /// Returns the full description, with entries and groups instead of their numbers.
  private static func allFacts(
    of stream: StoredStream, limit: Int, _ store: inout Keyspace
  ) throws(CommandError) -> [Reply.Pair] {
    var groups: [Reply] = []
    let offset = store.timeOffset
    for group in try stream.groups(&store) {
      let pending = try StreamPendingEntryList(of: group, in: stream).summary(listing: limit, &store)
      var consumers: [Reply] = []
      for consumer in try stream.consumers(of: group, &store) {
        let own = pending.firstOwned[consumer.name] ?? []
        var facts: [Reply.Pair] = [
          .init(.bulk("name"), .bulk(consumer.name)),
          .init(.bulk("seen-time"), .integer(Int64(clamping: offset.date(of: consumer.seen)))),
          .init(.bulk("pel-count"), .integer(Int64(pending.counts[consumer.name] ?? 0))),
          .init(.bulk("pending"), .array(own.map { $0.reply(hasConsumer: false, offset) })),
        ]
        if store.rules.indexesConsumers {
          let time = try stream.lastServed(consumer, of: group, &store).map {
            Int64(clamping: offset.date(of: $0))
          }
          facts.insert(.init(.bulk("active-time"), .integer(time ?? -1)), at: 2)
        }
        consumers.append(.map(facts))
      }
      let known = try facts(of: group, stream, &store).filter {
        ![.bulk("consumers"), .bulk("pending")].contains($0.key)
      }
      var counts = [Reply.Pair(.bulk("pel-count"), .integer(Int64(pending.count)))]
      if store.rules.followsRedis88 {
        counts.append(.init(.bulk("nacked-count"), .integer(Int64(group.progress.releasedCount))))
      }
      groups.append(
        .map(
          known + counts + [
            .init(.bulk("pending"), .array(pending.first.map { $0.reply(hasConsumer: true, offset) })),
            .init(.bulk("consumers"), .array(consumers)),
          ]))
    }
    let records = try stream.entries.records(at: SortedIndexKeyRange(), limit: limit, &store)
    let entries = try StreamEntryCodec.replies(for: records, &store.meter)
    let left: [Reply] = [.bulk("groups"), .bulk("first-entry"), .bulk("last-entry")]
    return try facts(of: stream, &store).filter { !left.contains($0.key) } + [
      .init(.bulk("entries"), .array(entries)), .init(.bulk("groups"), .array(groups)),
    ]
  }

  private static func facts(of stream: StoredStream, _ store: inout Keyspace) throws(CommandError) -> [Reply
    .Pair]
  {
    let state = stream.state
    let first = try stream.entries.records(at: SortedIndexKeyRange(), limit: 1, &store).first
    let last = try stream.entries.lastRecords(at: SortedIndexKeyRange(), limit: 1, &store).first
    let ends = try StreamEntryCodec.replies(for: [first, last].compactMap { $0 }, &store.meter)
    let own: [Reply.Pair] = [
      .init(.bulk("length"), .integer(Int64(stream.count))),
      // Redis describes its tree here. This implementation has none, and reports a node for every 512
      // entries.
      .init(.bulk("radix-tree-keys"), .integer(Int64(stream.count / 512 + 1))),
      .init(.bulk("radix-tree-nodes"), .integer(Int64(stream.count / 512 + 2))),
      .init(.bulk("last-generated-id"), .bulk(state.last.text)),
      .init(.bulk("max-deleted-entry-id"), .bulk(state.deleted.text)),
      .init(.bulk("entries-added"), .integer(Int64(clamping: state.added))),
      .init(.bulk("recorded-first-entry-id"), .bulk(first.map { StreamID($0.place).text } ?? "0-0")),
    ]
    return try own + producerFacts(of: stream, &store) + [
      .init(.bulk("groups"), .integer(Int64(try stream.groups(&store).count))),
      .init(.bulk("first-entry"), ends.first ?? .null),
      .init(.bulk("last-entry"), ends.last ?? .null),
    ]
  }

  private static func producerFacts(of stream: StoredStream, _ store: inout Keyspace) throws(CommandError)
    -> [Reply.Pair]
  {
    guard store.rules.followsRedis88 else { return [] }
    let summary = try StreamProducerHistory(of: stream, &store).currentSummary(&store)
    let numbers: KeyValuePairs = [
      "idmp-duration": summary.seconds, "idmp-maxsize": summary.countMax,
      "pids-tracked": summary.producerCount,
      "iids-tracked": summary.messageCount, "iids-added": summary.added, "iids-duplicates": summary.repeated,
    ]
    return numbers.map { .init(.bulk($0.key), .integer(Int64(clamping: $0.value))) }
  }

  private static func facts(
    of group: StreamConsumerGroup, _ stream: StoredStream, _ store: inout Keyspace
  ) throws(CommandError) -> [Reply.Pair] {
    let (lag, pending) = (try stream.lag(of: group, &store), StreamPendingEntryList(of: group, in: stream))
    return [
      .init(.bulk("name"), .bulk(group.name)),
      .init(.bulk("consumers"), .integer(Int64(try stream.consumers(of: group, &store).count))),
      .init(.bulk("pending"), .integer(Int64(try pending.summary(&store).count))),
      .init(.bulk("last-delivered-id"), .bulk(group.last.text)),
      .init(.bulk("entries-read"), group.read.map { .integer(Int64(clamping: $0)) } ?? .null),
      .init(.bulk("lag"), lag.map { .integer($0) } ?? .null),
    ]
  }
}

extension StreamPendingEntry {
  fileprivate func reply(hasConsumer: Bool, _ offset: LogToWallClockOffset) -> Reply {
    .array(
      [.bulk(id.text)] + (hasConsumer ? [.bulk(consumer)] : [])
        + [
          .integer(isReleased ? 0 : Int64(clamping: offset.date(of: time))), .integer(Int64(clamping: count)),
        ])
  }
}
