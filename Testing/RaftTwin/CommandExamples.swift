import RaftCore

/// Valid uses of the commands whose syntax random words would hardly ever meet. The fuzzer changes a few of
/// their words, so that extreme values get past the checks of the syntax.
enum CommandExamples {
  /// Commands that create the keys that the examples use.
  static let preparations =
    commands(
      """
      set text abcdef; set counter 1; psetex brief 1500 v;
       hset hash f 1 g x; sadd set 1 2 3; zadd zset 1 a 2 b 3 c; rpush list 3 1 2 1
      xadd stream 1-1 f v; xadd stream 2-1 f w; xadd stream * f x; xgroup create stream group 0
      xreadgroup GROUP group reader COUNT 2 STREAMS stream >; bf.add bloom a; pfadd log a; script load return(1)
      geoadd places 13.4 38.1 a 15.1 37.5 b; json.set doc $ {"a":[1,2.5,{"a":true}],"s":"x","n":7,"o":{"n":null}}
      """)
    + [
      // A replica with a database caches the start of a value of this length.
      [Bytes("set".utf8), Bytes("long".utf8), Bytes(repeating: 0x78, count: 256 << 10)],
      [
        "function", "load", "REPLACE",
        "#!lua name=all\nredis.register_function{function_name='echo', callback=function(k, a) return a end, flags={'no-writes'}}",
      ].map { Bytes($0.utf8) },
    ]

  static let all =
    commands(
      """
      set text v EX 100 GET; setex|psetex a 100 v; getex text PX 100000; getrange|substr text 1 -2; setrange text 2 x
      set counter 2 IFEQ 1; set text w IFDNE 0123456789abcdef GET; delex text IFNE x; delifeq counter 1; digest long
      incrby|decrby|incrbyfloat counter 2; lcs text counter IDX MINMATCHLEN 1 WITHMATCHLEN; getbit text 3; setbit text 9 1
      msetex 2 a 1 text 2 XX PX 1500; increx counter BYINT 5 UBOUND 3 SATURATE EX 9 ENX; increx counter BYFLOAT 0.5 LBOUND 1 PERSIST
      bitop DIFF a text counter; bitop ONE a text counter long; geosearch places BYPOLYGON 3 13 37 16 37 14 40 ASC
      bitcount text 0 -1 BIT; bitpos text 1 0 -1 BYTE; bitop XOR a text counter; bitfield_ro text GET i8 #1
      bitfield text OVERFLOW SAT INCRBY i64 3 5 SET u63 #1 7; expire|pexpire|expireat|pexpireat a 100 NX
      rename|renamenx hash b; copy stream c DB 0 REPLACE; copy zset d; move list 1; scan 0 MATCH * COUNT 5 TYPE zset
      object encoding zset; memory usage hash SAMPLES 1; dump stream; dump zset; dump hash; dump bloom
      pfcount log; pfmerge e log; bf.reserve f 0.01 100 EXPANSION 2; bf.madd|bf.mexists bloom a b; bf.info bloom
      bf.card bloom; bf.insert f CAPACITY 9 ERROR 0.1 EXPANSION 3 ITEMS a b; bf.insert bloom NOCREATE ITEMS a
      json.set|json.merge|json.mset doc $.o {"n":null,"b":[1]}; json.set doc o.new 1 NX FPHA FP32; dump doc
      json.get doc INDENT _ NEWLINE _ $..a .n; json.get doc FORMAT EXPAND $; json.mget doc text $.a[-1:]; json.debug memory doc
      json.resp|json.type|json.strlen|json.arrlen|json.objlen|json.objkeys|json.toggle|json.arrpop|json.clear doc $..*
      json.del|json.forget doc $..[?(@.a==true||@=~"^x+$"||@<$.n)]; json.numincrby|json.nummultby|json.numpowby doc $..* 2
      json.arrappend|json.arrindex|json.strappend doc $..* "x"; json.arrinsert|json.arrtrim doc .a 0 1
      hset|hmset|hsetnx|hincrby|hincrbyfloat hash f 2; hget|hmget|hdel|hstrlen|hexists hash g
      hlen|hkeys|hvals|hgetall hash; hrandfield hash -3 WITHVALUES; hscan hash 0 MATCH * COUNT 1
      sadd|srem|sismember|smismember|spop|srandmember set 2; scard|smembers set; smove set g 1; sscan set 0 COUNT 1
      sunion|sinter|sdiff set set; sunionstore|sinterstore|sdiffstore g set set; sintercard 2 set set LIMIT 1
      lpush|rpush|lpushx|rpushx|lpop|rpop|lindex|blpop|brpop list 1; llen list; lrange|ltrim|lset|lrem list 0 2
      linsert list BEFORE 1 x; lpos list 1 RANK -1 COUNT 2 MAXLEN 9; lmove list list LEFT RIGHT; rpoplpush list h
      blmove list list RIGHT LEFT 0.01; brpoplpush list list 0.01; lmpop 1 list LEFT COUNT 2; blmpop 0.01 1 list RIGHT COUNT 1
      sort|sort_ro list BY *->f LIMIT 1 2 GET # DESC ALPHA; sort set LIMIT 0 2 STORE h
      zadd zset GT CH INCR 2 a; zincrby zset 1.5 b; zrem|zscore|zmscore|zrank|zrevrank zset b; zcard zset
      zpopmin|zpopmax|bzpopmin|bzpopmax zset 1; zrandmember zset -2 WITHSCORES; zscan zset 0 COUNT 1
      zrange|zrevrange|zcount|zremrangebyrank|zremrangebyscore zset 0 1; zlexcount|zremrangebylex zset [a (c
      zrangebyscore|zrevrangebyscore zset 2 2 WITHSCORES LIMIT 0 2; zrangebylex|zrevrangebylex zset [b [b LIMIT 0 2
      zrange zset +inf (1 BYSCORE REV LIMIT 1 2; zrangestore d zset 0 -1; zmpop 1 zset MIN COUNT 2; bzmpop 0.01 1 zset MAX
      zunion|zinter 2 zset set WEIGHTS 1 2 AGGREGATE MAX WITHSCORES; zdiff 2 zset set; zintercard 1 zset LIMIT 1
      zunionstore|zinterstore d 2 zset zset WEIGHTS 1 -1; zdiffstore d 2 zset set
      geoadd places CH 180 -85 c; geodist places a b km; geohash|geopos places a b; georadius places 15 37 200 km STORE d
      georadius_ro places 15 37 200 mi WITHCOORD WITHDIST WITHHASH; geosearch places FROMMEMBER a BYBOX 400 400 km DESC
      georadiusbymember|georadiusbymember_ro places a 9 ft COUNT 1 ANY; spublish c m
      geosearchstore d places FROMLONLAT 15 37 BYRADIUS 200 km STOREDIST
      hexpire|hpexpire|hexpireat|hpexpireat hash 5 LT FIELDS 2 f g; hpexpire hash 50000 FIELDS 1 f
      httl|hpttl|hexpiretime|hpexpiretime|hpersist hash FIELDS 2 f g
      hsetex hash FXX PX 1500 FIELDS 1 f 2; hsetex hash KEEPTTL FIELDS 2 g 1 a 2; hgetex hash EX 1 FIELDS 2 f g
      hgetex hash PERSIST FIELDS 1 f; hgetdel hash FIELDS 1 g; hscan hash 0 NOVALUES; zrank zset a WITHSCORE
      xadd stream MAXLEN ~ 2 LIMIT 5 * f v; xtrim stream MINID = 2; xdel stream 1-1; xlen stream
      xdelex stream DELREF IDS 1 1-1; xackdel stream group ACKED IDS 2 1-1 2-1
      xnack stream group SILENT IDS 2 1-1 2-1 RETRYCOUNT 2 FORCE; xreadgroup GROUP group other CLAIM 0 COUNT 2 STREAMS stream >
      xadd stream ACKED IDMP a b MAXLEN 1 * f v; xadd stream IDMPAUTO a * f v; xtrim stream MINID ~ 2 DELREF
      xcfgset stream IDMP-DURATION 1 IDMP-MAXSIZE 2; xidmprecord stream a b 1-1
      xrange stream (1 + COUNT 2; xrevrange stream + - COUNT 2; xsetid stream 9999999999999 ENTRIESADDED 900 MAXDELETEDID 1
      xread COUNT 1 BLOCK 1 STREAMS stream 0; xreadgroup GROUP group other COUNT 1 NOACK STREAMS stream >
      xreadgroup GROUP group reader STREAMS stream 0; xack stream group 1-1; xgroup setid stream group 1 ENTRIESREAD 1
      xgroup createconsumer stream group other; xgroup delconsumer stream group reader; xgroup destroy stream group
      xpending stream group; xpending stream group IDLE 0 - + 5 reader; xautoclaim stream group other 0 0 COUNT 1
      xclaim stream group other 0 1-1 IDLE 5 TIME 5 RETRYCOUNT 2 FORCE LASTID 2; xinfo stream stream FULL COUNT 1
      xinfo groups stream; xinfo consumers stream group; fcall|fcall_ro echo 1 a b; function list WITHCODE
      evalsha|evalsha_ro 930269f31393d0be681588b6ab08dccee7d6bb67 0; eval|eval_ro return(1) 0; script flush
      script show 930269f31393d0be681588b6ab08dccee7d6bb67
      append|getset|set long x; strlen|ttl|type|del|persist long; pexpire long 1500; del|unlink hash set list
      """)
    + CommandGenerator.signals.map { text in
      ["eval", "return {err = ARGV[1]}", "0"].map { Bytes($0.utf8) } + [text]
    }

  /// Parses commands that are separated by semicolons or lines. Names joined by `|` share their arguments.
  static func commands(_ text: String) -> [[Bytes]] {
    text.split { $0 == ";" || $0 == "\n" }.flatMap { line in
      let words = line.split(separator: " ")
      return words[0].split(separator: "|").map { name in ([name] + words.dropFirst()).map { Bytes($0.utf8) }
      }
    }
  }
}
