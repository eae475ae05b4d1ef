import RaftStateMachine

extension FeatureLevel {
  /// The level from which the log may change ``ClusterSetting/redisMode``.
  static var ofRedisMode: UInt8 { 7 }
  /// The level from which permissions follow ``CommandKeySpecFlags``, and rules may name any ``ACLRuleCommands``.
  @inlinable package static var ofKeyEffects: UInt8 { 8 }
  /// The level from which a pipeline can have the mark ``CallListFlags/resumable``.
  @inlinable package static var ofBackpressure: UInt8 { 9 }
  /// The level from which namespaces can have their own settings.
  package static var ofNamespaceSettings: UInt8 { 10 }
  /// The level from which namespaces can have owners, and functions of their own.
  package static var ofOwners: UInt8 { 11 }
  /// The level from which the log may change ``ClusterSetting/outageReplies``.
  static var ofOutageReplies: UInt8 { 11 }
  /// The level from which documents can be edited, and have the dumps of Redis.
  static var ofDocuments: UInt8 { 12 }
  /// The level from which the commands and options of Redis 8.8 work, and rules may name the ``UnsupportedCommands``.
  package static var ofRedis88: UInt8 { 12 }
  /// The level from which namespaces can keep versions.
  static var ofVersions: UInt8 { 12 }
  /// The level from which the log may set the ``VersionRoom``.
  package static var ofVersionRoom: UInt8 { 13 }

  /// The commands that a log may contain below the highest level, by the level that they need. When you raise
  /// ``highest``, add the commands of the level before it.
  private static let commands: [String: UInt8] = {
    let first = """
      append bf.add bf.exists bf.info bf.madd bf.mexists bf.reserve bitcount bitpos copy dbsize decr
      decrby del exists expire expireat expiretime flushall flushdb get getbit getdel getex getrange
      getset incr incrby incrbyfloat keys mget mset msetnx object persist pexpire pexpireat pexpiretime
      pfadd pfcount pfmerge psetex pttl randomkey rename renamenx scan set setbit setex setnx setrange
      strlen substr touch ttl type unlink
      """
    // No log contains these, but scripts and the rules of users name them.
    let connections = """
      acl auth client cluster command config discard echo exec hello info latency multi namespaces ping
      psubscribe pubsub punsubscribe quit readonly readwrite replicaof reset select slaveof slowlog
      subscribe time unsubscribe unwatch wait watch
      """
    let scripts = "eval eval_ro evalsha evalsha_ro script"
    let collections = """
      bitfield bitfield_ro bitop blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin dump
      fcall fcall_ro function hdel hexists hget hgetall hincrby hincrbyfloat hkeys hlen hmget hmset
      hrandfield hscan hset hsetnx hstrlen hvals lcs lindex linsert llen lmove lmpop lpop lpos lpush
      lpushx lrange lrem lset ltrim memory move publish restore rpop rpoplpush rpush rpushx sadd scard
      sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember smove sort sort_ro
      spop srandmember srem sscan sunion sunionstore xack xadd xautoclaim xclaim xdel xgroup xinfo xlen
      xpending xrange xread xreadgroup xrevrange xsetid xtrim zadd zcard zcount zdiff zdiffstore zincrby
      zinter zintercard zinterstore zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange
      zrangebylex zrangebyscore zrangestore zrank zrem zremrangebylex zremrangebyrank zremrangebyscore
      zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion zunionstore
      """
    let sixth = """
      asking geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro
      geosearch geosearchstore hexpire hexpireat hexpiretime hpersist hpexpire hpexpireat hpexpiretime
      hpttl httl monitor replconf role sentinel spublish ssubscribe sunsubscribe sync
      """
    let seventh = "delex delifeq digest hgetdel hgetex hsetex waitaof"
    let eighth = "bf.card bf.insert xackdel xdelex"
    // Only connections answer these, but a script that names one gets another error once it is known.
    let tenth = "bgsave lastsave save"
    let twelfth = "increx msetex xcfgset xidmprecord xnack"
    let lists: [(String, UInt8)] = [
      (first, lowest), (connections, lowest), (scripts, 4), (collections, 5), (sixth, 6), (seventh, 7),
      (eighth, 8), (tenth, 10), (twelfth, 12),
    ]
    let levels = lists.flatMap { names, level in names.split { $0.isWhitespace }.map { (String($0), level) } }
    return Dictionary(levels) { level, _ in level }
  }()

  /// The commands that came with documents. Their subcommands, including `HELP`, have the same level.
  private static let documentCommands = Set(
    """
    json.arrappend json.arrindex json.arrinsert json.arrlen json.arrpop json.arrtrim json.clear json.debug
    json.del json.forget json.get json.merge json.mget json.mset json.numincrby json.nummultby json.numpowby
    json.objkeys json.objlen json.resp json.set json.strappend json.strlen json.toggle json.type module
    """.split { $0.isWhitespace })

  /// Returns the lowest level at which a log may contain a command. A subcommand has the level of its command,
  /// unless it came later.
  ///
  /// A command that isn't listed needs the highest level. Counter-example to a level for each family: `BITOP` is
  /// new, and counts as a string command. During an upgrade, an older node rejects it as unknown while the
  /// others store its result, and the data of the nodes differs from then on.
  static func ofCommand(_ name: String) -> UInt8 {
    let command: Substring = name.prefix { $0 != "|" }
    if documentCommands.contains(command) { return ofDocuments }
    if name == "script|show" { return ofRedis88 }
    if name.hasSuffix("|help") && name != "object|help" || name == "command|getkeysandflags" { return 8 }
    if name.hasPrefix("cluster|") || name.hasPrefix("pubsub|shard") { return 6 }
    if name.hasPrefix("client|tracking") || name == "client|caching" { return 7 }
    return commands[String(command)] ?? highest
  }
}
