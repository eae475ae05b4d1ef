import RaftCore
import RaftStateMachine
import RaftStore
import Testing

@testable import RaftKVMachine

/// Two machines that get the same commands. One of them stays at level 8, where each member has a record.
struct LayoutPair {
  var old = MachineLog(level: 8)
  var new: MachineLog
  var random: RandomSource
  let size: Int

  /// Commands by kind. `#` is a number, `%` a member, and `?` a small number. The first one adds a member.
  static let commands: [String: [String]] = [
    "zset": [
      "ZADD k # %", "ZINCRBY k ? %", "ZREM k % %", "ZRANK k %", "ZREVRANK k %", "ZCOUNT k # #", "ZPOPMIN k ?",
      "ZPOPMAX k ?",
      "ZREVRANGE k 0 ? WITHSCORES", "ZRANGEBYSCORE k # +inf LIMIT ? ?", "ZREVRANGEBYSCORE k # -inf LIMIT ? ?",
      "ZSCORE k %",
      "ZADD k -0 %", "ZSCAN k 0 COUNT 3", "ZRANGEBYSCORE k (# # LIMIT 0 ?", "ZREMRANGEBYSCORE k ? 9",
    ],
    "list": [
      "RPUSH k %", "LPUSH k % %", "LPOP k ?", "RPOP k ?", "LINDEX k #", "LSET k # %", "LRANGE k -? -1",
      "LTRIM k ? -?",
      "LMOVE k k LEFT RIGHT", "LREM k -? %", "LINSERT k AFTER % %", "LPOS k % RANK -1 MAXLEN #",
    ],
    "stream": [
      "XADD k 1-* f %", "XDEL k 1-# 1-#", "XRANGE k 1-# + COUNT ?", "XREVRANGE k 1-# - COUNT ?",
      "XTRIM k MINID 1-??",
      "XGROUP CREATE k g 0", "XGROUP SETID k g 1-?", "XREADGROUP GROUP g c? COUNT ? STREAMS k >",
      "XACK k g 1-?", "XPENDING k g",
      "XCLAIM k g c? 0 1-# FORCE", "XINFO STREAM k", "XINFO GROUPS k",
    ],
    "hash": [
      "HSET k f# %", "HDEL k f# f#", "HGET k f#", "HINCRBY k n? ?", "HSCAN k 0 COUNT 3",
      "HEXPIRE k #0 FIELDS 1 f#",
      "HEXISTS k f#", "HLEN k",
    ],
    "set": [
      "SADD k %", "SREM k % %", "SISMEMBER k %", "SSCAN k 0 COUNT 3", "SMOVE k o %", "SADD o % %",
      "SINTER k o", "SDIFF o k",
    ],
  ]

  init(size: Int, level: UInt8) {
    (self.size, new, random) = (size, MachineLog(level: level), RandomSource(seed: UInt64(size)))
  }

  mutating func line(_ pattern: String) -> String {
    var line = ""
    for letter in pattern {
      let number = random.index(below: size)
      switch letter {
      case "#": line += "\(number)"
      case "?": line += "\(1 + number % 4)"
      case "%": line += "\(number)" + String(repeating: "x", count: number % 5 == 0 ? 100 : 8)
      default: line.append(letter)
      }
    }
    return line
  }

  mutating func run(_ lines: [String]) throws {
    let replies = (old.run(lines), new.run(lines))
    for (line, pair) in zip(lines, zip(replies.0, replies.1)) where pair.0 != pair.1 {
      try #require(pair.0 == pair.1, "\(line.prefix(60))")
    }
  }

  mutating func lines(_ count: Int, of patterns: [String]) -> [String] {
    (0..<count).map { _ in line(patterns[random.index(below: patterns.count)]) }
  }

  var collection: StoredCollection? { new.collection("k") }

  var isConverting: Bool {
    // A restored machine learns its level only from its next entry.
    var store = new.machine.keyspace
    store.rules = Rules(ApplyContext(revision: 0, time: 0, level: new.level))
    return LayoutMigrationCursor.position(in: store) != nil
  }

  /// Runs commands in a transaction that exceeds a limit at its end.
  mutating func rollBack(_ lines: [String]) {
    let before = new.snapshot
    #expect(
      new.run(lines + ["SADD one a", "SRANDMEMBER one -9000000"], marks: .transaction).first?.isOverSetting
        == true)
    #expect(compare(new.snapshot, before) == 0)
  }

  /// Replaces the new machine with one that has only its snapshot.
  mutating func restore() throws {
    let (snapshot, bytes) = (new.snapshot, new.machine.keyspace.counts.bytes)
    new.machine = KeyValueMachine()
    try new.machine.restore(from: snapshot)
    #expect(new.machine.keyspace.counts.bytes == bytes)
  }

  /// Adds members to a key with one command. Each `#` and `%` is drawn anew.
  mutating func fill(_ start: String, with pattern: String, count: Int) throws {
    try run([start + " " + lines(count, of: [pattern]).joined(separator: " ")])
  }

  /// Restores each machine's own dump of a key under another one.
  mutating func restore(_ key: String, as target: String) throws {
    guard case .bulk(let dump) = old.run("DUMP \(key)") else { return }
    let words = ["RESTORE", target, "0"].map { Bytes($0.utf8) } + [dump, Bytes("REPLACE".utf8)]
    let command = KeyValueCommand.run([KeyValueCall(namespace: MachineLog.namespace, arguments: words)])
    let outcomes = [old.apply(command), new.apply(command)]
    try #require(outcomes == [.replies([.ok]), .replies([.ok])])
  }

  /// A fifth of the members that `%` stands for have 100 more bytes. With a prefix, those are too long for a bucket.
  static let mixedMember = String(repeating: "y", count: 30) + "%"

  static func filled(_ kind: String, size: Int, level: UInt8, member: String) throws -> LayoutPair {
    var pair = LayoutPair(size: size, level: level)
    for key in ["k", "o"] {
      switch kind {
      case "zset": try pair.fill("ZADD \(key) -0 zero", with: "# \(member)", count: size)
      case "set": try pair.fill("SADD \(key)", with: member, count: size)
      case "hash": try pair.fill("HSET \(key)", with: "f# \(member)", count: size)
      case "list": try pair.fill("RPUSH \(key)", with: member, count: size)
      default: try pair.run(pair.lines(key == "k" ? size : 0, of: ["XADD k 1-* f \(member)"]))
      }
    }
    if kind == "stream" { try pair.run(["XGROUP CREATE k g 0", "XREADGROUP GROUP g a STREAMS k >"]) }
    return pair
  }
}

extension RandomSource {
  mutating func index(below end: Int) -> Int { Int(next() >> 8) % max(end, 1) }
}
