import RaftCore
import RaftKVClient
import RaftRDB

/// Reads the items of one value with ordinary commands, about a mebibyte at a time. If the server refuses a command,
/// it throws an `RDBError`.
final class PagedValueReader {
  private static let kinds: [String: RDBKind] = [
    "string": .string, "list": .list, "set": .set, "zset": .sortedSet, "hash": .hash, "stream": .stream,
  ]

  private let key: RDBKey
  private let server: any ImportSourceOrTarget
  private let take: (RDBValueItem) -> Void
  /// The number of members in the next page.
  private var count = 4

  init(_ key: RDBKey, on server: any ImportSourceOrTarget, take: @escaping (RDBValueItem) -> Void) {
    (self.key, self.server, self.take) = (key, server, take)
  }

  /// Returns nil if the key is absent.
  func kind() throws -> RDBKind? {
    let name = try ask("TYPE").string ?? ""
    return name == "none" ? nil : Self.kinds[name] ?? .module
  }

  func read(_ kind: RDBKind, withEntries: Bool) throws {
    switch kind {
    case .string:
      guard let value = try ask("GET").content else { return }
      // For a node, the type of a document is string too.
      let mayBeDocument = value.first == UInt8(ascii: "{") || value.first == UInt8(ascii: "[")
      let type = mayBeDocument ? try server.run([key.command("JSON.TYPE")])[0].string : nil
      take(type == "object" || type == "array" ? .document(value) : .string(value))
    case .list: try readList()
    case .set: try scan("SSCAN") { for member in $0 { take(.element(member)) } }
    case .sortedSet:
      try scan("ZSCAN") { words in
        for (member, score) in Self.pairs(words) {
          take(.scored(member, Double(String(decoding: score, as: UTF8.self)) ?? .nan))
        }
      }
    case .hash: try scan("HSCAN") { try readExpiries(of: Self.pairs($0)) }
    case .stream: try readStream(withEntries: withEntries)
    case .module: throw RDBError.unsupported("its type belongs to a Redis module")
    }
  }

  private func ask(_ name: String, _ rest: [Bytes] = []) throws -> Reply {
    let answer = try server.run([key.command(name, rest)])[0]
    if let failure = answer.failure { throw RDBError.unsupported(failure) }
    return answer
  }

  private func page(_ name: String, _ rest: [Bytes]) throws -> Reply {
    let answer = try ask(name, rest)
    count = answer.size > 1 << 20 ? max(count / 2, 1) : min(count * 2, 2_048)
    return answer
  }

  private static func pairs(_ words: [Bytes]) -> [(Bytes, Bytes)] {
    stride(from: 1, to: words.count, by: 2).map { (words[$0 - 1], words[$0]) }
  }

  private func readList() throws {
    // A list that keeps growing must not keep the reader.
    let length = try ask("LLEN").number ?? 0
    var start = 0
    while start < length {
      let range = [Bytes](command: "\(start) \(start + count - 1)")
      start += count
      for element in try page("LRANGE", range).items { take(.element(element.content ?? [])) }
    }
  }

  private func scan(_ name: String, _ body: ([Bytes]) throws -> Void) throws {
    var cursor = ScanReplyPage.start
    repeat {
      let next = try ScanReplyPage(try page(name, [cursor] + [Bytes](command: "COUNT \(count)")))
      if !next.words.isEmpty { try body(next.words) }
      cursor = next.cursor
    } while cursor != ScanReplyPage.start
  }

  private func readExpiries(of fields: [(Bytes, Bytes)]) throws {
    let request = key.command("HPEXPIRETIME", [Bytes](command: "FIELDS \(fields.count)") + fields.map(\.0))
    let answer = try server.run([request])[0]
    if let failure = answer.failure, failure.hasPrefix("NOPERM") { throw RDBError.unsupported(failure) }
    // A server that lacks the command has no such times.
    var times = answer.items[...]
    for (field, value) in fields {
      let time = times.popFirst()
      if time != .integer(-2) { take(.field(field, value, expiry: time?.unsigned)) }
    }
  }

  // MARK: - Streams

  private func readStream(withEntries: Bool) throws {
    let state = try ask("XINFO STREAM")
    let last = Self.id(state["last-generated-id"])
    take(
      .streamState(
        last: last, deleted: Self.id(state["max-deleted-entry-id"]),
        added: state["entries-added"].unsigned ?? 0))
    if withEntries {
      try walk {
        try page("XRANGE", [$0, last.text] + [Bytes](command: "COUNT \(count)"))
      } visit: { id, entry in
        take(.entry(id, entry.last?.items.compactMap(\.content) ?? []))
      }
    }
    for group in try ask("XINFO GROUPS").items {
      let name = group["name"].content ?? []
      take(.group(name, last: Self.id(group["last-delivered-id"]), read: group["entries-read"].unsigned))
      let consumers = try ask("XINFO CONSUMERS", [name]).items
      if group["pending"].number ?? 0 > consumers.reduce(0, { $0 + ($1["pending"].number ?? 0) }) {
        try readReleasedEntries(of: name)
      }
      for consumer in consumers {
        let owner = consumer["name"].content ?? []
        take(.consumer(owner, seen: 0))
        guard consumer["pending"].number != 0 else { continue }
        try walk {
          try ask("XPENDING", [name, $0] + [Bytes](command: "+ 2000") + [owner])
        } visit: { id, entry in
          take(.pending(id, time: 0, count: entry.last?.unsigned ?? 0))
        }
      }
    }
  }

  private func readReleasedEntries(of group: Bytes) throws {
    take(.releases)
    try walk {
      try ask("XPENDING", [group, $0] + [Bytes](command: "+ 2000"))
    } visit: { id, entry in
      if entry.dropLast().last == .integer(-1) {
        take(.pending(id, time: 0, count: entry.last?.unsigned ?? 0))
      }
    }
  }

  /// Goes through pages whose rows start with ascending IDs. Redis 6.0 has no exclusive bounds.
  private func walk(
    _ page: (_ start: Bytes) throws -> Reply, visit: (RDBStreamID, [Reply]) -> Void
  ) throws {
    var start = RDBStreamID.zero
    while true {
      let rows = try page(start.text).items.map { (id: Self.id($0.items.first), items: $0.items) }
      for row in rows { visit(row.id, row.items) }
      guard let last = rows.last?.id, last >= start, last < RDBStreamID(.max, .max) else { return }
      start = RDBStreamID(last.time + (last.number == .max ? 1 : 0), last.number &+ 1)
    }
  }

  private static func id(_ answer: Reply?) -> RDBStreamID {
    let numbers = answer?.string?.split(separator: "-").compactMap { UInt64($0) } ?? []
    return RDBStreamID(numbers.first ?? 0, numbers.last ?? 0)
  }
}
