import RaftCore
import RaftKVSupport
import RaftStateMachine
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("The bundles in which long transactions travel")
struct PackedCallBatchTests {
  private static func bundle(_ lines: some Sequence<String>) -> KeyValueCall {
    var packer = PackedCallBatch.Packer()
    for line in lines { packer.append(MachineLog.call(line).arguments) }
    return KeyValueCall(namespace: MachineLog.namespace, arguments: packer.arguments)
  }

  private static func replies(_ outcome: KeyValueOutcome) -> [Reply] {
    if case .replies(let replies) = outcome { replies } else { [] }
  }

  private static let templates = [
    "SET s# %", "SET s# %", "SET s# % EX 100", "INCR s#", "GET s#", "DEL s# h#", "HSET h# f% %", "HGETALL h#",
    "RPUSH l# %", "LPUSH s# wrong", "ZADD z# % m% x y", "MSET s# % t# %", "FLUSHDB", "NOSUCH %", "BLPOP l# 0",
    "EVAL return_redis.call('incr','s#') 0",
  ]

  @Test("one denied call undoes its transaction, in each form, and no other call")
  func denied() throws {
    var user = User(name: Bytes("app".utf8))
    try user.apply(["on", "nopass", "~a", "+@all"].map { Bytes($0.utf8) })
    var log = MachineLog()
    log.apply(.users([UserChange(name: user.name, expected: 0, user: user)]))
    let (login, lines) = (Login(user: user.name, generation: log.revision), ["SET a 5", "SET b 5"])
    let (get, error) = (MachineLog.call("GET a"), Reply.error(PermissionDenial.key([]).text))
    for calls in [lines.map(MachineLog.call), [Self.bundle(lines)]] {
      let alone = log.apply(.by(login, .run(calls, marks: .transaction)))
      #expect(alone == .refused(KeyChangeRefusal(position: 0, reason: .forbidden, version: 0)))
      let shared = log.apply(.by(login, .run([KeyValueCall.transaction(of: calls.count)] + calls + [get])))
      let expected: [Reply] = Array(repeating: error, count: calls.count + 1) + [.null]
      #expect(shared == .replies(expected))
    }
    #expect(log.events.isEmpty)
  }

  @Test(
    "bundled calls do what loose ones do, with any rights and limits", .tags(.slow),
    arguments: 1...6 as ClosedRange<UInt64>, [7, 8] as [UInt8]
  )
  func sameAsLoose(_ seed: UInt64, level: UInt8) throws {
    var random = RandomSource(seed: seed)
    func draw(_ range: Range<Int>) -> Int { Int.random(in: range, using: &random) }
    var user = User(name: Bytes("app".utf8))
    try user.apply(["on", "nopass", "~?0", "+@all", "-flushdb"].map { Bytes($0.utf8) })
    var log = MachineLog(level: level)
    log.apply(.users([UserChange(name: user.name, expected: 0, user: user)]))
    let logins = [
      Login.anonymous, Login(user: user.name, generation: log.revision), Login(user: [0], generation: 1),
    ]
    log.set(.replyLimit, 1_024)
    var (loose, undoneCount) = (log, 0)
    for _ in 0..<40 {
      let groups = (0..<draw(1..<24)).map { _ in
        (0..<draw(1..<8)).map { _ in
          Self.templates[draw(0..<Self.templates.count)]
            .map { $0 == "#" ? "\(draw(0..<2))" : $0 == "%" ? "\(draw(1..<10))" : "\($0)" }.joined()
        }
      }
      let login = logins[draw(0..<logins.count)]
      let found = Self.replies(
        log.apply(.by(login, .run(groups.map { Self.bundle($0) }, marks: .transaction))))
      let expected = Self.replies(
        loose.apply(.by(login, .run(groups.joined().map(MachineLog.call), marks: .transaction))))
      if expected.isEmpty {
        // From level 8 on, a denied call undoes all others.
        #expect(level == 8 && login != .anonymous && (found.isEmpty || found[0].isOverSetting))
      } else if expected[0].isOverSetting {
        undoneCount += 1
        #expect(found == expected)
      } else {
        #expect(zip(found, groups).flatMap { PackedCallBatch.replies(in: $0, count: $1.count) } == expected)
      }
      #expect(log.snapshot == loose.snapshot)
      #expect(log.events == loose.events)
    }
    #expect((1...30).contains(undoneCount))
  }

  @Test("a reading transaction isn't denied because its rights take long to check", .tags(.slow))
  func slowPermissions() throws {
    var user = User(name: Bytes("app".utf8))
    let rules = ["on", "nopass", "+@all"] + (0..<200).map { "~*:\($0):*" }
    try user.apply(rules.map { Bytes($0.utf8) })
    var log = MachineLog()
    log.apply(.users([UserChange(name: user.name, expected: 0, user: user)]))
    let login = Login(user: user.name, generation: log.revision)
    let calls = (0..<1_000).map { MachineLog.call("GET tenant:199:\($0)") }
    let query = KeyValueQuery.by(login, .transaction(calls, watched: []))
    var machine = log.machine
    let brief = machine.ask(query, isBrief: true)
    #expect(brief == .replies([]))
    #expect(machine.read(query) == .replies(Array(repeating: .null, count: 1_000)))
  }

  @Test("a bundle is about half the size of its calls, and equal replies are kept once")
  func size() throws {
    let lines = (1_000..<2_000).map { "SET key:\($0) \($0)" }
    let call = Self.bundle(lines)
    #expect(2 * call.bytes < lines.reduce(0) { $0 + MachineLog.call($1).bytes })
    let bundle = try #require(PackedCallBatch(call))
    #expect(bundle.count == lines.count && Array(bundle.calls) == lines.map(MachineLog.call))
    #expect(bundle.commands.map { $0?.name } == lines.map { _ in "set" })
    var log = MachineLog()
    #expect(log.apply(.run([call], marks: .transaction)) == .replies([.ok]))
    #expect(log.run("DBSIZE") == .integer(1_000))
  }

  @Test("the longest and the shortest words fit")
  func borders() {
    let longest = Words([Bytes](repeating: Bytes(repeating: 255, count: 255), count: 255))
    let requests: [Words] = [longest, [[]], [[0, 6], []]]
    var packer = PackedCallBatch.Packer()
    for request in requests { packer.append(request) }
    #expect(requests.allSatisfy(PackedCallBatch.Packer.takes))
    #expect(
      PackedCallBatch(KeyValueCall(namespace: [], arguments: packer.arguments))?.calls.map(\.arguments)
        == requests
    )
    let tooLong: [Words] = [[], [Bytes(repeating: 1, count: 256)], Words([Bytes](repeating: [], count: 256))]
    #expect(!tooLong.contains(where: PackedCallBatch.Packer.takes))
  }

  @Test("a bundle that is cut off, or isn't in a transaction, runs nothing")
  func malformed() {
    let call = Self.bundle(["MSET a 1 b 2"])
    let word = call.arguments[0]
    let broken = (3..<word.count).map { Bytes(word[..<$0]) } + [word + [0], word + [1], word + [1, 9]]
    var log = MachineLog()
    var outcomes = broken.map {
      log.apply(.run([KeyValueCall(namespace: call.namespace, arguments: [$0])], marks: .transaction))
    }
    outcomes.append(log.apply(.run([call])))
    #expect(outcomes.allSatisfy { "\($0)".contains("ERR unknown command") })
    #expect(log.run("DBSIZE") == .integer(0))
  }

  @Test("a full node sees which commands a bundle has")
  func growth() {
    let commands = [["DEL a", "GET a"], ["DEL a", "EVAL return_1 0"], ["DEL a", "SET a 1"]].map {
      KeyValueCommand.run([Self.bundle($0)], marks: .transaction)
    }
    #expect(commands.map(\.mayGrowData) == [false, true, true])
    #expect(commands.map { $0.whileFull != nil } == [true, true, false])
  }
}
