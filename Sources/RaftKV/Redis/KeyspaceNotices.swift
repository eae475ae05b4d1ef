import RaftCore

/// The key changes that `notify-keyspace-events` publishes. A message can go to the channel of the key, such
/// as `__keyspace@0__:key`, and to that of the event, such as `__keyevent@0__:del`. Each node notifies its
/// own clients.
struct KeyspaceNotices: Equatable {
  private var classes: Set<UInt8> = []
  private static let known = Bytes("g$lshzxetdKEmnA".utf8)
  private static let all = Bytes("g$lshzxetd".utf8)

  init() {}

  /// Parses the letters, or returns nil if one of them is unknown.
  init?(_ letters: Bytes) {
    for letter in letters {
      guard Self.known.contains(letter) else { return nil }
      if letter == UInt8(ascii: "A") { classes.formUnion(Self.all) } else { classes.insert(letter) }
    }
  }

  var text: String {
    let hasAll = Self.all.allSatisfy(classes.contains)
    let rest = Self.known.filter { classes.contains($0) && !(hasAll && Self.all.contains($0)) }
    return (hasAll ? "A" : "") + String(decoding: rest, as: UTF8.self)
  }

  var isEmpty: Bool { !classes.contains(UInt8(ascii: "K")) && !classes.contains(UInt8(ascii: "E")) }

  /// Returns the messages for a change.
  func messages(of event: KeyEvent) -> [(channel: Bytes, message: Bytes)] {
    let names = [event.isNew ? (UInt8(ascii: "n"), "new") : nil, Self.name(of: event)].compactMap { $0 }
    return names.filter { classes.contains($0.0) }.flatMap { messages(of: event, named: $0.1) }
  }

  private func messages(of event: KeyEvent, named name: String) -> [(channel: Bytes, message: Bytes)] {
    guard let namespace = event.namespace else { return [] }
    let database = Databases.number(of: namespace).map { Bytes("\($0)".utf8) } ?? namespace
    var messages: [(Bytes, Bytes)] = []
    if classes.contains(UInt8(ascii: "K")) {
      messages.append(
        (Bytes("__keyspace@".utf8) + database + Bytes("__:".utf8) + event.key, Bytes(name.utf8)))
    }
    if classes.contains(UInt8(ascii: "E")) {
      messages.append(
        (Bytes("__keyevent@".utf8) + database + Bytes("__:".utf8) + Bytes(name.utf8), event.key))
    }
    return messages
  }

  /// Returns the class and name of a change. Nearly all changes are named after their command.
  private static func name(of event: KeyEvent) -> (UInt8, String)? {
    func general(_ name: String) -> (UInt8, String) { (UInt8(ascii: "g"), name) }
    switch event.content {
    case .cleared, .published: return nil
    case .groupChanged: return (UInt8(ascii: "t"), event.command)
    case .expired: return (UInt8(ascii: "x"), "expired")
    case .deleted where event.command == Eviction.eventName: return (UInt8(ascii: "e"), "evicted")
    case .deleted:
      let isRenamed = event.command == "rename" || event.command == "renamenx"
      return general(isRenamed ? "rename_from" : event.command == "move" ? "move_from" : "del")
    case .put(let record):
      guard let kind = StoredValue.Header(record)?.kind else { return nil }
      switch event.command {
      case "expire", "pexpire", "expireat", "pexpireat", "getex": return general("expire")
      case "persist", "restore": return general(event.command)
      case "rename", "renamenx": return general("rename_to")
      // The new group has its own event.
      case "xgroup": return nil
      case "copy": return general("copy_to")
      case "move": return general("move_to")
      default:
        return (letter(of: kind), names[event.command] ?? (event.command.isEmpty ? "set" : event.command))
      }
    }
  }

  private static func letter(of kind: StoredValue.Kind) -> UInt8 {
    switch kind {
    case .string, .json, .bloomFilter: UInt8(ascii: "$")
    case .list: UInt8(ascii: "l")
    case .set: UInt8(ascii: "s")
    case .hash: UInt8(ascii: "h")
    case .sortedSet: UInt8(ascii: "z")
    case .stream: UInt8(ascii: "t")
    }
  }

  /// The commands whose changes have a different name.
  private static let names = [
    "setex": "set", "psetex": "set", "setnx": "set", "getset": "set", "mset": "set", "msetnx": "set",
    "bitop": "set",
    "incr": "incrby", "decr": "incrby", "decrby": "incrby", "hmset": "hset", "hsetnx": "hset",
    "lpushx": "lpush",
    "rpushx": "rpush", "blpop": "lpop", "brpop": "rpop", "rpoplpush": "lpush", "brpoplpush": "lpush",
    "lmove": "lpush",
    "blmove": "lpush", "zincrby": "zincr", "bzpopmin": "zpopmin", "bzpopmax": "zpopmax", "sort": "sortstore",
    "smove": "sadd",
  ]
}
