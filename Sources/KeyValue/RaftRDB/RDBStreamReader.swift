import RaftCore

/// Reads a stream: its entries in packed nodes, its state, and its groups. It checks what commands rely on, such as
/// the order of IDs.
struct RDBStreamReader {
  /// The maximum number of a group's pending entries. They wait in memory until their consumers are known.
  static let pendingMax = 2_000_000
  /// The maximum number of fields in an entry, which is the most that fit into a request.
  private static let fieldsMax: Int64 = 1 << 19

  let input: RDBInput
  let type: RDBType
  let emit: (RDBValueItem) throws -> Void

  /// The entries so far.
  private struct Entries {
    var (first, top) = (RDBStreamID.zero, RDBStreamID.zero)
    var count: UInt64 = 0
  }

  private struct ConsumerGroupPendingEntry {
    let id: RDBStreamID
    let time: UInt64
    /// The number of deliveries. It's negative once a consumer has claimed the entry.
    var count: Int64
  }

  private static var damaged: RDBError { .damaged("the parts of a stream contradict each other") }

  private func has(_ feature: RDBType) -> Bool { type.rawValue >= feature.rawValue }

  private func id() throws -> RDBStreamID { RDBStreamID(try input.length(), try input.length()) }

  private func rawID() throws -> RDBStreamID { RDBStreamID(try input.bigEndian(8), try input.bigEndian(8)) }

  func read() throws {
    var entries = Entries()
    for _ in 0..<(try input.length()) {
      let key = RDBInput(try input.string(), workMax: .max)
      try input.unpack { try readNode(key, $0, &entries) }
    }
    let (length, last) = (try input.length(), try id())
    var (deleted, added) = (RDBStreamID.zero, length)
    if has(.streamWithCounts) {
      _ = try id()
      (deleted, added) = (try id(), try input.length())
    }
    // Early versions miscounted the length, and Redis loads their files.
    if input.isLenient { added = max(added, entries.count) }
    let isCounted = (length == entries.count || input.isLenient) && entries.count <= added
    if input.omission == nil, !isCounted || entries.top > last || added > Int64.max {
      try input.reject(Self.damaged)
    }
    try emit(.streamState(last: last, deleted: deleted, added: added))
    for _ in 0..<(try input.length()) {
      try readGroup { position in
        // Before 7.0, groups didn't count what they had read. The number is certain only at either end.
        if added == 0 || position == last { return added }
        return position > entries.first ? nil : position == entries.first ? 1 : 0
      }
    }
    if has(.streamWithProducers) { try readProducers() }
  }

  private func readNode(_ key: RDBInput, _ bytes: Bytes, _ entries: inout Entries) throws {
    var list = try ListpackReader(.listpack, bytes, from: input)
    guard let time = try? key.bigEndian(8), let number = try? key.bigEndian(8) else { throw Self.damaged }
    func texts(_ count: Int64, each: Int64 = 1) throws -> [Bytes] {
      guard (0...Self.fieldsMax).contains(count) else { throw Self.damaged }
      var texts: [Bytes] = []
      for _ in 0..<count * each { texts.append(try list.text()) }
      return texts
    }
    // The node starts with its numbers of live and of deleted entries, and the fields that most entries have.
    _ = (try list.integer(), try list.integer())
    let shared = try texts(try list.integer())
    _ = try list.integer()
    while !list.isEmpty {
      let flags = try list.integer()
      let id = RDBStreamID(
        time &+ UInt64(bitPattern: try list.integer()), number &+ UInt64(bitPattern: try list.integer()))
      let words =
        flags & 2 == 0
        ? try texts(try list.integer(), each: 2)
        : zip(shared, try texts(Int64(shared.count))).flatMap { [$0, $1] }
      _ = try list.integer()
      guard flags & 1 == 0 else { continue }
      guard id > entries.top, !words.isEmpty else { throw Self.damaged }
      if entries.count == 0 { entries.first = id }
      (entries.top, entries.count) = (id, entries.count + 1)
      try emit(.entry(id, words))
    }
  }

  private func readGroup(estimate: (RDBStreamID) -> UInt64?) throws {
    let (name, last) = (try input.string(), try id())
    let read = has(.streamWithCounts) ? try input.length() : input.isLenient ? estimate(last) ?? .max : .max
    try emit(.group(name, last: last, read: read > Int64.max ? nil : read))
    var deliveries: [ConsumerGroupPendingEntry] = []
    for _ in 0..<(try input.length()) {
      let next = ConsumerGroupPendingEntry(
        id: try rawID(), time: try input.time(), count: Int64(clamping: try input.length()))
      if next.id <= deliveries.last?.id ?? .zero { try input.reject(Self.damaged) }
      if deliveries.count < Self.pendingMax {
        deliveries.append(next)
      } else {
        input.omission = "a group has more than \(Self.pendingMax) pending entries"
      }
    }
    for _ in 0..<(try input.length()) {
      try emit(.consumer(try input.string(), seen: try input.time()))
      if has(.streamWithActivity) { _ = try input.time() }
      for _ in 0..<(try input.length()) { try claim(try rawID(), among: &deliveries) }
    }
    for index in 0..<(has(.streamWithReleases) ? try input.length() : 0) {
      if index == 0 { try emit(.releases) }
      try claim(try rawID(), among: &deliveries)
    }
    if input.omission == nil, deliveries.contains(where: { $0.count >= 0 }) { try input.reject(Self.damaged) }
  }

  private func claim(_ id: RDBStreamID, among deliveries: inout [ConsumerGroupPendingEntry]) throws {
    guard input.omission == nil else { return }
    let low = deliveries.indices.partitionPoint { !(deliveries[$0].id < id) }
    guard low < deliveries.count, deliveries[low].id == id, deliveries[low].count >= 0 else {
      return try input.reject(Self.damaged)
    }
    try emit(.pending(id, time: deliveries[low].time, count: UInt64(deliveries[low].count)))
    deliveries[low].count = -1
  }

  /// Reads what Redis remembers to recognize a repeated XADD.
  private func readProducers() throws {
    let (seconds, count) = (try input.length(), try input.length())
    if [seconds, count].contains(where: { $0 != RDBProducerHistory.defaultLimit }) {
      try emit(.producerLimits(seconds: seconds, count: count))
    }
    for _ in 0..<(try input.length()) {
      let producer = try input.string()
      for _ in 0..<(try input.length()) {
        try emit(.message(try input.string(), producer: producer, try id()))
      }
    }
    let (added, repeated) = (try input.length(), try input.length())
    if added > 0 || repeated > 0 { try emit(.messageCounts(added: added, repeated: repeated)) }
  }
}
