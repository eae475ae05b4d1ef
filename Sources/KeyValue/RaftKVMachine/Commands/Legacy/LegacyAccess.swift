extension User.KeyAccess {
  /// Returns the access that a command needed to its first key and to the others up to version 0.5.
  static func formerlyNeeded(by command: String, isWrite: Bool) -> (first: Self, others: Self) {
    switch command {
    case "exists", "touch", "type", "strlen", "watch", "object|encoding", "object|freq", "object|idletime",
      "object|refcount":
      ([], [])
    case "set", "setnx", "setex", "psetex", "mset", "msetnx", "append", "setrange", "del", "unlink", "expire",
      "pexpire", "expireat", "pexpireat", "persist", "pfadd", "bf.reserve":
      (.write, .write)
    case "rename", "renamenx": (.all, .write)
    case "copy", "georadius", "georadiusbymember": (.read, .write)
    case "geosearchstore": (.write, .read)
    case "pfmerge": (.all, .read)
    default: isWrite ? (.all, .all) : (.read, .read)
    }
  }
}
