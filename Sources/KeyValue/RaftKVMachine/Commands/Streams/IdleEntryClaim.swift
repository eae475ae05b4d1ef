import RaftCore

/// The option CLAIM of XREADGROUP, which delivers the entries that have been pending for long before any new ones.
struct IdleEntryClaim {
  /// The most entries that one command examines in a stream.
  private static let examinedMax = 10_000
  /// The shortest time between two searches of a waiting client that no entry is known to be due for, in milliseconds.
  private static let pauseMin: Int64 = 250

  private let idleMin: Int64
  /// The milliseconds after which a waiting client has to search again. No event tells it that an entry has become idle. One that
  /// another consumer gets later can't be idle before `idleMin` has passed.
  private(set) var delay: Int64

  init(_ call: CommandCall, wordAt index: Int) throws(CommandError) {
    guard call.info.isWrite else {
      throw CommandError("ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.")
    }
    guard let idle = call.arguments.integer(index) else {
      throw CommandError("ERR min-idle-time is not an integer or out of range")
    }
    guard idle >= 0 else { throw CommandError("ERR min-idle-time must be a positive integer") }
    (idleMin, delay) = (idle, max(idle, Self.pauseMin))
  }

  /// Gives up to `limit` idle entries to a consumer, and returns them in the format of clients.
  ///
  /// - Parameter fits: Whether the reply has room for an entry with these fields.
  mutating func take(
    upTo limit: Int, from pending: inout StreamPendingEntryList, in stream: StoredStream, for consumer: Bytes,
    _ store: inout Keyspace, fits: (Bytes) -> Bool
  ) throws(CommandError) -> [Reply] {
    try pending.extendTiming(&store)
    if !pending.isTimed { delay = 0 }
    var (claimed, replies) = ([StreamPendingEntry](), [Reply]())
    var (batch, previous, examined) = (ArraySlice<StreamPendingEntry>(), StreamPendingEntry?.none, 0)
    while claimed.count < limit, examined < Self.examinedMax {
      // Usually, not even the first entry is idle.
      if batch.isEmpty {
        batch = try pending.oldest(after: previous, limit: min(examined + 1, 256), &store)[...]
      }
      guard let entry = batch.popFirst() else { break }
      (previous, examined) = (entry, examined + 1)
      let idle = entry.isReleased ? Int64(clamping: store.date) : entry.idleTime(at: store.time)
      guard idle >= idleMin else {
        delay = min(delay, idleMin - idle)
        break
      }
      guard let fields = try stream.entry(entry.id, &store) else {
        try pending.stopTiming(entry, &store)
        continue
      }
      guard fits(fields) else { break }
      let record = SortedIndexRecord(place: entry.id.place, value: fields)
      replies.append(
        Self.reply(try StreamEntryCodec.reply(for: record, &store.meter), idle: idle, count: entry.count))
      claimed.append(entry)
    }
    if examined == Self.examinedMax { delay = 0 }
    // Only now, so that the search doesn't meet them again.
    for entry in claimed {
      try pending.set(entry.delivered(to: consumer, at: store.time), replacing: entry, &store)
    }
    return replies
  }

  /// Adds the idle time and the number of earlier deliveries to the reply for an entry.
  static func reply(_ entry: Reply, idle: Int64 = 0, count: UInt64 = 0) -> Reply {
    guard case .array(let parts) = entry else { return entry }
    return .array(parts + [.integer(idle), .integer(Int64(clamping: count))])
  }
}
