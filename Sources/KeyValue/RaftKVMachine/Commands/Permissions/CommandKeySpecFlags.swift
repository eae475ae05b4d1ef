/// The effect of a command on one of its keys. It decides the access that a user needs, and COMMAND shows it.
///
/// The raw value is the flags by which clients know the effect.
package enum CommandKeySpecFlags: String, Sendable {
  /// It tells whether something exists, or its type or length.
  case inspects = "RO"
  case reads = "RO access"

  // These reply with no more than a number, such as a length or a new score.
  case creates = "OW insert"
  case replaces = "OW update"
  case removes = "RM delete"
  case adds = "RW insert"
  case changes = "RW update"
  case prunes = "RW delete"

  // These reveal a part of the value.
  case merges = "RW access insert"
  case exchanges = "RW access update"
  case takes = "RW access delete"

  /// The access that a user needs. Any access is enough to inspect a key.
  var access: User.KeyAccess {
    switch self {
    case .inspects: []
    case .reads: .read
    case .creates, .replaces, .removes, .adds, .changes, .prunes: .write
    case .merges, .exchanges, .takes: .all
    }
  }

  /// Returns the effects of a command on its first key and on the others, apart from its options.
  static func of(_ command: String, isWrite: Bool) -> (first: Self, others: Self) {
    switch command {
    case "rename": return (.takes, .replaces)
    case "renamenx": return (.takes, .creates)
    case "lmove", "blmove", "rpoplpush", "brpoplpush", "smove": return (.takes, .adds)
    case "copy", "sort", "georadius", "georadiusbymember": return (.reads, .replaces)
    case "pfmerge": return (.merges, .reads)
    case "bitop", "sunionstore", "sinterstore", "sdiffstore", "zunionstore", "zinterstore", "zdiffstore",
      "zrangestore", "geosearchstore":
      return (.replaces, .reads)
    default:
      let effect = isWrite ? of(write: command) : of(read: command)
      return (effect, effect)
    }
  }

  private static func of(read command: String) -> Self {
    switch command {
    case "exists", "touch", "type", "watch", "hexists", "sismember", "strlen", "hstrlen", "hlen", "llen",
      "xlen",
      "scard", "zcard", "memory|usage":
      .inspects
    default: command.hasPrefix("object|") ? .inspects : .reads
    }
  }

  /// A write that isn't named here needs all access.
  ///
  /// Counter-example to following Redis for XREADGROUP, XCLAIM and XAUTOCLAIM: a user who may only read takes jobs
  /// away from the workers, and one who may only write reads them.
  private static func of(write command: String) -> Self {
    switch command {
    case "setnx", "msetnx", "bf.reserve": .creates
    case "set", "setex", "psetex", "mset", "msetex", "restore": .replaces
    case "del", "unlink": .removes
    case "append", "pfadd", "hsetnx", "sadd", "lpush", "rpush", "lpushx", "rpushx", "linsert",
      "xgroup|create",
      "xgroup|createconsumer":
      .adds
    case "setrange", "hset", "hmset", "hsetex", "lset", "zadd", "geoadd", "xadd", "xack", "xsetid",
      "xgroup|setid", "xnack", "xcfgset", "xidmprecord",
      "expire", "pexpire", "expireat", "pexpireat", "persist", "hexpire", "hpexpire", "hexpireat",
      "hpexpireat",
      "hpersist":
      .changes
    case "hdel", "srem", "lrem", "ltrim", "zrem", "zremrangebyrank", "zremrangebyscore", "zremrangebylex",
      "xdel",
      "xdelex", "xackdel", "xtrim", "xgroup|destroy", "xgroup|delconsumer":
      .prunes
    case "getdel", "hgetdel", "delex", "delifeq", "spop", "lpop", "rpop", "blpop", "brpop", "lmpop", "blmpop",
      "zpopmin", "zpopmax", "bzpopmin", "bzpopmax", "zmpop", "bzmpop":
      .takes
    default: .exchanges
    }
  }
}

extension CommandInfo {
  /// The effects on the command's first key and on the others, apart from its options.
  package var effects: (first: CommandKeySpecFlags, others: CommandKeySpecFlags) {
    CommandKeySpecFlags.of(name, isWrite: isWrite)
  }

  /// Whether options can change the effect on the key.
  package var hasVariableEffect: Bool { reach == .oldValue || reach == .fields }

  /// Returns the effect of a request on its first key.
  package func effect(of request: Words) -> CommandKeySpecFlags {
    if reach == .oldValue, request.asksForOldValue { return .exchanges }
    return reach == .fields && request.onlyGetsFields ? .reads : effects.first
  }
}

extension Words {
  /// Whether a request for SET has the option GET.
  @inline(__always)
  var asksForOldValue: Bool { count > 3 && (3..<count).contains { has("GET", at: $0) } }

  /// Whether a request for BITFIELD certainly changes nothing.
  var onlyGetsFields: Bool {
    var index = 2
    while index < count {
      let isGet = has("GET", at: index)
      guard isGet || has("OVERFLOW", at: index) else { return false }
      index += isGet ? 3 : 2
    }
    return index == count
  }
}
