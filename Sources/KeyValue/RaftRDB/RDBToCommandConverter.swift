import RaftCore

/// Turns the items of one value into the commands that create it under a key that doesn't exist. A collection becomes
/// several commands, each of which stays far below a node's limits on size and work.
package struct RDBToCommandConverter {
  private static let membersMax = 1_000
  private static let bytesMax = 256 << 10

  private let key: Bytes
  private let kind: RDBKind
  private let expiry: UInt64?
  private let now: UInt64
  private let send: ([Bytes]) throws -> Void
  /// The command that is being filled with members.
  private var piece: [Bytes] = []
  private var (chunkMembers, chunkBytes) = (0, 0)
  /// The commands that set the expiry of fields in ``piece``.
  private var fieldExpiries: [[Bytes]] = []

  /// The pending IDs that are higher than all entries so far.
  private var pendingIDs: ArraySlice<RDBStreamID>
  /// The entries that exist only until they are claimed.
  private var placeholders: [RDBStreamID] = []
  private var hasEntries = false
  private var group = Bytes()
  /// The consumer of the next pending entries; nil if they are released.
  private var consumer: Bytes?
  private var streamState: [Bytes] = []

  /// - Parameters:
  ///   - pendingIDs: Each ``RDBValueItem/neededEntry`` of a stream, in ascending order. XCLAIM ignores an entry that was
  ///     deleted, so such entries are added, claimed, and deleted again.
  ///   - now: The time up to which fields of a hash have expired.
  package init(
    key: Bytes, _ kind: RDBKind, expiry: UInt64?, pendingIDs: [RDBStreamID] = [], now: UInt64,
    send: @escaping ([Bytes]) throws -> Void
  ) {
    (self.key, self.kind, self.expiry, self.now, self.send) = (key, kind, expiry, now, send)
    self.pendingIDs = pendingIDs[...]
  }

  private static let (set, expiryOption) = (Bytes("SET".utf8), Bytes("PXAT".utf8))

  private func words(_ text: String) -> [Bytes] { text.utf8.split(separator: 0x20).map { Bytes($0) } }

  package mutating func take(_ item: RDBValueItem) throws {
    switch item {
    case .string(let value):
      try send(
        expiry.map { [Self.set, key, value, Self.expiryOption, Bytes(decimal: $0)] } ?? [
          Self.set, key, value,
        ])
    case .document(let text): try send([Bytes("JSON.SET".utf8), key, Bytes("$".utf8), text])
    case .element(let element): try add(element, to: kind == .list ? "RPUSH" : "SADD")
    case .scored(let member, let score): try add(Bytes(score.description.utf8), member, to: "ZADD")
    case .field(let field, let value, let expiry):
      guard expiry ?? .max > now else { return }
      try add(field, value, to: "HSET")
      if let expiry {
        fieldExpiries.append(words("HPEXPIREAT") + [key] + words("\(expiry) FIELDS 1") + [field])
      }
    case .skipped: break
    default: try take(ofStream: item)
    }
  }

  /// Sends the remaining commands.
  package mutating func finish() throws {
    for id in placeholders { try add(id.text, to: "XDEL") }
    try sendChunk()
    if !streamState.isEmpty { try send(streamState) }
    if let expiry, kind != .string { try send([Bytes("PEXPIREAT".utf8), key, Bytes(decimal: expiry)]) }
  }

  private mutating func add(_ first: Bytes, _ second: Bytes? = nil, to command: String) throws {
    let bytes = first.count + (second?.count ?? 0)
    if chunkMembers == Self.membersMax || chunkBytes + bytes > Self.bytesMax { try sendChunk() }
    if piece.isEmpty { piece = [Bytes(command.utf8), key] }
    piece.append(first)
    if let second { piece.append(second) }
    (chunkMembers, chunkBytes) = (chunkMembers + 1, chunkBytes + bytes)
  }

  private mutating func sendChunk() throws {
    guard !piece.isEmpty else { return }
    try send(piece)
    // Among the fields of a small hash that expire together, the one that gets its time last comes first.
    for command in fieldExpiries.reversed() { try send(command) }
    (piece, fieldExpiries, chunkMembers, chunkBytes) = ([], [], 0, 0)
  }

  // MARK: - Streams

  private mutating func take(ofStream item: RDBValueItem) throws {
    switch item {
    case .entry(let id, let fields):
      try addPlaceholders(before: id)
      try append(id, fields)
    case .streamState(let last, let deleted, let added):
      try addPlaceholders(before: nil)
      if !hasEntries {
        try send(words("XGROUP CREATE") + [key] + words("placeholder 0 MKSTREAM"))
        try send(words("XGROUP DESTROY") + [key] + words("placeholder"))
      }
      streamState = words("XSETID") + [key, last.text] + words("ENTRIESADDED \(added) MAXDELETEDID")
      streamState.append(deleted.text)
    case .group(let name, let last, let read):
      group = name
      try send(
        words("XGROUP CREATE") + [key, name, last.text] + words(read.map { "ENTRIESREAD \($0)" } ?? ""))
    case .consumer(let name, _):
      consumer = name
      try send(words("XGROUP CREATECONSUMER") + [key, group, name])
    case .releases: consumer = nil
    case .producerLimits(let seconds, let count):
      try send(words("XCFGSET") + [key] + words("IDMP-DURATION \(seconds) IDMP-MAXSIZE \(count)"))
    case .message(let name, let producer, let id):
      try send(words("XIDMPRECORD") + [key, producer, name, id.text])
    case .pending(let id, let time, let count):
      guard let consumer else {
        return try send(
          words("XNACK") + [key, group] + words("FAIL FORCE RETRYCOUNT \(count) IDS 1") + [id.text])
      }
      let options = words("TIME \(time) RETRYCOUNT \(count) FORCE JUSTID")
      try send(words("XCLAIM") + [key, group, consumer, [0x30], id.text] + options)
    default: break
    }
  }

  private mutating func append(_ id: RDBStreamID, _ fields: [Bytes]) throws {
    hasEntries = true
    try send([Bytes("XADD".utf8), key, id.text] + fields)
  }

  private mutating func addPlaceholders(before next: RDBStreamID?) throws {
    while let id = pendingIDs.first, id <= next ?? id {
      pendingIDs.removeFirst()
      // Several groups may wait for the same entry.
      guard id != next, id != placeholders.last else { continue }
      placeholders.append(id)
      try append(id, [[], []])
    }
  }
}
