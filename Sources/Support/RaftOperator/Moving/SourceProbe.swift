import RaftCore
import RaftProcess
import RaftRDB

/// Asks a Redis about its present state, on an ordinary connection.
final class SourceProbe {
  /// Keys as they were at one offset of the changes.
  struct Copies {
    var offset: UInt64
    let streams: [RDBKey]
    var values: [(key: RDBKey, dump: Bytes?, expiry: UInt64?)] = []
    /// The commands that set the positions of the groups of streams.
    var positions: [(database: UInt64, words: [Bytes])] = []
  }

  private let source: RedisSource
  private let seconds: Int
  private var link: RedisLink
  /// Whether the source has PEXPIRETIME, which came with Redis 7.
  private let hasExpiryTimes: Bool
  /// The number of databases, if the source tells it.
  let databaseCount: UInt64?

  init(_ source: RedisSource, seconds: Int) throws(NodeError) {
    (self.source, self.seconds) = (source, seconds)
    link = try source.open(seconds: seconds)
    hasExpiryTimes = try link.ask("PEXPIRETIME key").failure == nil
    databaseCount = try link.ask("CONFIG GET databases").items.last?.string.flatMap { UInt64($0) }
    _ = try offset()
  }

  private func ask(_ commands: [[Bytes]]) throws(NodeError) -> [RedisAnswer] {
    if let answers = try? link.ask(all: commands) { return answers }
    // Redis may close a connection that was idle.
    link = try source.open(seconds: seconds)
    return try link.ask(all: commands)
  }

  private static let information = [Bytes](command: "INFO replication")

  /// Returns the offset of the latest change.
  func offset() throws(NodeError) -> UInt64 { try offset(in: try ask([Self.information])[0]) }

  private func offset(in answer: RedisAnswer) throws(NodeError) -> UInt64 {
    if let offset = answer.field("master_repl_offset").flatMap({ UInt64($0) }) { return offset }
    throw .notInTime(
      "the source \(source.endpoint) doesn't tell its offset: \(answer.failure ?? "INFO lacks it")")
  }

  /// Returns the keys of a command that nodes don't know.
  func keys(of change: SourceChange) throws(NodeError) -> [RDBKey] {
    try ask([[Bytes](command: "COMMAND GETKEYS") + change.words])[0].items.compactMap(\.bytes)
      .map { RDBKey($0, in: change.database) }
  }

  /// Reads values, and the groups of streams, in one transaction with the offset.
  func copy(_ keys: [RDBKey], groupsOf streams: [RDBKey]) throws(NodeError) -> Copies {
    func commands(_ key: RDBKey, _ names: String...) -> [[Bytes]] {
      [[Bytes](command: "SELECT \(key.database)")] + names.map { [Bytes](command: $0) + [key.name] }
    }
    var queue = [[Bytes](command: "MULTI"), Self.information]
    queue += keys.flatMap { commands($0, "DUMP", hasExpiryTimes ? "PEXPIRETIME" : "PTTL") }
    queue += streams.flatMap { commands($0, "XINFO GROUPS") }
    let (all, now) = (try ask(queue + [[Bytes](command: "EXEC")]), Timestamp.now.sinceEpoch)
    guard let answers = all.last?.items, answers.count == queue.count - 1,
      answers.prefix(1 + 3 * keys.count).allSatisfy({ $0.failure == nil })
    else {
      let reason = (all + (all.last?.items ?? [])).compactMap(\.failure).first ?? "its answer is incomplete"
      throw .notInTime("the source \(source.endpoint) refuses to copy a key: \(reason)")
    }
    var copies = Copies(offset: try offset(in: answers[0]), streams: streams)
    for (index, key) in keys.enumerated() {
      let time = answers[3 * index + 3].number.flatMap { UInt64(exactly: $0) }
      copies.values.append((key, answers[3 * index + 2].bytes, time.map { hasExpiryTimes ? $0 : $0 + now }))
    }
    for (index, key) in streams.enumerated() {
      let groups = answers[3 * keys.count + 2 * index + 2].items
      copies.positions += groups.compactMap { Self.position(of: $0.items, key) }.map { (key.database, $0) }
    }
    return copies
  }

  private static func position(of group: [RedisAnswer], _ key: RDBKey) -> [Bytes]? {
    func value(_ name: String) -> RedisAnswer? {
      stride(from: 1, to: group.count, by: 2).first { group[$0 - 1].string == name }.map { group[$0] }
    }
    guard let name = value("name")?.bytes, let last = value("last-delivered-id")?.bytes else { return nil }
    let read = value("entries-read")?.number ?? -1
    return [Bytes](command: "XGROUP SETID") + [key.name, name, last] + [Bytes](command: "ENTRIESREAD \(read)")
  }
}
