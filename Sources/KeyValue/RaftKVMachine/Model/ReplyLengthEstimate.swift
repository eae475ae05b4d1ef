/// What is known about the length of a command's reply before the command runs.
enum ReplyLengthEstimate {
  case short
  /// The reply is short unless the request has the option GET.
  case shortWithoutGet
  case unbounded

  /// The commands that are frequent in pipelines, and never return stored data.
  private static let shortCommands: Set = [
    "append", "decr", "decrby", "del", "exists", "expire", "expireat", "hdel", "hincrby", "hmset", "hset",
    "incr", "incrby",
    "lpush", "ltrim", "mset", "pexpire", "pexpireat", "pfadd", "psetex", "publish", "rpush", "sadd", "setbit",
    "setex",
    "setnx", "srem", "unlink", "xack", "xadd", "zadd", "zincrby", "zrem",
  ]

  init(of command: String) {
    self = command == "set" ? .shortWithoutGet : Self.shortCommands.contains(command) ? .short : .unbounded
  }
}
