@testable import RaftKVMachine

/// Requests for GrowthTests, by the growth that Redis documents for them, and for ChargeTests. Names joined by | share their arguments.
///
/// The keys hash, fields (which expire), set, list, zset, words (with equal scores), places and stream have the members 1 to
/// $end, and there are as many keys key:*. The consumer dead has all entries of the group g but the last two. The keys few,
/// zfew and lfew are small. $mid is half of $end.
enum GrowthRequests {
  static let constant = """
    get|strlen|getdel|getex|incr|decr|digest|delex|bitcount|dump|persist|ttl|pttl|expiretime|pexpiretime key:7
    set|setnx|getset|append|incrby|decrby|incrbyfloat|mset|msetnx|mget|delifeq|getbit|bitpos key:7 1
    increx key:7 UBOUND 9 EX 100; msetex 2 key:7 1 new 2 EX 100
    setex|psetex|getrange|substr|setrange|setbit key:7 1 1; lcs key:7 key:8; copy key:7 new; move key:7 1
    bitfield|bitfield_ro key:7 GET u8 0; bitop AND new key:7; restore new 0 $dump; set hash 1
    del|unlink|exists|touch|type hash; rename|renamenx zset new; expire|pexpire|expireat|pexpireat list 5000
    dbsize|flushall|flushdb; scan 0; scan 0 MATCH *none; scan 0 TYPE stream; publish|spublish c m
    object encoding set; object refcount set; object idletime set; memory usage hash; memory usage stream
    pfadd|pfcount|pfmerge new a; bf.reserve new 0.1 10; bf.add|bf.madd|bf.exists|bf.mexists bloom a; bf.info bloom
    json.get|json.resp|json.type|json.objlen|json.objkeys|json.del|json.forget|json.clear doc; json.mget doc $.a
    json.set|json.merge|json.mset|json.numincrby|json.nummultby|json.numpowby doc $.n 2; json.toggle|json.strlen doc $.*
    json.arrappend|json.arrindex doc $.a 1; json.arrinsert|json.arrtrim doc $.a 0 1; json.arrlen|json.arrpop doc $.a
    json.strappend doc $.s "x"; json.debug memory doc
    bf.card bloom; bf.insert bloom ITEMS a
    eval|eval_ro return(1) 0; evalsha|evalsha_ro 930269f31393d0be681588b6ab08dccee7d6bb67 0; script flush
    fcall|fcall_ro f 0; function list
    hset|hmset|hsetnx|hincrby|hincrbyfloat hash $mid 1; hget|hmget|hdel|hstrlen|hexists hash $mid
    hlen|hrandfield hash; hrandfield hash 5; hrandfield hash -5; hscan hash 0; hscan hash 0 MATCH none
    hexpire|hpexpire|hexpireat|hpexpireat fields 5000 FIELDS 1 $mid; hset fields 1 1; hdel fields 1; hlen|hrandfield fields
    httl|hpttl|hexpiretime|hpexpiretime|hpersist|hgetex|hgetdel fields FIELDS 1 $mid; hsetex fields EX 9 FIELDS 1 $mid 1
    sadd|srem|sismember|smismember set $mid; scard|spop|srandmember set; spop|srandmember set 5; srandmember set -5
    smove set few $mid; sscan set 0; sinter set few; sinter|sdiff few set; sinter|sdiff none set
    sinterstore new set few; sdiffstore new few set; sunionstore set few; sintercard 2 set few; sintercard 2 set set LIMIT 1
    lpush|rpush|lpushx|rpushx|lpop|rpop|lindex|blpop|brpop|lpos list 2; llen list; lindex list -1; lset list -1 a
    lrange list 0 2; lrange list -3 -1; ltrim list 1 -2; lrem list 1 2; lrem list -1 $end; linsert list AFTER 1 a
    lpos list $end RANK -1; lpos list none MAXLEN 5; rpoplpush list lfew; brpoplpush list list 1
    lmove list list LEFT RIGHT; blmove lfew list LEFT LEFT 1; lmpop 1 list LEFT; blmpop 1 1 list RIGHT
    zscore|zmscore zset $mid; zcard|zrandmember zset; zrandmember zset 5; zscan zset 0
    zinter|zintercard 2 zset zfew; zinter 2 set zfew; zinterstore new 2 zset zfew; zdiff 2 zfew zset
    zdiffstore new 2 zfew zset; zintercard 2 zset zset LIMIT 1; geopos|geohash places 7; geodist places 7 8
    xlen stream; xrange stream $mid + COUNT 2; xread COUNT 2 STREAMS stream $mid; xread STREAMS stream $
    xreadgroup GROUP g live STREAMS stream 0; xreadgroup GROUP g live STREAMS stream >; xack stream g $mid
    xreadgroup GROUP g dead COUNT 2 STREAMS stream $mid; xpending stream g - + 2; xpending stream g - + 2 live
    xclaim stream g live 0 $mid; xautoclaim stream g live 0 $mid COUNT 2; xautoclaim stream g live 9999 0 COUNT 2
    xinfo groups stream; xinfo consumers stream g; xgroup create stream new 0; xgroup setid stream g 0
    xgroup createconsumer stream g new; xgroup delconsumer stream g live; xgroup destroy stream other
    """

  /// RANDOMKEY is here because, in the log, it ends anywhere among the first 1,000 keys.
  static let logarithmic = """
    randomkey
    zadd|zincrby zset 7.5 $mid; zrem|zrank|zrevrank zset $mid; zpopmin|zpopmax|bzpopmin|bzpopmax zset 1
    zmpop 1 zset MAX; bzmpop 1 1 zset MIN; zcount zset 2 $mid; zcount zset -inf +inf; zlexcount words [2 [7
    zrange|zrevrange|zrangebyscore|zrevrangebyscore|zremrangebyrank|zremrangebyscore zset $mid $mid
    zrange|zrevrange zset 0 2; zrangestore new zset -2 -1; zrangebyscore zset $mid +inf LIMIT 0 2
    zrevrangebyscore zset $mid -inf LIMIT 0 2; zrangebylex|zrevrangebylex|zremrangebylex words [77 [77
    zrangebylex words - + LIMIT 0 2; zrevrangebylex words + - LIMIT 0 2; zrangestore new zset 0 +inf BYSCORE LIMIT 0 2
    geoadd places 1 1 new; georadius|georadius_ro places 1 1 1 m; georadiusbymember|georadiusbymember_ro places 7 1 m
    geosearch places FROMMEMBER 7 BYBOX 1 1 m; geosearchstore new places FROMMEMBER 7 BYRADIUS 1 m
    xadd stream $end-1 f v; xadd stream MAXLEN $end $end-1 f v; xtrim stream MINID 3; xtrim stream MAXLEN ~ $end
    sort|sort_ro zset BY nosort LIMIT 0 2; sort|sort_ro list BY nosort DESC LIMIT $mid 2
    xdel stream $mid; xsetid stream $end-1; xrevrange stream $mid - COUNT 2; xread STREAMS stream +
    xdelex stream DELREF IDS 1 $mid; xackdel stream g ACKED IDS 1 $mid
    xcfgset stream IDMP-MAXSIZE 5; xidmprecord stream p m $mid; xadd stream IDMP p m * f v
    xnack stream other FAIL IDS 1 $mid FORCE; xreadgroup GROUP other c CLAIM 0 COUNT 1 STREAMS stream >
    xtrim stream MINID 3 DELREF; xtrim stream MINID 3 ACKED
    xpending stream g; xinfo stream stream; xinfo stream stream FULL
    """

  static let linear = """
    keys *none; hkeys|hvals|hgetall hash; smembers set; sunion set few; zunion 2 zset zfew; zunionstore new 1 set
    sort|sort_ro list LIMIT 0 1; lpos list none; xpending stream g IDLE 9999 - + 2
    """

  /// Requests that read, write or return as much as their command can.
  ///
  /// The keys text, note and counter have long strings, and note expires. The documents numbers, flags, strings, arrays and
  /// object have many values, nested has many levels, and rules has a long pattern. $text is a long word, $all stands for the numbers 1 to $end, $pairs
  /// for each of them twice, $keys for the keys key:*, and $new for as many new names.
  static let large = """
    get|strlen|getdel|getex|digest|delex|bitcount|dump|persist|ttl|pttl|expiretime|pexpiretime|type note
    incr|decr key:7; incrby|decrby|incrbyfloat key:7 1; increx key:7 EX 100; getex text EX 100
    set|getset|append|delifeq text $text; setnx new $text; setex|psetex|setrange text 9 $text; set text 1 GET
    mset|msetnx $pairs; msetex $mid $all EX 100; mget|del|unlink|exists|touch $keys; mget text note; del text
    getrange|substr text 0 -1; getbit|bitpos text 1; setbit text 1 0; setbit new 2000000 1; lcs line line IDX
    bitfield|bitfield_ro text GET u8 0; bitfield text SET u8 0 1; bitop XOR new text note; bitop OR new $keys
    copy|rename|renamenx text new; rename text key:7; copy|rename hash new; copy zset new; copy list new; copy stream new
    move text 1; move hash 1; expire|pexpire|expireat|pexpireat note 5000; expire text 5000; expire numbers 5000
    expire key:7 5000; dump hash; dump fields; dump set; dump zset; dump list; dump stream; dump numbers; dump object
    restore new 0 $dump:hash; restore new 0 $dump:fields; restore new 0 $dump:set; restore new 0 $dump:zset
    restore new 0 $dump:list; restore new 0 $dump:stream; restore new 0 $dump:numbers; restore new 0 $dump:text
    dbsize|flushall|flushdb|randomkey; keys *; scan 0 COUNT $end; publish|spublish c $text
    object encoding set; object refcount set; object idletime set; memory usage hash SAMPLES 0
    pfadd counter $all; pfcount|pfmerge counter counter; bf.reserve new 0.001 200000; bf.add|bf.exists bloom $text
    bf.madd|bf.mexists bloom $all; bf.info|bf.card bloom; bf.insert bloom ITEMS $all
    json.get|json.resp|json.type|json.del|json.forget|json.clear|json.mget numbers $[*]; json.get|json.resp numbers $
    json.get numbers FORMAT EXPAND $[*]; json.get object FORMAT EXPAND $; json.get numbers INDENT x NEWLINE y $
    json.get|json.del arrays $..*; json.get|json.del|json.clear object $.*; json.get numbers $[?(@>0)]; json.get text
    json.get arrays $[?(@==$[0])]; json.get numbers $[?($[*]&&@>0)] $; json.get rules $[?(@.text=~@.pattern)]
    json.set|json.merge|json.mset|json.numincrby|json.nummultby|json.numpowby numbers $[*] 2; json.numincrby numbers $[*] 0.1234567
    json.set new $ $numbers; json.set new $ $object; json.set new $ $repeats; json.merge object $ $object
    json.toggle flags $[*]; json.strlen strings $[*]; json.strappend strings $[*] "x"; json.objlen|json.objkeys object
    json.arrappend|json.arrindex arrays $[*] 1; json.arrinsert|json.arrtrim arrays $[*] 0 1; json.arrlen|json.arrpop arrays $[*]
    json.arrappend numbers $ $all; json.arrpop numbers; json.arrappend nested $..* 1
    json.arrindex arrays $ $object; json.debug memory numbers $[*]
    eval|eval_ro return(ARGV) 0 $all; eval return(redis.call('hgetall','hash')) 0; eval return(('x'):rep(3e5)) 0
    evalsha|evalsha_ro 930269f31393d0be681588b6ab08dccee7d6bb67 0 $all; script load --$text; fcall|fcall_ro f 0 $all
    function list WITHCODE
    hset|hmset new $pairs; hset hash $pairs; hsetnx hash new $text; hincrby|hincrbyfloat hash $mid 1; hmget|hdel hash $all
    hget|hstrlen|hexists hash $mid; hlen|hkeys|hvals|hgetall hash; hgetall fields; hscan hash 0 COUNT $end
    hrandfield hash $mid WITHVALUES; hrandfield hash -$end WITHVALUES
    hexpire|hpexpire|hexpireat|hpexpireat fields 5000 FIELDS $end $all; hexpire hash 5000 FIELDS $end $all
    httl|hpttl|hexpiretime|hpexpiretime|hpersist|hgetex|hgetdel fields FIELDS $end $all; hsetex new EX 9 FIELDS $end $pairs
    sadd set $new; srem|smismember set $all; sismember set $text; scard|smembers set; spop|srandmember set $mid
    spop set $end; srandmember set -$end; smove set few $mid; sscan set 0 COUNT $end; sinter|sunion set set; sdiff set few
    sinterstore|sunionstore new set set; sdiffstore new set few; sintercard 2 set set
    lpush|rpush|lpushx|rpushx list $all; lpop|rpop list $end; lindex|blpop|brpop list 2; llen list; lset list 1 $text
    lrange list 0 -1; ltrim list $mid $mid; lrem list 0 2; linsert list AFTER $mid $text; lpos list 1 COUNT 0
    rpoplpush list lfew; brpoplpush list lfew 1; lmove list lfew LEFT RIGHT; blmove list lfew LEFT LEFT 1
    lmpop 1 list LEFT COUNT $end; blmpop 1 1 list RIGHT COUNT $end; sort|sort_ro list; sort set ALPHA LIMIT 0 1
    sort list BY key:* GET key:* GET # STORE new
    zadd new $pairs; zadd words $pairs; zincrby zset 1 $text; zrem|zmscore zset $all; zscore|zrank|zrevrank zset $mid
    zcard zset; zrandmember zset $mid WITHSCORES; zrandmember zset -$end WITHSCORES; zscan zset 0 COUNT $end
    zpopmin|zpopmax|bzpopmin|bzpopmax zset $end; zmpop 1 zset MAX COUNT $end; bzmpop 1 1 zset MIN COUNT $end
    zinter|zunion 2 zset words WITHSCORES; zintercard 2 zset words; zinterstore|zunionstore new 2 zset words
    zdiff 2 zset zfew WITHSCORES; zdiffstore new 2 zset zfew; zcount|zremrangebyrank|zremrangebyscore zset 2 $end
    zrange|zrevrange|zrangebyscore zset 0 $end WITHSCORES; zrevrangebyscore zset $end 0; zrangestore new zset 0 -1
    zlexcount|zrangebylex|zremrangebylex words [2 +; zrevrangebylex words + -
    geoadd new $places; geopos|geohash places $all; geodist places 7 8
    georadius|georadius_ro places 0 0 30000 km WITHCOORD WITHDIST ASC; georadiusbymember|georadiusbymember_ro places 7 30000 km
    geosearch places FROMMEMBER 7 BYRADIUS 30000 km ASC COUNT 1; geosearchstore new places FROMMEMBER 7 BYRADIUS 30000 km
    xadd stream * $pairs; xadd stream MAXLEN 1 * f v; xlen stream; xrange stream - +; xrevrange stream + -
    xread STREAMS stream 0; xreadgroup GROUP g dead STREAMS stream 0; xreadgroup GROUP other c STREAMS stream >
    xack stream g $all; xdel stream $all; xpending stream g - + $end; xclaim stream g live 0 $all
    xautoclaim stream g live 0 0 COUNT $end; xtrim stream MAXLEN 1; xtrim stream MAXLEN 1 DELREF; xsetid stream $end-1
    xdelex stream DELREF IDS $end $all; xackdel stream g IDS $end $all; xnack stream g FAIL IDS $end $all
    xcfgset stream IDMP-MAXSIZE 5; xidmprecord stream p m $mid; xinfo stream stream FULL COUNT 0; xinfo groups stream
    xinfo consumers stream g; xgroup create stream new 0; xgroup setid stream g 0; xgroup createconsumer stream g new
    xgroup delconsumer stream g dead; xgroup destroy stream g
    """

  /// Returns the requests of a table, one for each name.
  static func lines(of table: String) -> [String] {
    table.split(whereSeparator: { $0 == ";" || $0 == "\n" }).flatMap { line in
      let words = line.split(separator: " ")
      return words[0].split(separator: "|").map { ([$0] + words.dropFirst()).joined(separator: " ") }
    }
  }

  /// Returns the commands on data, and the subcommands with a key, that no request has.
  static func commands(missingIn lines: [String]) -> [String] {
    let starts = lines.map { $0.split(separator: " ").prefix(2) }
    let tried = Set(starts.flatMap { [String($0[0]), $0.joined(separator: "|")] })
    let commands = CommandTable.all.filter { !$0.isConnection }
    let parts = commands.flatMap(\.subcommands).filter { $0.keys.first > 0 }
    return (commands + parts).map(\.name).filter { !tried.contains($0) }
  }

  /// Returns the requests that store the data. The size is a multiple of 500.
  static func data(size: Int) -> [String] {
    var lines = ["g", "other"].map { "XGROUP CREATE stream \($0) 0 MKSTREAM" }
    // A thousand short elements would still be packed, and all sizes must have the same form.
    lines.append("RPUSH list " + String(repeating: "x", count: PackedSmallCollection.listBytesMax))
    for first in stride(from: 1, through: size, by: 500) {
      func each(_ words: (Int) -> String) -> String {
        (first..<first + 500).map(words).joined(separator: " ")
      }
      let (singles, pairs) = (each { "\($0)" }, each { "\($0) \($0)" })
      lines += ["HSET hash", "HSET fields", "ZADD zset"].map { "\($0) \(pairs)" }
      lines += ["SADD set", "RPUSH list", "HEXPIRE fields 900 FIELDS 500"].map { "\($0) \(singles)" }
      lines.append("MSET " + each { "key:\($0) 1" })
      lines.append("ZADD words " + each { "0 \($0)" })
      lines.append("ZADD places " + each { "\($0 << 32) \($0)" })
      lines += (first..<first + 500).map { "XADD stream \($0) f v" }
      lines.append("XREADGROUP GROUP g dead COUNT \(first == 1 ? 498 : 500) STREAMS stream >")
    }
    lines += ["LPOP list", #"JSON.SET doc $ {"a":[1],"n":1,"s":""}"#]
    lines += ["SADD few 1 a", "ZADD zfew 1 1 2 a", "RPUSH lfew a", "BF.ADD bloom a"]
    lines += ["XGROUP CREATECONSUMER stream g live", "SCRIPT LOAD return(1)"]
    lines.append(
      "FUNCTION LOAD #!lua\tname=l\n"
        + "redis.register_function{function_name='f',callback=function()end,flags={'no-writes'}}")
    return lines
  }
}
