import RaftCore
import RaftKV

/// Generates commands that follow the syntax which `COMMAND DOCS` shows, so that each option is used.
struct SyntaxCommandGenerator {
  /// The subcommands and rare options, which the synopses leave out.
  private static let further = """
    object (ENCODING|REFCOUNT|IDLETIME|FREQ) key|HELP
    memory USAGE key [SAMPLES count]|DOCTOR|PURGE
    xgroup (CREATE|SETID) key group id [MKSTREAM] [ENTRIESREAD count]|DESTROY key group
    xgroup (CREATECONSUMER|DELCONSUMER) key group consumer
    xinfo STREAM key [FULL [COUNT count]]|GROUPS key|CONSUMERS key group
    xreadgroup GROUP group consumer [COUNT count] STREAMS key >
    xreadgroup GROUP group consumer CLAIM min-idle [COUNT count] [NOACK] STREAMS key >
    xadd key (IDMP producer message|IDMPAUTO producer) [REPLAYED] [ACKED|DELREF] [MAXLEN count] (*|*|id) field value
    geosearch key BYPOLYGON 3 longitude latitude longitude latitude longitude latitude [ASC] [WITHDIST]
    xclaim key group consumer 0 id+ [TIME milliseconds] [LASTID id] [FORCE]
    xautoclaim key group consumer min-idle id [COUNT count]
    xrange,xrevrange key id id [COUNT count]
    xpending key group id id count [consumer]
    zrange key name name BYLEX [REV] [LIMIT offset count]
    zrangebylex,zrevrangebylex,zlexcount,zremrangebylex key name name
    json.debug MEMORY key [path]
    json.set,json.merge,json.arrappend,json.arrindex,json.strappend key path json
    bf.info key (CAPACITY|SIZE|FILTERS|ITEMS|EXPANSION)
    restore destination (0|0|milliseconds) dump REPLACE
    script LOAD script|EXISTS sha1+|SHOW sha1|FLUSH [SYNC]|KILL
    function LOAD [REPLACE] library
    function DELETE (all|other)|FLUSH [ASYNC]|KILL|STATS|LIST [LIBRARYNAME pattern] [WITHCODE]
    """

  /// Commands that only reach their code after each other. Each line works on one key.
  private static let sequences: [[[Substring]]] = """
    set key sketch; pfcount key; pfadd key element; pfmerge destination key
    setrange key 17000 X; append key Y; setbit key 7679 1; pexpire key (1|900); getrange key 950 970; rename key destination
    bf.reserve key 0.01 13000; bf.add key A; bf.madd key B item+; bf.exists key item; copy key destination
    bf.reserve key 0.01 1 [NONSCALING]; bf.madd key A B item+; bf.exists key item; dump key
    restore key 0 dump REPLACE; bf.add key item; xinfo STREAM key FULL; sort key ALPHA; dump key
    hset key F 1 G (2|wide); hpexpire key (1|900) FIELDS 1 F; hset key field wide; hpersist key FIELDS 1 F; dump key
    sadd key 1 wide; expire key 9; expire key seconds (GT|LT|XX); ttl key; persist key; dump key
    zadd key 0 wide (0 member)+; zrangebylex key name name; zremrangebyrank key 0 (-1|count); dump key
    xgroup CREATE key G 0 MKSTREAM; xadd key 1 F V; xreadgroup GROUP G C STREAMS key >; xinfo CONSUMERS key G
    xadd key 1 F V; xgroup CREATE key G 0; xclaim key G C 0 1 FORCE; xdel key id; xautoclaim key G D count 0
    xadd key 1 F V; xgroup CREATE key G 0; xreadgroup GROUP G C STREAMS key >; xackdel key G [DELREF|ACKED] IDS 2 1 id
    xadd key 1 F V; xgroup CREATE key G 0; xnack key G (FAIL|FATAL) IDS 2 1 id FORCE; dump key; xreadgroup GROUP G C CLAIM 0 STREAMS key >
    xadd key IDMP P message * F V; xcfgset key IDMP-MAXSIZE 1; xadd key IDMP P message * F V; xadd key IDMP P message * F V; dump key
    rpush key 1 2; set W1 value; hset W2 F value; sort key BY (W*|W*->F) [GET W*] [ALPHA]
    function LOAD REPLACE library; fcall function 0; fcall_ro function 0
    """.split(separator: "\n").map { line in line.split(separator: ";").map { tokens($0) } }

  /// The forms of each command.
  private static let forms: [Substring: [[Substring]]] = table(CommandSynopses.text + "\n" + further) {
    syntax in
    let form = tokens(syntax.prefix { $0 != ":" })
    return form.isEmpty ? [] : [form]
  }

  /// Splits a syntax into words and punctuation.
  private static func tokens(_ syntax: Substring) -> [Substring] {
    let spaced: [String] = syntax.map { "[]()|+".contains($0) ? " \($0) " : "\($0)" }
    return spaced.joined().split(separator: " ")
  }

  /// The usual values of the placeholders. Any other placeholder is a count.
  private static let values = table(
    """
    count 0 1 1 2 2 3 5 -1 -1 -2 -40 100 130 500 1050 2000
    member,field,element,item,pivot,value,argument a a b b c f g 1 2 3 a7 c300 g100 77 500 1.5 abcdef
    min,max,score,weight 0 1 2 3 -0 1.5 100 400 1090 -inf -inf +inf +inf (1
    name - + - + [a (a [b (c [c300
    id,threshold 0 1 1-1 1-1 2-1 2-1 3-0 500 1700000000002-5 1700000000004-300 1800000000000-* $ - + (1-1
    group group group group group second
    producer,message a a b
    consumer reader reader other
    cursor 0 0 0 1 65537 140737488355328 9007199254740991
    pattern * a* counter* *1 # nosort counter*1 h*->f hash->* text* [a-h]?*
    type i8 u8 i64 u63 u1 i5 string zset
    bit,database 0 1
    path $ . $.a $.a a $..* $..a $.* .o.new $.a[0,0] $.a[-9] $.a[1:] $..[?(@>1)] $[?(@.n==null)] $.s $.n
    json 1 -2.5 null true "y" "\\ud83d" [] {} {"a":{"b":null}} [[1],{"a":1,"a":2}] 1e400
    longitude 13.4 15 180 -180 0
    latitude 38.1 37 85 -70 0
    radius,width,height 0 1 200 5000 1e9
    unix-seconds 1 1700000100 1800000000
    unix-milliseconds 1 1700000100000 1800000000000
    error-rate 0.5 0.01 1e-19
    digest 0123456789abcdef
    sha1 930269f31393d0be681588b6ab08dccee7d6bb67
    function echo one one two ONE
    all all
    other other
    wide \(String(repeating: "w", count: 70))
    """
  ) { $0.split(separator: " ").map { Bytes($0.utf8) } }

  /// Parses lines that start with some names, which are separated by commas.
  private static func table<Value>(_ text: String, _ parse: (Substring) -> [Value]) -> [Substring: [Value]] {
    var table: [Substring: [Value]] = [:]
    for line in text.split(separator: "\n") {
      let names = line.prefix { $0 != " " && $0 != ":" }
      for name in names.split(separator: ",") { table[name, default: []] += parse(line[names.endIndex...]) }
    }
    return table
  }

  private var rest: ArraySlice<Substring>
  /// The number of all repetitions, so that it fits `numkeys` and `numfields`.
  private let repetitions: Int

  /// Returns a use of a command, mostly with the given key.
  static func command(_ name: String, key: Bytes?, _ random: inout FuzzRandom) -> [Bytes] {
    let form = random.element(of: forms[name[...]] ?? []) ?? []
    return command(name[...], form[...], key: key, &random)
  }

  /// Returns a few commands that build on each other.
  static func sequence(_ random: inout FuzzRandom) -> [[Bytes]] {
    let key = Bytes("new\(random.below(100))".utf8)
    let chosen = random.element(of: sequences) ?? []
    return chosen.map { command($0[0], $0.dropFirst(), key: key, &random) }
  }

  private static func command(
    _ name: Substring, _ form: ArraySlice<Substring>, key: Bytes?, _ random: inout FuzzRandom
  ) -> [Bytes] {
    var syntax = SyntaxCommandGenerator(rest: form, repetitions: random.one(of: 1, 1, 2, 3))
    return [Bytes(name.utf8)] + syntax.choose(&random).map { syntax.word(for: $0, key: key, &random) }
  }

  /// Reads up to the next closing bracket, and returns the words and placeholders of one alternative.
  private mutating func choose(_ random: inout FuzzRandom) -> [Substring] {
    var alternatives: [[Substring]] = [[]]
    while let token = rest.popFirst(), token != "]", token != ")" {
      if token == "|" {
        alternatives.append([])
        continue
      }
      let start = rest
      var count = 0
      repeat {
        (rest, count) = (start, count + 1)
        let part = token == "[" || token == "(" ? choose(&random) : [token]
        if token != "[" || random.isOne(in: 2) { alternatives[alternatives.count - 1] += part }
      } while rest.first == "+" && count < repetitions
      if rest.first == "+" { rest.removeFirst() }
    }
    return random.element(of: alternatives) ?? []
  }

  private func word(for token: Substring, key: Bytes?, _ random: inout FuzzRandom) -> Bytes {
    guard token.first?.isLowercase == true else { return Bytes(token.utf8) }
    switch token {
    case "key", "source": return (random.isOne(in: 7) ? nil : key) ?? CommandGenerator.key(&random)
    case "destination", "newkey": return CommandGenerator.key(&random)
    case "numkeys", "numfields", "numids", "numvertices": return Bytes("\(repetitions)".utf8)
    case "script", "library": return ScriptGenerator.text(of: token, &random)
    case "dump": return DumpPayloadGenerator.dump(&random)
    case "sketch": return CommandGenerator.sketch(&random)
    default:
      let usual = Self.values[token] ?? Self.values["count"] ?? []
      return random.element(of: random.isOne(in: 12) ? CommandGenerator.numbers : usual) ?? []
    }
  }
}
