import RaftCore
import RaftKVSupport
import RaftStateMachine
import RaftStore
import Testing

@testable import RaftKVMachine

@Suite("Scripts in replicated state")
struct ScriptStateTests {
  private static let namespace = Bytes("default".utf8)

  /// A replica that applies requests, each in an entry of its own.
  private struct Log {
    var machine = KeyValueMachine()
    var index: UInt64 = 0
    var login: Login?
    var level = FeatureLevel.highest

    init(level: UInt8 = FeatureLevel.highest) {
      self.level = level
      machine.settings[.workLimit] = 50
    }

    mutating func run(_ requests: [String]...) -> [Reply] {
      index += 1
      let calls = requests.map { words in
        KeyValueCall(namespace: ScriptStateTests.namespace, arguments: words.map { Bytes($0.utf8) })
      }
      let command = login.map { KeyValueCommand.by($0, .run(calls)) } ?? .run(calls)
      let outcome = machine.apply(
        command, at: ApplyContext(revision: index, time: 1_000 * index, level: level))
      return if case .replies(let replies) = outcome { replies } else { [] }
    }

    var snapshot: Bytes {
      var writer = SnapshotWriter()
      machine.snapshot(into: &writer)
      return writer.writer.bytes
    }
  }

  private static let endless = "while true do type(1) end"

  @Test(
    "a script that takes too much work changes nothing",
    arguments: [
      "redis.call('set', 'a', '2') redis.call('set', 'new', '1') redis.call('del', 'b')",
      "redis.call('set', 'a', '2', 'px', 5) redis.call('persist', 'c') redis.call('rename', 'a', 'c')",
      "redis.call('flushall') redis.call('set', 'a', '3')",
      "redis.call('flushdb') redis.call('select', 'shop')",
      "pcall(function() redis.call('set', 'a', '4') while true do type(1) end end)",
    ])
  func undo(_ script: String) throws {
    var log = Log()
    _ = log.run(["SET", "a", "1"], ["SET", "b", "2"], ["SET", "c", "3", "PX", "900000"])
    let (counts, history) = (log.machine.keyspace.counts, log.machine.keyspace.history.count)
    var expected = log
    #expect(log.run(["EVAL", script + " " + Self.endless, "0"]).map(\.isOverBudget) == [true])
    _ = expected.run(["GET", "a"])
    #expect(log.snapshot == expected.snapshot)
    #expect(log.machine.keyspace.counts == counts)
    #expect(log.machine.keyspace.history.count == history)
    #expect(log.run(["DBSIZE"]) == [.integer(3)])
  }

  @Test("a script cannot fill the memory with replies", arguments: ["error_reply", "status_reply"])
  func longAnswers(_ function: String) {
    var log = Log()
    let script = "local s, t = ('a'):rep(1e6), {} while true do t[#t + 1] = redis.\(function)(s) end"
    #expect(log.run(["EVAL", script, "0"]).map(\.isOverBudget) == [true])
  }

  @Test("commands after a script that took too much work wait for the next entry")
  func group() {
    var log = Log()
    let replies = log.run(["SET", "a", "1"], ["EVAL", Self.endless, "0"], ["SET", "b", "1"])
    #expect(replies[0] == .ok)
    #expect(replies[1].isOverBudget)
    #expect(replies[2].isOverBudget)
    #expect(log.run(["EXISTS", "a", "b"]) == [.integer(1)])
  }

  @Test("replicas behave identically, whatever the script requests")
  func sameness() {
    let script = """
      local t = {} for i = 1, 20 do t[{}] = i t['k' .. i] = math.random(1000) end
      local s = '' for k, v in pairs(t) do s = s .. tostring(k) .. v end
      redis.call('set', 'a', s .. table.concat(redis.call('time'), '.') .. math.exp(0.7) .. tostring(print == nil))
      """
    var (one, other) = (Log(), Log())
    for _ in 0..<3 {
      #expect(one.run(["EVAL", script, "0"]) == other.run(["EVAL", script, "0"]))
      #expect(one.snapshot == other.snapshot)
    }
  }

  @Test(
    "a snapshot contains the cached scripts; only below level 8 does EVAL drop loaded ones",
    arguments: [7, 8])
  func digests(level: UInt8) throws {
    var log = Log(level: level)
    guard case .bulk(let digest)? = log.run(["SCRIPT", "LOAD", "return ARGV[1]"]).first else {
      Issue.record("no digest")
      return
    }
    let name = String(decoding: digest, as: UTF8.self)
    var restored = Log()
    var reader = SnapshotReader(log.snapshot)
    try restored.machine.restore(from: &reader)
    restored.index = log.index
    #expect(restored.run(["EVALSHA", name, "0", "x"]) == [.bulk("x")])
    for number in 0..<500 { _ = log.run(["EVAL", "return \(number)", "0"]) }
    #expect(log.run(["SCRIPT", "EXISTS", name]) == [.array([.integer(level == 7 ? 0 : 1)])])
  }

  private func digest(_ text: String) -> String {
    String(decoding: CompiledScriptCache.digest(of: Bytes(text.utf8)), as: UTF8.self)
  }

  @Test("EVAL evicts the least recently used of its own scripts, also after a snapshot")
  func eviction() throws {
    var log = Log(level: 7)
    let texts = ["old", "loaded", "called", "resent", "idle", "next"].map { "return '\($0)'" }
    for text in texts {
      _ = log.run(["EVAL", text, "0"])
      log.level = 8
    }
    _ = log.run(["SCRIPT", "LOAD", texts[1]], ["EVALSHA", digest(texts[2]), "0"], ["EVAL", texts[3], "0"])
    var reader = SnapshotReader(log.snapshot)
    try log.machine.restore(from: &reader)
    for number in 0..<497 { _ = log.run(["EVAL", "return \(number)", "0"]) }
    let kept: [Int64] = [1, 1, 1, 1, 0, 1]
    #expect(log.run(["SCRIPT", "EXISTS"] + texts.map(digest)) == [.array(kept.map(Reply.integer))])
    #expect(log.run(["EVALSHA_RO", digest(texts[2]).uppercased(), "0"]) == [.bulk("called")])
  }

  @Test("long scripts are limited by their size", arguments: [false, true])
  func storedBytes(areLoaded: Bool) throws {
    var store = Log().machine.keyspace
    let text = Bytes(repeating: 0x20, count: areLoaded ? 8 << 20 : 2 << 20)
    let names = ["a", "b", "c"].map { Bytes(digest($0).utf8) }
    for name in names {
      try areLoaded
        ? StoredScripts(.shared).load(text, named: name, &store)
        : StoredScripts(.shared).keep(text, named: name, &store)
    }
    #expect(names.map { StoredScripts(.shared).contains($0, store) } == [false, !areLoaded, true])
  }

  @Test("each of many scripts is found by its text and by its digest")
  func manyScripts() {
    var log = Log()
    var random = RandomSource(seed: 1)
    for _ in 0..<200 {
      let numbers = (0..<2).map { _ in Int64.random(in: 0..<120, using: &random) }
      let texts = numbers.map { "return \($0)" }
      let names = texts.map {
        String(decoding: CompiledScriptCache.digest(of: Bytes($0.utf8)), as: UTF8.self)
      }
      let replies = log.run(
        ["EVAL", texts[0], "0"], ["EVAL", texts[1], "0"], ["EVALSHA", names[0], "0"],
        ["EVALSHA", names[1].uppercased(), "0"])
      #expect(replies == (numbers + numbers).map(Reply.integer))
    }
  }

  @Test("a library can't register a name twice", arguments: [1, 32, 33, 40])
  func duplicate(_ number: Int) {
    var log = Log()
    let text = "#!lua name=a\nfor i = 1, 40 do redis.register_function('f' .. i, function() return i end) end"
    let replies = log.run(["FUNCTION", "LOAD", text + " redis.register_function('f\(number)', type)"])
    #expect("\(replies)".contains("already exists in the library"))
    #expect(
      log.run(["FUNCTION", "LOAD", text], ["FCALL", "f\(number)", "0"]).last == .integer(Int64(number)))
  }

  @Test("a script has its user's permissions")
  func userPermissions() throws {
    var user = User(name: Bytes("app".utf8))
    try user.apply(["on", "nopass", "~app:*", "+eval", "+get", "+set"].map { Bytes($0.utf8) })
    var log = Log()
    _ = log.run(["SET", "secret", "1"])
    log.index += 1
    let change = UserChange(name: user.name, expected: 0, user: user)
    _ = log.machine.apply(.users([change]), at: ApplyContext(revision: log.index, time: 0))
    log.login = Login(user: user.name, generation: log.index)
    let calls = [
      ("redis.call('get', 'secret')", "NOPERM"), ("redis.call('del', 'app:a')", "NOPERM"),
      ("redis.call('set', 'app:a', '1')", "OK"),
    ]
    for (call, expected) in calls {
      let reply = log.run(["EVAL", "return \(call)", "0"])[0]
      #expect("\(reply)".contains(expected), "\(call): \(reply)")
    }
  }

  @Test("a script only runs commands that all members know")
  func innerLevel() {
    var log = Log(level: 4)
    let request = [
      "EVAL", "redis.call('ping') redis.call('incr', 'n') return redis.pcall('hset', 'h', 'f', 1)", "0",
    ]
    #expect(log.run(request) == [.error("ERR Unknown Redis command called from script")])
    log.level = 5
    #expect(log.run(request, ["GET", "n"]) == [.integer(1), .bulk("2")])
  }

  @Test("scripts are only proposed if all members can read them")
  func level() {
    func level(_ words: String...) -> UInt8 {
      let call = KeyValueCall(namespace: Self.namespace, arguments: words.map { Bytes($0.utf8) })
      return KeyValueMachine.level(of: .run([call]))
    }
    #expect(level("EVAL", "return 1", "0") == 4)
    #expect(level("SET", "a", "1") == FeatureLevel.lowest)
    // New commands of old families, too: a node that doesn't know them must never find them in its log.
    for name in ["HSET", "BITOP", "BITFIELD", "RESTORE", "MOVE", "SORT", "FUNCTION", "PUBLISH"] {
      #expect(level(name, "a", "b", "c") == 5)
    }
  }
}
