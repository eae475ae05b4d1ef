import RaftCore
import RaftKVMachine
import RaftRDB

/// A command that a Redis has passed on to its replicas, or to its append-only file.
struct SourceRedisCommand {
  let database: UInt64
  /// The name in lowercase.
  let name: String
  private(set) var words: [Bytes]
  /// The reason why long words are empty. Such a command must not run.
  let omission: String?

  init(_ words: [Bytes], in database: UInt64, omission: String? = nil) {
    self.omission = omission
    (self.database, self.words, name) = (database, words, Self.lowered(words.first))
    if name == "xadd" || name == "xtrim" { adaptStreamOptions() }
    // Redis 8.10 passes on HIMPORT as a RESTORE whose checksum is 0.
    if name == "restore", words.count > 3, words[3].count > 10, words[3].suffix(8).allSatisfy({ $0 == 0 }) {
      self.words[3] = RDBDump.sealed(Bytes(words[3].dropLast(8)))
    }
  }

  /// Redis sends its replicas options that it wouldn't accept from a client.
  private mutating func adaptStreamOptions() {
    var (index, isLoose) = (2, false)
    while index < words.count {
      switch option(index) {
      case "nomkstream", "keepref", "delref", "acked": index += 1
      case "maxlen", "minid":
        isLoose = option(index + 1) == "~"
        index += isLoose || option(index + 1) == "=" ? 3 : 2
      case "limit" where isLoose: index += 2
      // It makes a loose trim exact, but leaves its LIMIT, which an exact one must not have.
      case "limit": words.removeSubrange(index..<min(index + 2, words.count))
      case "idmp", "idmpauto":
        index = min(index + (option(index) == "idmp" ? 3 : 2), words.count)
        words.insert(Bytes("REPLAYED".utf8), at: index)
        index += 1
      default: return
      }
    }
  }

  private static func lowered(_ word: Bytes?) -> String {
    String(decoding: word?.prefix(32) ?? [], as: UTF8.self).lowercased()
  }

  func option(_ index: Int) -> String { index < words.count ? Self.lowered(words[index]) : "" }

  func number(_ index: Int) -> UInt64? { UInt64(option(index)) }

  /// The keys that the command reads or changes; nil if nodes don't know the command.
  var keys: [RDBKey]? {
    // Only short words tell where the keys are, so values needn't be copied.
    let request = Words(words.map { $0.count > 64 ? [] : $0 })
    guard let info = CommandTable.command(of: request)?.part(for: request) else { return nil }
    var keys = info.keyIndices(of: request).map { RDBKey(words[$0], in: database) }
    let options = words.indices.dropFirst(2).dropLast()
    switch name {
    case "move": keys += number(2).map { [RDBKey(words[1], in: $0)] } ?? []
    case "copy":
      let other = options.dropFirst().first { option($0) == "db" }.flatMap { number($0 + 1) }
      keys += other.map { [RDBKey(words[2], in: $0)] } ?? []
    case "sort": keys += options.filter { option($0) == "store" }.map { RDBKey(words[$0 + 1], in: database) }
    default: break
    }
    return keys
  }

  /// Whether the result doesn't depend on the former values of the keys.
  var replacesKeys: Bool {
    ["del", "unlink", "mset", "setex", "psetex"].contains(name)
      || name == "set"
        && !words.indices.dropFirst(3).contains {
          ["keepttl", "xx", "nx", "ifeq", "ifne", "ifdeq", "ifdne"].contains(option($0))
        }
  }

  /// The name for messages.
  var title: String { "the command \(RDBKey(Bytes(name.uppercased().utf8), in: 0).quoted)" }

  /// Whether the command may change data. Transactions are taken apart, so that they may have any size.
  var isOfData: Bool {
    !["select", "multi", "exec", "ping", "replconf", "publish", "spublish", ""].contains(name)
  }

  var isFlush: Bool { name == "flushall" || name == "flushdb" }

  /// The databases that a command without keys may change; nil for all.
  var databases: [UInt64]? {
    name == "flushdb" ? [database] : name == "swapdb" ? [1, 2].compactMap(number) : nil
  }

  /// Whether the command may change a database, or the functions that all databases share.
  func concerns(_ chosen: UInt64) -> Bool {
    switch name {
    case "function", "flushall": true
    case "swapdb": databases?.contains(chosen) != false
    case "move", "copy": keys?.contains { $0.database == chosen } != false
    default: database == chosen
    }
  }

  /// If Redis passes on an expiry in this form, the command that reads the times of what it removes.
  var expiryRequest: [Bytes]? {
    switch (name, words.count) {
    case ("del", 2), ("unlink", 2): [Bytes("PEXPIRETIME".utf8), words[1]]
    case ("hdel", 3...):
      [Bytes("HPEXPIRETIME".utf8), words[1]] + [Bytes](command: "FIELDS \(words.count - 2)") + words[2...]
    default: nil
    }
  }
}
