import RaftCore
import RaftKVMachine
import RaftRDB

/// A command that a Redis has passed on to its replicas.
struct SourceChange {
  let database: UInt64
  /// The name in lowercase.
  let name: String
  private(set) var words: [Bytes]

  init(_ words: [Bytes], in database: UInt64) {
    (self.database, self.words, name) = (database, words, Self.lowered(words.first))
    guard name == "xadd" || name == "xtrim" else { return }
    // Redis makes a loose trim exact for its replicas, but leaves its LIMIT, which an exact one must not have.
    let options = words.prefix(10).map(Self.lowered)
    if let place = options.indices.dropFirst(3).first(where: { options[$0] == "=" }),
      ["maxlen", "minid"].contains(options[place - 1]), place + 3 < options.count,
      options[place + 2] == "limit"
    {
      self.words.removeSubrange(place + 2...place + 3)
    }
  }

  private static func lowered(_ word: Bytes?) -> String {
    String(decoding: word?.prefix(32) ?? [], as: UTF8.self).lowercased()
  }

  func option(_ index: Int) -> String { index < words.count ? Self.lowered(words[index]) : "" }

  private func number(_ index: Int) -> UInt64? { UInt64(option(index)) }

  /// The keys that the command reads or changes; nil if nodes don't know the command.
  var keys: [RDBKey]? {
    let request = RaftKVMachine.Words(words)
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
        && !words.indices.dropFirst(3).contains { ["keepttl", "xx", "nx"].contains(option($0)) }
  }

  /// Returns the expiry time that the command gives its key. Redis 6 passes on times that count from now.
  func expiry(now: UInt64) -> UInt64? {
    func time(_ index: Int, unit: UInt64, from start: UInt64) -> UInt64? {
      number(index).map { min($0, 1 << 52) * unit + start }
    }
    switch name {
    case "pexpireat": return number(2)
    case "expireat": return time(2, unit: 1_000, from: 0)
    case "pexpire", "psetex": return time(2, unit: 1, from: now)
    case "expire", "setex": return time(2, unit: 1_000, from: now)
    case "restore" where number(2) != 0:
      return time(2, unit: 1, from: words.indices.dropFirst(4).contains { option($0) == "absttl" } ? 0 : now)
    case "set":
      guard
        let place = words.indices.dropFirst(3).first(where: {
          ["ex", "px", "exat", "pxat"].contains(option($0))
        })
      else { return nil }
      let word = option(place)
      return time(place + 1, unit: word.hasPrefix("e") ? 1_000 : 1, from: word.hasSuffix("at") ? 0 : now)
    default: return nil
    }
  }

  /// Whether the node's answer shows that its data now differs. Redis passes on only commands that had an effect.
  func isContradicted(by answer: RedisAnswer) -> Bool {
    switch name {
    case "pexpireat", "expireat", "pexpire", "expire", "persist": answer != .integer(1)
    case "hpexpireat", "hpersist": answer.failure != nil || answer.items.contains(.integer(-2))
    default: answer.failure != nil
    }
  }
}

/// The expiry times of the keys that expire soon.
///
/// The cluster expires keys by its own clock, but gets changes late. Counter-example to ignoring that: a session has
/// ten seconds left when the import starts, and its client renews it with HSET and EXPIRE. The cluster gets these
/// commands a minute later, and creates a session with one field.
struct ExpiryWatch {
  /// The allowance for the difference between the clocks, in milliseconds.
  private static let margin: UInt64 = 1_000
  private static let horizon: UInt64 = 86_400_000
  /// The maximum number of keys. With its spare room, the table then takes 64 MiB.
  private static let countMax = 3_000_000

  /// The times by the hash value of their key.
  private var times: [Int: UInt64] = [:]

  mutating func set(_ expiry: UInt64?, of key: RDBKey, now: UInt64) {
    guard let expiry, expiry < now + Self.horizon, times.count < Self.countMax else {
      if !times.isEmpty { times[key.hashValue] = nil }
      return
    }
    times[key.hashValue] = expiry
  }

  /// Whether the cluster may have expired a key.
  func mayHaveExpired(_ key: RDBKey, now: UInt64) -> Bool {
    !times.isEmpty && times[key.hashValue] ?? .max <= now + Self.margin
  }

  /// Follows the effect of a change on the times of its keys.
  mutating func follow(_ change: SourceChange, _ keys: [RDBKey], now: UInt64) {
    guard let first = keys.first, let last = keys.last else { return }
    if let expiry = change.expiry(now: now) {
      set(expiry, of: first, now: now)
    } else if change.replacesKeys || change.name == "persist" {
      for key in keys { set(nil, of: key, now: now) }
    } else if ["rename", "renamenx", "move", "copy"].contains(change.name) {
      let time = change.name == "copy" ? times[first.hashValue] : times.removeValue(forKey: first.hashValue)
      set(time, of: last, now: now)
    }
  }
}
