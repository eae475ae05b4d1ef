import RaftCore

/// An event as Redis names it. A change to a key can be several of them, such as `hdel` and `del`.
struct KeyspaceNotice {
  let event: KeyEvent
  /// The letter of `notify-keyspace-events` that enables it.
  let letter: UInt8
  let name: String

  /// Turns the changes of the log into notices, in the order of Redis.
  struct Sequencer {
    /// The notices that follow those of the next change.
    private var held: [KeyspaceNotice] = []

    /// Returns the notices that are due after a change.
    mutating func notices(after event: KeyEvent) -> [KeyspaceNotice] {
      let own = KeyspaceNotice.names(of: event).map { KeyspaceNotice($0, of: event) }
      if case .expired = event.content { return own }
      // Redis removes a key that these commands replace.
      let isNew = event.isNew || ["rename_to", "copy_to", "restore"].contains(own.first?.name)
      let created = isNew ? [KeyspaceNotice("new", of: event)] : []
      let isLate =
        ["rename_to", "move_to"].contains(own.first?.name)
        || ["lmove|lpop", "lmove|rpop", "xgroup|mkstream"].contains(event.command)
      defer { held = isLate ? own : [] }
      return created + (isLate ? [] : own) + held
    }
  }

  private init(_ name: String, of event: KeyEvent) {
    (self.event, self.name) = (event, name)
    letter =
      Self.letters[name] ?? (name.hasPrefix("json.") ? UInt8(ascii: "d") : Self.letter(of: event.content))
  }

  /// Returns the names for a change. Nearly all changes are named after their command.
  private static func names(of event: KeyEvent) -> [String] {
    let names = renamed[event.command] ?? [event.command]
    switch event.content {
    case .cleared, .published: return []
    case .expired: return ["expired"]
    case .groupChanged, .put: return names
    case .deleted where event.command == EvictionBatch.eventName: return ["evicted"]
    case .deleted:
      if names == ["json.del"] { return names }
      if names == ["rename_to"] { return ["rename_from"] }
      if names == ["move_to"] { return ["move_from"] }
      return names.filter { removing[$0] != nil } + ["del"]
    }
  }

  private static func letter(of content: KeyEvent.Content) -> UInt8 {
    guard case .put(let record) = content else { return UInt8(ascii: "t") }
    return switch StoredValue.Header(record)?.kind {
    case .string, .json, .bloomFilter, nil: UInt8(ascii: "$")
    case .list: UInt8(ascii: "l")
    case .set: UInt8(ascii: "s")
    case .hash: UInt8(ascii: "h")
    case .sortedSet: UInt8(ascii: "z")
    case .stream: UInt8(ascii: "t")
    }
  }

  private static func table(_ groups: [(Unicode.Scalar, String)]) -> [String: UInt8] {
    Dictionary(
      uniqueKeysWithValues: groups.flatMap { letter, names in
        names.split(separator: " ").map { (String($0), UInt8(ascii: letter)) }
      })
  }

  /// The events that can remove the last member of a collection, with their letters.
  private static let removing = table([
    ("h", "hdel hexpired"), ("s", "srem spop"), ("l", "lpop rpop lrem ltrim"),
    ("z", "zrem zpopmin zpopmax zremrangebyrank zremrangebyscore zremrangebylex"),
  ])

  /// The letters that don't follow from the new value.
  private static let letters = removing.merging(
    table([
      ("g", "del expire persist restore rename_from rename_to move_from move_to copy_to"), ("x", "expired"),
      ("n", "new"), ("e", "evicted"),
    ])
  ) { $1 }

  /// The commands whose changes have other names. Those of the JSON protocol have no name.
  private static let renamed: [String: [String]] = [
    "": ["set"], "setnx": ["set"], "getset": ["set"], "mset": ["set"], "msetnx": ["set"], "bitop": ["set"],
    "set|expire": ["set", "expire"], "setex": ["set", "expire"], "psetex": ["set", "expire"],
    "incr": ["incrby"], "decr": ["incrby"], "decrby": ["incrby"], "bitfield": ["setbit"],
    "msetex": ["set"], "msetex|expire": ["expire", "set"],
    "incrby|expire": ["incrby", "expire"], "incrbyfloat|expire": ["incrbyfloat", "expire"],
    "incrby|persist": ["incrby", "persist"], "incrbyfloat|persist": ["incrbyfloat", "persist"],
    "xnack": [], "xcfgset": [], "xidmprecord": [],
    "pfmerge": ["pfadd"], "revert": ["set"],
    "pexpire": ["expire"], "expireat": ["expire"], "pexpireat": ["expire"],
    "rename": ["rename_to"], "renamenx": ["rename_to"], "move": ["move_to"], "copy": ["copy_to"],
    "hmset": ["hset"], "hsetnx": ["hset"], "sort": ["sortstore"],
    "lpushx": ["lpush"], "rpushx": ["rpush"], "blpop": ["lpop"], "brpop": ["rpop"],
    "lmove|lpop": ["lpop"], "lmove|rpop": ["rpop"],
    "lpush|lpop": ["lpush", "lpop"], "lpush|rpop": ["lpush", "rpop"],
    "rpush|lpop": ["rpush", "lpop"], "rpush|rpop": ["rpush", "rpop"],
    "zincrby": ["zincr"], "bzpopmin": ["zpopmin"], "bzpopmax": ["zpopmax"], "geoadd": ["zadd"],
    "georadius": ["georadiusstore"], "georadiusbymember": ["georadiusstore"],
    "hpexpire": ["hexpire"], "hexpireat": ["hexpire"], "hpexpireat": ["hexpire"],
    "hset|hexpire": ["hset", "hexpire"], "hset|hdel": ["hset", "hdel"],
    // A new group has its own event.
    "xadd|xtrim": ["xadd", "xtrim"], "xgroup": [], "xgroup|mkstream": ["xgroup-create"],
  ]
}
