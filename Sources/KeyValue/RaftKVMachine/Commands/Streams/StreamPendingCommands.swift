import RaftCore
import RaftStateMachine

/// The commands for entries that consumers have received but not acknowledged.
enum StreamPendingCommands {
  static let all: [CommandInfo] = [
    CommandInfo("xpending", -3, "readonly @stream", keys: .one, run: listPending),
    CommandInfo("xclaim", -6, "write fast @stream", keys: .one, run: claim),
    CommandInfo("xautoclaim", -6, "write fast @stream", keys: .one, run: claimIdle),
  ]

  // MARK: - XPENDING

  private static func listPending(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    guard call.count > 3 else { return try summary(call, &store) }
    var (index, idle) = (3, Int64(0))
    if call.option(3) == "IDLE", call.count > 4 {
      idle = try call.integer(4)
      index = 5
    }
    guard (3...4).contains(call.count - index) else { throw .syntax }
    let limit = try call.integer(index + 2)
    let places = try StreamCommands.places(call.arguments.slice(index), call.arguments.slice(index + 1))
    let (stream, group) = try StreamGroupCommands.group(call[2], call[1], call, &store)
    let (now, consumer) = (store.currentTime, call.count - index == 4 ? call[index + 3] : nil)
    let pending = StreamPendingEntryList(of: group, in: stream)
    let entries = try pending.entries(of: consumer, at: places, limit: Int(max(limit, 0)), &store) { entry in
      entry.isIdle(for: idle, at: now)
    }
    return .array(
      entries.map { entry in
        .array([
          .bulk(entry.id.text), .bulk(entry.consumer),
          .integer(entry.isReleased ? -1 : entry.idleTime(at: now)),
          .integer(Int64(clamping: entry.count)),
        ])
      })
  }

  private static func summary(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let (stream, group) = try StreamGroupCommands.group(call[2], call[1], call, &store)
    let summary = try StreamPendingEntryList(of: group, in: stream).summary(withEnds: true, &store)
    guard let (first, last) = summary.ends else {
      return .array([.integer(0), .null, .null, .nullArray])
    }
    var counts: [Reply] = []
    for consumer in try stream.consumers(of: group, &store) {
      let count = summary.counts[consumer.name] ?? 0
      if count > 0 { counts.append(.array([.bulk(consumer.name), .bulk("\(count)")])) }
    }
    return .array([.integer(Int64(summary.count)), .bulk(first.text), .bulk(last.text), .array(counts)])
  }

  // MARK: - XCLAIM

  private struct ClaimRequest {
    var ids: [StreamID] = []
    var time: UInt64?
    var count: UInt64?
    var isForced = false
    var showsNumbers = false
    var last: StreamID?

    /// Whether it has all options, like the claims that Redis sends to its replicas.
    var isReplicated: Bool { isForced && showsNumbers && time != nil && count != nil && last != nil }

    init(_ call: CommandCall, at now: UInt64, _ offset: LogToWallClockOffset) throws(CommandError) {
      var index = 5
      while index < call.count, let id = try? StreamID(call.arguments.slice(index)) {
        ids.append(id)
        index += 1
      }
      while index < call.count {
        switch call.option(index) {
        case "FORCE": isForced = true
        case "JUSTID": showsNumbers = true
        case "IDLE" where index + 1 < call.count:
          index += 1
          let idle = UInt64(max(try call.integer(index), 0))
          // A time before 1970 counts as now, like one in the future.
          time = idle > now && call.rules.followsRedis74 ? now : now - min(idle, now)
        case "TIME" where index + 1 < call.count:
          index += 1
          let date = try call.integer(index)
          time =
            date < 0 && call.rules.followsRedis74 ? now : min(offset.logTime(of: UInt64(max(date, 0))), now)
        case "RETRYCOUNT" where index + 1 < call.count:
          index += 1
          let number = try call.integer(index)
          guard number >= 0 || call.rules.followsRedis74 else {
            throw CommandError("ERR Invalid RETRYCOUNT option argument for XCLAIM")
          }
          count = UInt64(exactly: number)
        case "LASTID" where index + 1 < call.count:
          index += 1
          last = try StreamID(call.arguments.slice(index))
        default:
          throw CommandError(
            "ERR Unrecognized XCLAIM option '\(String(decoding: call[index].prefix(256), as: UTF8.self))'")
        }
        index += 1
      }
    }
  }

  private static func claim(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    var (stream, group) = try StreamGroupCommands.group(call[2], call[1], call, &store)
    guard let idle = NumberText.integer(call.arguments.slice(4)) else {
      throw CommandError("ERR Invalid min-idle-time argument for XCLAIM")
    }
    let (request, now) = (try ClaimRequest(call, at: store.time, store.timeOffset), store.time)
    if let last = request.last, last > group.last {
      group.last = last
      try stream.save(group, &store)
    }
    var replies: [Reply] = []
    var pending = StreamPendingEntryList(of: group, in: stream)
    for id in request.ids {
      let found = try pending.entry(id, &store)
      guard let entry = try stream.reply(for: id, &store) else {
        // The entry was deleted, so no consumer can claim it any more.
        if found != nil { try pending.remove(id, &store) }
        continue
      }
      // An entry that FORCE creates has been delivered once, and is claimed whatever the least idle time is.
      let isCreated = found == nil && store.rules.followsRedis74
      let forced = StreamPendingEntry(id, consumer: [], time: 0, count: isCreated ? 1 : 0)
      guard let former = found ?? (request.isForced ? forced : nil),
        isCreated || former.isIdle(for: idle, at: now)
      else { continue }
      if replies.isEmpty { try stream.see(call[3], of: group, isServed: true, &store) }
      var claimed = former.delivered(to: call[3], at: request.time ?? now, isCounted: !request.showsNumbers)
      claimed.count = request.count ?? claimed.count
      try pending.set(claimed, replacing: found, &store)
      replies.append(request.showsNumbers ? .bulk(id.text) : entry)
    }
    try pending.save(&store)
    // Counter-example to always creating the consumer: Redis 7.0 drops a deleted entry in the name of a consumer that it
    // doesn't create, and an import that follows it ends with one consumer too many.
    if replies.isEmpty { try stream.seeInVain(call[3], of: group, mayCreate: !request.isReplicated, &store) }
    return .array(replies)
  }

  private static func claimIdle(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard let idle = NumberText.integer(call.arguments.slice(4)) else {
      throw CommandError("ERR Invalid min-idle-time argument for XAUTOCLAIM")
    }
    let start = try StreamCommands.places(call.arguments.slice(5), Bytes("+".utf8)[...])
    var (limit, showsNumbers, index) = (100, false, 6)
    while index < call.count {
      switch call.option(index) {
      case "JUSTID": showsNumbers = true
      case "COUNT" where index + 1 < call.count:
        index += 1
        let number = try call.integer(index)
        guard number > 0, number <= .max / 16 else { throw CommandError("ERR COUNT must be > 0") }
        limit = Int(min(number, 10_000))
      default: throw .syntax
      }
      index += 1
    }
    let ((stream, group), now) = (try StreamGroupCommands.group(call[2], call[1], call, &store), store.time)
    // As in Redis, the search ends after ten entries for each one requested. The client continues from there.
    let examinedMax = min(10 * limit, 10_000)
    var pending = StreamPendingEntryList(of: group, in: stream)
    var rest = try pending.entries(at: start, limit: examinedMax + 1, &store)[...]
    var (replies, deleted) = ([Reply](), [Reply]())
    // The search ends early after long entries. Below feature level 6, that is when most of the budget is used.
    let reserve = store.rules.unitsOnlyReject ? 0 : store.meter.unitsLeft / 8
    var bytesLeft = store.rules.unitsOnlyReject ? 16 << 20 : Int.max
    while rest.startIndex < examinedMax, replies.count + deleted.count < limit,
      store.meter.unitsLeft >= reserve, bytesLeft > 0, let entry = rest.popFirst()
    {
      if !entry.isIdle(for: idle, at: now), let found = try stream.entry(entry.id, &store) {
        bytesLeft -= found.count
        continue
      }
      guard let reply = try stream.reply(for: entry.id, &store) else {
        try pending.remove(entry.id, &store)
        deleted.append(.bulk(entry.id.text))
        continue
      }
      bytesLeft -= reply.bytes
      if replies.isEmpty { try stream.see(call[3], of: group, isServed: true, &store) }
      try pending.set(
        entry.delivered(to: call[3], at: now, isCounted: !showsNumbers), replacing: entry, &store)
      replies.append(showsNumbers ? .bulk(entry.id.text) : reply)
    }
    try pending.save(&store)
    if replies.isEmpty { try stream.seeInVain(call[3], of: group, &store) }
    let next = rest.first?.id ?? .zero
    return .array([.bulk(next.text), .array(replies), .array(deleted)])
  }
}
