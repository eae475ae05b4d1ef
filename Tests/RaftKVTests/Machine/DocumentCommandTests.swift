import RaftCore
import RaftRDB
import RaftServer
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("The commands on JSON documents")
struct DocumentCommandTests {
  private let bench = CommandBench()

  /// Runs lines such as `COMMAND => REPLY`. A reply is in RESP, with spaces for line breaks and without the lengths of strings.
  private func play(_ script: String, version: Int = 2) {
    for line in script.split(separator: "\n") {
      let halves = line.split(separator: " => ")
      let bytes = RESPWriter.encoded(bench.run(String(halves[0])), version: version)
      let lines = String(decoding: bytes, as: UTF8.self).split(separator: "\r\n")
      let shown = lines.filter { $0.first != "$" || Int($0.dropFirst()) ?? -1 < 0 }.joined(separator: " ")
      #expect(shown == (halves.count > 1 ? halves[1] : "+OK"), "\(halves[0])")
    }
  }

  @Test("set, merge and remove values, and leave the rest as it was written")
  func editing() {
    play(
      #"""
      JSON.SET d $.a 1 => -ERR new objects must be created at the root
      JSON.SET d $ {"z":1.10,"e":[],"z":1.50,"id":12345678901234567890123,"o":{"x":1}}
      EXPIRE d 100 => :1
      JSON.SET d o.y [1e3]
      JSON.SET d $.o.y 2 NX => $-1
      JSON.SET d $.o.w 2 XX => $-1
      JSON.SET d $.no.w 2 => $-1
      JSON.SET d $.e[0] 2 => -ERR array index out of range
      JSON.SET d $..w 2 => -ERR wrong static path
      JSON.SET d $ 1 NX XX => -ERR syntax error
      JSON.SET d $ [1]] => -ERR invalid JSON: more follows the value at byte 3
      JSON.MERGE d $ {"o":{"x":null,"n":{"a":null}},"new":true}
      GET d => {"z":1.50,"e":[],"id":12345678901234567890123,"o":{"y":[1e3],"n":{}},"new":true}
      JSON.CLEAR d $.* => :3
      JSON.DEL d $["z","id","z"] => :2
      JSON.GET d => {"e":[],"o":{},"new":true}
      JSON.SET d . [[1,[2]],3]
      TTL d => :100
      JSON.FORGET d $..* => :2
      EXISTS d => :0
      JSON.MSET a $ {} b $ 1 a $.x 2 a $.y 3
      JSON.MSET b $ 5 none $.x 1 => -ERR new objects must be created at the root
      JSON.MGET a b none $ => *3 [{"x":2,"y":3}] [1] $-1
      JSON.MGET a b x => *2 2 $-1
      """#)
  }

  @Test("change numbers, Booleans, strings and arrays")
  func parts() {
    play(
      #"""
      JSON.SET d $ {"n":2,"f":0.5,"b":true,"s":"é","a":[[1],2]}
      JSON.NUMINCRBY d $.* 1 => [3,1.5,null,null,null]
      JSON.NUMMULTBY d f 2 => 3.0
      JSON.NUMPOWBY d $["n","n"] 2 => [9,81]
      JSON.NUMPOWBY d n 99 => -ERR numeric overflow
      JSON.NUMMULTBY d f 1e308 => -ERR result is not a number
      JSON.NUMINCRBY d s 1 => -ERR Path does not exist or does not contains a number
      JSON.TOGGLE d b => false
      JSON.TOGGLE d $["b","s"] => *2 :1 $-1
      JSON.STRAPPEND d s "\n" => :3
      JSON.STRAPPEND d s 1 => -WRONGTYPE wrong type of path value - expected string
      JSON.ARRAPPEND d $..* 7 => *8 $-1 $-1 $-1 $-1 :3 :2 $-1 $-1
      JSON.ARRINSERT d a -1 "x" null => :5
      JSON.ARRINSERT d $..* 4 0 => -ERR index out of bounds
      JSON.ARRINDEX d a [1,7] => :0
      JSON.ARRINDEX d a 2.0 => :-1
      JSON.ARRINDEX d $.a 7 0 -1 => *1 :-1
      JSON.ARRPOP d a 0 => [1,7]
      JSON.ARRTRIM d a 1 -2 => :2
      JSON.GET d => {"n":81,"f":3.0,"b":true,"s":"é\n","a":["x",null]}
      JSON.GET d INDENT > NEWLINE | SPACE _ a n => {|>"a":_[|>>"x",|>>null|>],|>"n":_81|}
      JSON.GET d n $.none => {"n":[81],"$.none":[]}
      JSON.GET d none => -ERR Path does not exist
      JSON.RESP d a => *3 +[ x $-1
      JSON.OBJLEN d => :5
      JSON.DEBUG MEMORY d a => :10
      """#)
  }

  @Test("reply in the forms of RESP3, also to scripts")
  func versions() {
    let script = "JSON.SET d $ {\"n\":1,\"o\":{\"f\":1.5,\"b\":[true]}}\n"
    play(
      script + #"""
        JSON.NUMINCRBY d n 1 => *1 :2
        JSON.NUMINCRBY d $.o.* 1 => *2 ,2.5 _
        JSON.TYPE d n => *1 integer
        JSON.TYPE d $.o.* => *1 *2 number array
        JSON.GET d FORMAT EXPAND $.o => *1 *1 %2 f ,2.5 b *1 #t
        JSON.GET d FORMAT EXPAND1 $.o.* => *1 *2 ,2.5 [true]
        EVAL return(redis.call('json.numincrby','d','n',1)) 0 => 3
        EVAL redis.setresp(3)return(redis.call('json.numincrby','d','n',1)) 0 => *1 :4
        """#, version: 3)
  }

  @Test("share their values with strings, and refuse other kinds")
  func kinds() {
    play(
      #"""
      JSON.SET s $ "a\"b"
      GET s => a"b
      APPEND s c => :4
      JSON.GET s => "a\"bc"
      JSON.SET n $ 41
      INCR n => :42
      TYPE n => +string
      SETBIT bits 0 1 => :0
      JSON.GET bits => -WRONGTYPE the value is a string that JSON can't hold
      HSET h f 1 => :1
      JSON.SET h $ 1 => -WRONGTYPE Operation against a key holding the wrong kind of value
      JSON.DEL h => -WRONGTYPE Operation against a key holding the wrong kind of value
      JSON.MGET h s . => *2 $-1 "a\"bc"
      """#)
  }

  @Test("keep documents within the limits on depth, size and work")
  func limits() {
    func nested(_ depth: Int) -> String {
      String(repeating: "[", count: depth) + String(repeating: "]", count: depth)
    }
    let tooDeep = "-" + CommandError.documentTooDeep.text
    play(
      """
      JSON.SET d $ \(nested(128)) => \(tooDeep)
      JSON.SET d $ \(nested(127))
      JSON.SET d $[0] \(nested(127)) => \(tooDeep)
      JSON.ARRAPPEND d $..* [] => \(tooDeep)
      JSON.RESP d => -ERR a reply has at most 28 levels; read the value as text, with JSON.GET
      """)
    var log = MachineLog()
    log.run("JSON.SET d $ \(nested(100))")
    log.run("JSON.SET list $ [\(Array(repeating: "0", count: 200).joined(separator: ","))]")
    log.set(.valueLimit, 1 << 20)
    #expect(
      log.run("JSON.SET list $.* \"\(String(repeating: "x", count: 6_000))\"").isError(naming: "too long"))
    log.set(.workMemoryLimit, 1 << 20)
    let paths = String(repeating: " a" + String(repeating: ".a", count: 1_000), count: 10)
    #expect(log.run("JSON.GET none" + paths).isError(naming: "too much memory"))
    log.set(.workMemoryLimit, 512 << 20)
    log.set(.workLimit, 1)
    #expect(log.run("JSON.DEL d $..*..*..*..*").isError(naming: "too much work"))
    #expect(log.run("STRLEN d") == .integer(200))
  }

  @Test("are unknown below level 12, where dumps stay as they were")
  func levels() throws {
    var log = MachineLog(level: 11)
    log.apply(.put(namespace: MachineLog.namespace, key: Bytes("d".utf8), value: Bytes(#"{"a":1.0}"#.utf8)))
    #expect(log.run("JSON.SET d $ 1").isError(naming: "unknown command"))
    #expect(KeyValueMachine.level(of: .run([MachineLog.call("JSON.DEL d")])) == 12)
    #expect(["+@json", "-json.set", "+json.debug|help"].map(ACLRuleCommands.level) == [12, 12, 12])
    func dump() -> Bytes { if case .bulk(let bytes) = log.run("DUMP d") { bytes } else { [] } }
    func restore(_ dump: Bytes) -> KeyValueOutcome {
      let words = ["RESTORE", "copy", "0"].map { Bytes($0.utf8) } + [dump]
      return log.apply(.run([KeyValueCall(namespace: MachineLog.namespace, arguments: words)]))
    }
    let former = dump()
    log.level = 12
    let current = dump()
    #expect([former, current].map { RDBDump($0)?.kind } == [.string, .module])
    #expect(DumpCommands.comparable(current) == former)
    log.level = 11
    #expect(restore(current) == .replies([.error("ERR Bad data format")]))
    log.level = 12
    #expect(restore(current) == .replies([.ok]))
    #expect(log.run("JSON.GET copy a") == .bulk("1.0"))
  }

  @Test("dump as strings what Redis couldn't load as documents", arguments: ["7", "[1e400]", #"["\ud800"]"#])
  func unfit(text: String) {
    play("JSON.SET d $ \(text)")
    let dump = if case .bulk(let bytes) = bench.run("DUMP d") { bytes } else { Bytes() }
    #expect(RDBDump(dump)?.kind == .string)
  }

  @Test("are denied with the strings that they could read")
  func permissions() throws {
    let get = try #require(CommandTable.find(Bytes("json.get".utf8)))
    let rules = [["+@read"], ["+@all", "-@string"], ["+@all", "-@string", "+@json"]]
    #expect(rules.map { AllowedCommandSet(rules: $0).contains(get) } == [true, false, true])
  }
}
