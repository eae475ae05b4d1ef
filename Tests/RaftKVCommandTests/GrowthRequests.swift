import RaftKVMachine

/// Requests for GrowthTests, by the growth that Redis documents for them. Names joined by | share their arguments.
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
}
