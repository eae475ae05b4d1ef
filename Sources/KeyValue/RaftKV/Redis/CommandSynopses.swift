/// The syntax and the purpose of each command, below the name of its group.
///
/// Brackets enclose what is optional, `|` separates alternatives, and `+` repeats. Subcommands are in `SubcommandHelp`.
package enum CommandSynopses {
  private static let expiry = "EX seconds|PX milliseconds|EXAT unix-seconds|PXAT unix-milliseconds"
  private static let condition = "[NX|XX|GT|LT]"
  private static let fields = "FIELDS numfields field+"
  private static let scan = "cursor [MATCH pattern] [COUNT count]"
  private static let limit = "[LIMIT offset count]"
  private static let weighted = "numkeys key+ [WEIGHTS weight+] [AGGREGATE (SUM|MIN|MAX|COUNT)]"
  private static let sort = "key [BY pattern] \(limit) [GET pattern]+ [ASC|DESC] [ALPHA]"
  private static let trim = "(MAXLEN|MINID) [=|~] threshold [LIMIT count]"
  private static let references = "[KEEPREF|DELREF|ACKED]"
  private static let order = "[ASC|DESC] [COUNT count [ANY]]"
  private static let nearest = "(M|KM|FT|MI) \(order)"
  private static let area =
    "((FROMMEMBER member|FROMLONLAT longitude latitude) (BYRADIUS radius|BYBOX width height) (M|KM|FT|MI)"
    + "|BYPOLYGON numvertices (longitude latitude)+) \(order)"
  private static let details = "[WITHCOORD] [WITHDIST] [WITHHASH]"
  private static let inputs = "numkeys [key+] [argument+]"

  package static let text = """
    string
    append key value: Adds bytes to the end of a string
    decr key: Subtracts 1
    decrby key amount: Subtracts an integer
    delex key [IFEQ value|IFNE value|IFDEQ digest|IFDNE digest]: Removes a key, depending on its string
    delifeq key value: Removes a key that holds this string
    digest key: Hashes a string
    get key: Reads a string
    getdel key: Reads a string and removes it
    getex key [\(expiry)|PERSIST]: Reads a string and changes its expiry
    getrange,substr key start end: Reads a part of a string
    getset key value: Stores a string and replies with the former one
    incr key: Adds 1
    incrby key amount: Adds an integer
    incrbyfloat key amount: Adds any number
    increx key [BYINT amount|BYFLOAT amount] [SATURATE] [LBOUND min] [UBOUND max] [\(expiry)|PERSIST] [ENX]: Adds a number within bounds, and changes the expiry
    lcs key key [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]: Finds the longest subsequence of both strings
    mget key+: Reads several strings
    mset (key value)+: Stores several strings at once
    msetex numkeys (key value)+ [NX|XX] [\(expiry)|KEEPTTL]: Stores several strings with one expiry
    msetnx (key value)+: Stores several strings if all keys are absent
    psetex key milliseconds value: Stores a string that expires
    set key value [NX|XX|IFEQ value|IFNE value|IFDEQ digest|IFDNE digest] [GET] [\(expiry)|KEEPTTL]: Stores a string in place of any value
    setex key seconds value: Stores a string that expires
    setnx key value: Stores a string if the key is absent
    setrange key offset value: Replaces a part of a string
    strlen key: Counts the bytes of a string
    bitmap
    bitcount key [start end [BYTE|BIT]]: Counts the bits that are 1
    bitfield key [GET type offset|SET type offset value|INCRBY type offset amount|OVERFLOW (WRAP|SAT|FAIL)]+: Reads and changes integers inside a string
    bitfield_ro key [GET type offset]+: Reads integers inside a string
    bitop (AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE) destination key+: Combines strings bit by bit
    bitpos key bit [start [end [BYTE|BIT]]]: Finds the first 0 or 1
    getbit key offset: Reads one bit
    setbit key offset bit: Changes one bit
    generic
    copy source destination [DB database] [REPLACE]: Duplicates a value
    del,unlink key+: Removes keys
    dump key: Encodes a value for RESTORE
    exists,touch key+: Counts the keys that are present
    expire key seconds \(condition): Lets a key expire
    expireat key unix-seconds \(condition): Lets a key expire
    expiretime key: Reads the expiry in Unix seconds
    keys pattern: Lists all matching keys
    move key database: Puts a key into another database
    object: Describes how a value is stored
    persist key: Keeps a key from expiring
    pexpire key milliseconds \(condition): Lets a key expire
    pexpireat key unix-milliseconds \(condition): Lets a key expire
    pexpiretime key: Reads the expiry in Unix milliseconds
    pttl key: Reads the milliseconds until a key expires
    randomkey: Picks any key
    rename key newkey: Gives a value another key
    renamenx key newkey: Gives a value another key, if that is absent
    restore key milliseconds dump [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]: Stores a value from DUMP
    scan \(scan) [TYPE type]: Lists keys page by page
    sort \(sort) [STORE destination]: Orders the members of a collection
    sort_ro \(sort): Orders the members of a collection
    ttl key: Reads the seconds until a key expires
    type key: Names the kind of a value
    wait numreplicas timeout: Counts the other voters that surely hold each acknowledged write
    waitaof numlocal numreplicas timeout: Counts the disks that surely hold each acknowledged write
    hash
    hdel key field+: Removes fields
    hexists key field: Tests for a field
    hexpire key seconds \(condition) \(fields): Lets fields expire
    hexpireat key unix-seconds \(condition) \(fields): Lets fields expire
    hexpiretime key \(fields): Reads expiries in Unix seconds
    hget key field: Reads a field
    hgetall key: Reads a whole hash
    hgetdel key \(fields): Reads fields and removes them
    hgetex key [\(expiry)|PERSIST] \(fields): Reads fields and changes their expiry
    hincrby key field amount: Adds an integer to a field
    hincrbyfloat key field amount: Adds any number to a field
    hkeys key: Lists the fields
    hlen key: Counts the fields
    hmget key field+: Reads several fields
    hpersist key \(fields): Keeps fields from expiring
    hpexpire key milliseconds \(condition) \(fields): Lets fields expire
    hpexpireat key unix-milliseconds \(condition) \(fields): Lets fields expire
    hpexpiretime key \(fields): Reads expiries in Unix milliseconds
    hpttl key \(fields): Reads the milliseconds until fields expire
    hrandfield key [count [WITHVALUES]]: Picks any fields
    hscan key \(scan) [NOVALUES]: Reads a hash page by page
    hset,hmset key (field value)+: Stores fields
    hsetex key [NX|XX] [FNX|FXX] [\(expiry)|KEEPTTL] FIELDS numfields (field value)+: Stores fields with an expiry
    hsetnx key field value: Stores a field if it is absent
    hstrlen key field: Counts the bytes of a field's value
    httl key \(fields): Reads the seconds until fields expire
    hvals key: Lists the values
    list
    blmove source destination (LEFT|RIGHT) (LEFT|RIGHT) timeout: Waits until LMOVE finds an element
    blmpop timeout numkeys key+ (LEFT|RIGHT) [COUNT count]: Waits until LMPOP finds an element
    blpop key+ timeout: Waits until LPOP finds an element
    brpop key+ timeout: Waits until RPOP finds an element
    brpoplpush source destination timeout: Waits until RPOPLPUSH finds an element
    lindex key index: Reads one element
    linsert key (BEFORE|AFTER) pivot element: Adds an element next to another
    llen key: Counts the elements
    lmove source destination (LEFT|RIGHT) (LEFT|RIGHT): Passes an element from one list to another
    lmpop numkeys key+ (LEFT|RIGHT) [COUNT count]: Takes elements from the first list that has any
    lpop key [count]: Takes from the head
    lpos key element [RANK rank] [COUNT count] [MAXLEN length]: Finds the positions of an element
    lpush key element+: Adds at the head
    lpushx key element+: Adds at the head of an existing list
    lrange key start stop: Reads a part of a list
    lrem key count element: Removes elements by their value
    lset key index element: Replaces one element
    ltrim key start stop: Keeps only a part of a list
    rpop key [count]: Takes from the tail
    rpoplpush source destination: Passes the tail of one list to the head of another
    rpush key element+: Adds at the tail
    rpushx key element+: Adds at the tail of an existing list
    set
    sadd key member+: Adds members
    scard key: Counts the members
    sdiff key+: Lists the members that only the first set has
    sdiffstore destination key+: Stores the result of SDIFF
    sinter key+: Lists the members that all sets have
    sintercard numkeys key+ [LIMIT limit]: Counts the result of SINTER
    sinterstore destination key+: Stores the result of SINTER
    sismember key member: Tests for a member
    smembers key: Reads a whole set
    smismember key member+: Tests for several members
    smove source destination member: Passes a member to another set
    spop key [count]: Takes any members
    srandmember key [count]: Picks any members
    srem key member+: Removes members
    sscan key \(scan): Reads a set page by page
    sunion key+: Lists the members that any set has
    sunionstore destination key+: Stores the result of SUNION
    sorted-set
    bzmpop timeout numkeys key+ (MIN|MAX) [COUNT count]: Waits until ZMPOP finds a member
    bzpopmax key+ timeout: Waits until ZPOPMAX finds a member
    bzpopmin key+ timeout: Waits until ZPOPMIN finds a member
    zadd key [NX|XX] [GT|LT] [CH] [INCR] (score member)+: Stores members with their scores
    zcard key: Counts the members
    zcount key min max: Counts the members between two scores
    zdiff numkeys key+ [WITHSCORES]: Lists the members that only the first set has
    zdiffstore destination numkeys key+: Stores the result of ZDIFF
    zincrby key amount member: Adds to a score
    zinter \(weighted) [WITHSCORES]: Lists the members that all sets have
    zintercard numkeys key+ [LIMIT limit]: Counts the result of ZINTER
    zinterstore destination \(weighted): Stores the result of ZINTER
    zlexcount key min max: Counts the members between two names
    zmpop numkeys key+ (MIN|MAX) [COUNT count]: Takes members from the first set that has any
    zmscore key member+: Reads several scores
    zpopmax key [count]: Takes the highest members
    zpopmin key [count]: Takes the lowest members
    zrandmember key [count [WITHSCORES]]: Picks any members
    zrange key start stop [BYSCORE|BYLEX] [REV] \(limit) [WITHSCORES]: Reads between two ranks, scores or names
    zrangebylex key min max \(limit): Reads between two names
    zrangebyscore key min max [WITHSCORES] \(limit): Reads between two scores
    zrangestore destination key start stop [BYSCORE|BYLEX] [REV] \(limit): Stores the result of ZRANGE
    zrank key member [WITHSCORE]: Counts the lower members
    zrem key member+: Removes members
    zremrangebylex key min max: Removes the members between two names
    zremrangebyrank key start stop: Removes the members between two ranks
    zremrangebyscore key min max: Removes the members between two scores
    zrevrange key start stop [WITHSCORES]: Reads downwards between two ranks
    zrevrangebylex key max min \(limit): Reads downwards between two names
    zrevrangebyscore key max min [WITHSCORES] \(limit): Reads downwards between two scores
    zrevrank key member [WITHSCORE]: Counts the higher members
    zscan key \(scan) [NOSCORES]: Reads a sorted set page by page
    zscore key member: Reads a score
    zunion \(weighted) [WITHSCORES]: Lists the members that any set has
    zunionstore destination \(weighted): Stores the result of ZUNION
    stream
    xack key group id+: Marks pending entries as done
    xackdel key group \(references) IDS numids id+: Marks pending entries as done, and removes them
    xadd key [NOMKSTREAM] \(references) [IDMPAUTO producer|IDMP producer message] [\(trim)] (*|id) (field value)+: Adds an entry
    xautoclaim key group consumer min-idle start [COUNT count] [JUSTID]: Finds idle entries and claims them
    xcfgset key [IDMP-DURATION seconds] [IDMP-MAXSIZE count]: Limits the messages that a stream remembers of each producer
    xclaim key group consumer min-idle id+ [IDLE milliseconds] [TIME unix-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]: Gives pending entries to a consumer
    xdel key id+: Removes entries
    xdelex key \(references) IDS numids id+: Removes entries with regard to their groups
    xgroup: Changes groups and their consumers
    xidmprecord key producer message id: Remembers an entry as the message of a producer
    xinfo: Describes a stream, its groups or their consumers
    xlen key: Counts the entries
    xnack key group (SILENT|FAIL|FATAL) IDS numids id+ [RETRYCOUNT count] [FORCE]: Gives pending entries back to their group
    xpending key group [[IDLE min-idle] start end count [consumer]]: Describes the entries that await XACK
    xrange key start end [COUNT count]: Reads between two IDs
    xread [COUNT count] [BLOCK milliseconds] STREAMS key+ id+: Reads the entries after some IDs
    xreadgroup GROUP group consumer [COUNT count] [BLOCK milliseconds] [CLAIM min-idle] [NOACK] STREAMS key+ id+: Reads as a consumer
    xrevrange key end start [COUNT count]: Reads backwards between two IDs
    xsetid key id [ENTRIESADDED count] [MAXDELETEDID id]: Changes the last ID
    xtrim key \(trim) \(references): Removes the oldest entries
    geo
    geoadd key [NX|XX] [CH] (longitude latitude member)+: Stores places
    geodist key member member [M|KM|FT|MI]: Measures from one place to another
    geohash key member+: Reads places as geohashes
    geopos key member+: Reads places as coordinates
    georadius key longitude latitude radius \(nearest) \(details) [STORE key|STOREDIST key]: Searches around a point
    georadius_ro key longitude latitude radius \(nearest) \(details): Searches around a point
    georadiusbymember key member radius \(nearest) \(details) [STORE key|STOREDIST key]: Searches around a place
    georadiusbymember_ro key member radius \(nearest) \(details): Searches around a place
    geosearch key \(area) \(details): Searches a circle, a box or a polygon
    geosearchstore destination key \(area) [STOREDIST]: Stores the result of GEOSEARCH
    hyperloglog
    pfadd key [element+]: Adds elements to a count
    pfcount key+: Estimates the number of different elements
    pfmerge destination [key+]: Joins counts
    bf
    bf.add key item: Adds an item to a Bloom filter
    bf.card key: Counts the items that were added
    bf.exists key item: Tests whether a filter may have an item
    bf.info key: Describes a filter
    bf.insert key [CAPACITY capacity] [ERROR error-rate] [EXPANSION factor] [NOCREATE] [NONSCALING] ITEMS item+: Adds items, with options for a new filter
    bf.madd key item+: Adds several items
    bf.mexists key item+: Tests for several items
    bf.reserve key error-rate capacity [EXPANSION factor] [NONSCALING]: Creates an empty filter
    json
    json.arrappend key path value+: Adds values to the end of arrays
    json.arrindex key path value [start [stop]]: Finds a value in arrays
    json.arrinsert key path index value+: Adds values before an element of arrays
    json.arrlen key [path]: Counts the elements of arrays
    json.arrpop key [path [index]]: Takes an element from arrays
    json.arrtrim key path start stop: Keeps only a range of arrays
    json.clear key [path]: Empties arrays and objects, and sets numbers to 0
    json.debug: Measures documents
    json.del,json.forget key [path]: Removes values from a document
    json.get key [INDENT indent] [NEWLINE newline] [SPACE space] [path+]: Reads values from a document
    json.merge key path value: Applies a merge patch
    json.mget key+ path: Reads the same path from several documents
    json.mset (key path value)+: Sets values in several documents
    json.numincrby key path number: Adds to numbers
    json.nummultby key path number: Multiplies numbers
    json.numpowby key path number: Raises numbers to a power
    json.objkeys key [path]: Lists the names in objects
    json.objlen key [path]: Counts the members of objects
    json.resp key [path]: Reads values as nested lists
    json.set key path value [NX|XX]: Sets a document, or values in it
    json.strappend key [path] value: Extends strings
    json.strlen key [path]: Measures strings
    json.toggle key path: Inverts Booleans
    json.type key [path]: Names the types of values
    pubsub
    psubscribe pattern+: Follows the matching channels
    publish,spublish channel message: Sends a message to the subscribers at all nodes
    pubsub: Describes the subscriptions at this node
    punsubscribe [pattern+]: Stops following patterns
    subscribe,ssubscribe channel+: Follows channels
    unsubscribe,sunsubscribe [channel+]: Stops following channels
    transactions
    discard: Drops the queued commands
    exec: Runs the queued commands atomically
    multi: Queues the next commands
    unwatch: Cancels WATCH
    watch key+: Makes EXEC fail if a key changes
    scripting
    eval script \(inputs): Runs Lua on all nodes
    eval_ro script \(inputs): Runs Lua that only reads
    evalsha sha1 \(inputs): Runs a stored script
    evalsha_ro sha1 \(inputs): Runs a stored script that only reads
    fcall function \(inputs): Runs a function of a library
    fcall_ro function \(inputs): Runs a function that only reads
    function: Manages libraries
    script: Manages stored scripts
    connection
    auth [user] password: Logs in
    client: Describes and changes the connections of this node
    echo message: Repeats a message
    hello [version [AUTH user password] [SETNAME name]]: Chooses the version of the protocol
    ping [message]: Tests the connection
    quit: Ends the connection
    reset: Makes the connection like a new one
    select database: Chooses a database or a namespace
    cluster
    asking,readonly,readwrite: Does nothing, because every node accepts every command
    cluster: Describes the nodes as one shard
    sentinel
    sentinel: Describes the leader as a master
    server
    acl: Manages the users of the cluster
    bgsave [SCHEDULE]: Starts a backup of the cluster
    command: Describes commands
    config: Reads and changes settings
    dbsize: Counts the keys of the database
    flushall [ASYNC|SYNC]: Empties all databases
    flushdb [ASYNC|SYNC]: Empties the database
    info [section+]: Describes this node
    lastsave: Reads the time of the last backup
    latency: Reports no events; see SLOWLOG
    memory: Measures a value
    module: Lists the modules whose commands are built in
    monitor: Shows the commands that this node receives
    namespaces: Lists the namespaces that have keys
    replconf [argument+]: Does nothing
    replicaof,slaveof (host port|NO ONE): Fails, because nodes join with --peers
    role: Says whether this node counts as a master
    save: Makes a backup of the cluster, and waits for it
    slowlog: Shows the slow requests of this node
    sync: Sends all data as an RDB file
    time: Reads the clock of this node
    """
}
