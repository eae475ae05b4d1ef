import RaftCore
import RaftStateMachine
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

private let split = Split(
  id: 7, of: ClusterID(1), by: "queue", from: "main", labels: ["2", "billing"], members: [])

extension MachineLog {
  /// Four namespaces, each with a key of every kind of storage, an owner, a function, a script and a limit.
  fileprivate static func teams() throws -> MachineLog {
    var log = MachineLog()
    for name in ["default", "2", "3", "billing"] {
      let team = name == "default" ? "zero" : name
      let fields = (0..<600).map { "\(team)-field\($0) \(team)-secret" }.joined(separator: " ")
      log.run([
        "@\(name) SET color \(team)-secret", "@\(name) HSET hash \(fields)",
        "@\(name) XGROUP CREATE jobs workers $ MKSTREAM",
      ])
      log.run((0..<1_200).map { "@\(name) SET \(team)-secret\($0) 1 EX 9000" })
      guard name != "default" else { continue }
      try log.addOwner(of: name)
      log.configure(name, "maxmemory=90000000")
      log.run(
        [
          "FUNCTION", "LOAD",
          "#!lua name=lib\nredis.register_function('who', function() return '\(team)-secret' end)",
        ], as: name)
      log.run(["SCRIPT", "LOAD", "return '\(team)-secret'"], as: name)
    }
    try log.setUser("both", "~* +@all db=2,3")
    log.apply(.backup(.schedule(BackupState.Schedule(place: "file:///backups", seconds: 60, keep: 3))))
    return log
  }

  fileprivate mutating func follow(_ phases: Split.Phase...) {
    for phase in phases { machine.follow(split.entering(phase)) }
  }
  fileprivate func holds(_ text: String) -> Bool { snapshot.firstRange(of: Bytes(text.utf8)) != nil }
  fileprivate var userNames: [String] { machine.users.all.map { String(decoding: $0.name, as: UTF8.self) } }
}

@Suite("The state machine's part in a split")
struct SplitTests {
  @Test("no command on keys reaches a frozen or closed namespace", arguments: [Split.Phase.frozen, .moved])
  func everyCommand(phase: Split.Phase) throws {
    var log = try MachineLog.teams()
    log.follow(.frozen, phase)
    let code = phase == .frozen ? "TRYAGAIN" : "CLOSED"
    let commands = CommandTable.all.filter {
      !$0.isConnection && $0.name != "flushall" && ($0.touchedState == .keys || $0.isScript)
    }
    #expect(commands.count > 150)
    for info in commands {
      let words = [info.name] + Array(repeating: "1", count: abs(info.arity) - 1)
      #expect(log.run(words, as: "default", in: "2").isError(naming: code, "'queue'"), "\(info.name)")
    }
    for line in ["@3 MOVE color 2", "@3 COPY color copy DB 2"] {
      #expect(log.run(line).isError(naming: code))
    }
    let script = "@3 EVAL redis.call('select',2)_return_redis.call('get','color') 0"
    #expect(log.run(script).isError(naming: "CLOSED", "'queue'"))
    #expect(
      log.run(["@3 SET color changed", "@2 GET color"], marks: .transaction).allSatisfy {
        $0.isError(naming: code)
      })
    #expect(log.run("@3 GET color") == .bulk("3-secret"))
    let watched = [WatchedKey(namespace: [0x32], key: [0x6B], version: 1)]
    let error = Reply.error(try #require(log.machine.keyspace.claims.refusal(of: [0x32])).text)
    #expect(
      log.apply(.run([MachineLog.call("@3 SET k v")], watched: watched, marks: .transaction))
        == .replies([error]))
    #expect(
      log.machine.read(.transaction([MachineLog.call("@3 GET k")], watched: watched)) == .replies([error]))
  }

  @Test("no JSON request reaches a closed namespace")
  func json() throws {
    var log = try MachineLog.teams()
    log.follow(.frozen, .moved)
    let (name, key) = (Bytes("2".utf8), Bytes("color".utf8))
    let error = Reply.error(try #require(log.machine.keyspace.claims.refusal(of: name)).text)
    let page = PageQuery(namespace: name, from: [], to: nil, limit: 10, bytesMax: 1_000, hasValues: true)
    let watch = ChangeQuery(
      filter: KeyFilter(namespace: name, key: key, isPrefix: false), position: HistoryPosition(index: 1),
      bytesMax: 99)
    for query: KeyValueQuery in [
      .get(namespace: name, key: key), .lookup(namespace: name, key: key), .page(page), .changes(watch),
    ] {
      #expect(log.machine.read(query) == .replies([error]))
      guard let logged = LoggedReadQuery(query) else { continue }
      #expect(logged.answer(in: log.apply(logged.command)) == .replies([error]))
    }
    let changes = [Bytes("3".utf8), name].map { KeyChange(namespace: $0, key: key, action: .delete) }
    for command: KeyValueCommand in [
      .put(namespace: name, key: key, value: [0x31]), .delete(namespace: name, key: key), .change(changes),
      NamespaceOperation(.show, of: name).command,
    ] {
      #expect(log.apply(command) == .replies([error]))
    }
    #expect(log.run("@3 EXISTS color") == .integer(1))
  }

  @Test("nothing that a frozen namespace owns can change, and an abandoned split leaves all of it")
  func freeze() throws {
    var log = try MachineLog.teams()
    log.follow(.frozen)
    #expect(log.run("FLUSHALL").isError(naming: "TRYAGAIN"))
    #expect(log.run(["FUNCTION", "FLUSH"], as: "2").isError(naming: "TRYAGAIN"))
    for outcome in [
      log.configure("2", "maxmemory=5000000"), try log.setUser("2", "-@all"),
      log.apply(NamespaceOperation(.reopen, of: [0x32]).command),
    ] {
      guard case .replies(let replies) = outcome else { throw CommandError("a change was made") }
      #expect(replies[0].isError(naming: "queue"))
    }
    log.settle()
    log.follow(.forking, .forced)
    #expect(
      log.run(["FCALL", "who", "0"], as: "2") == .bulk("2-secret") && log.run("@2 DBSIZE") == .integer(1_203))

    // The site has split off after all.
    log.follow(.contested)
    log.settle()
    for line in ["@2 DBSIZE", "FLUSHALL"] { #expect(log.run(line).isError(naming: "CLOSED")) }
    log.apply(NamespaceOperation(.reopen, of: [0x32]).command)
    log.follow(.contested)
    #expect(log.run("@2 DBSIZE") == .integer(1_203))
  }

  @Test(
    "each cluster ends up with exactly its own keys, code, users and settings, also across snapshots",
    .tags(.slow),
    arguments: [true, false])
  func pruning(isChild: Bool) throws {
    var log = try MachineLog.teams()
    log.follow(.frozen, .forking, isChild ? .taken : .moved)
    var twin = try log.restored()
    while log.machine.keyspace.claims.isPruning {
      #expect(log.machine.backups.isPaused == isChild)
      log.apply(.backup(.now))
      log.apply(.tick)
      twin.apply(.backup(.now))
      twin.apply(.tick)
      twin = try twin.restored()
    }
    #expect(twin.snapshot == log.snapshot && !log.machine.backups.isPaused)
    let (own, foreign) = isChild ? (["2", "billing"], ["3", "zero"]) : (["3"], ["2", "billing"])
    for team in foreign {
      #expect(!log.holds("\(team)-secret") && !log.holds("\(team)-field") && log.record(team) == nil)
    }
    #expect(log.userNames == (own + ["both", "default"]).sorted())
    let moved = ["2", "3", "billing", "both"].filter {
      twin.machine.keyspace.claims.movedUser(named: Bytes($0.utf8)) != nil
    }
    #expect(moved == (isChild ? [] : foreign))
    for team in own {
      #expect(log.run(["FCALL", "who", "0"], as: team) == .bulk("\(team)-secret"))
      #expect(
        log.run(["DBSIZE"], as: team) == .integer(1_203)
          && log.run(["TTL", "\(team)-secret5"], as: team) == .integer(9_000))
      #expect(log.run(["XGROUP", "DESTROY", "jobs", "workers"], as: team) == .integer(1))
      #expect(log.record(team)?.settings.bytesMax == 90_000_000)
    }
    #expect(log.run("@new GET color").isError(naming: "CLOSED", "'main'") == isChild)
    #expect(log.run("PUBLISH news hello") == .integer(0))
  }

  @Test("no eviction takes a frozen key, even if it was chosen before the freeze")
  func eviction() throws {
    var log = try MachineLog.teams()
    log.set(.evictionPolicy, try ClusterSetting.evictionPolicy.number(of: Bytes("allkeys-lru".utf8)))
    func choice() -> Reply? {
      if case .replies(let replies) = log.machine.read(
        .run([InternalOperationCall.victims(bytesMax: 1).call]))
      {
        replies[0]
      } else {
        nil
      }
    }
    var next = choice()
    log.follow(.frozen)
    while next != .null {
      if case .bulk(let word) = next { log.apply(.run([KeyValueCall(namespace: [], arguments: [word])])) }
      log.settle()
      next = choice()
    }
    log.follow(.abandoned)
    #expect(log.run("@2 DBSIZE") == .integer(1_203) && log.run("@3 DBSIZE") == .integer(0))
  }

  @Test("the child of a second split names each owner, and a reopened namespace has no past")
  func secondSplit() throws {
    var log = try MachineLog.teams()
    log.follow(.frozen, .moved)
    let second = Split(id: 8, of: ClusterID(1), by: "blog", from: "main", labels: ["3"], members: [])
    for phase in [Split.Phase.frozen, .taken] { log.machine.follow(second.entering(phase)) }
    log.settle()
    #expect(log.run("@2 DBSIZE").isError(naming: "'queue'") && log.run("DBSIZE").isError(naming: "'main'"))
    log.apply(NamespaceOperation(.reopen, of: [0x32]).command)
    let watch = ChangeQuery(
      filter: KeyFilter(namespace: [0x32], key: [], isPrefix: true), position: HistoryPosition(index: 1),
      bytesMax: 99)
    #expect(log.machine.read(.changes(watch)) == .forgotten(before: log.revision))
  }

  @Test(
    "a restore closes what was frozen, and what a later split has moved, but not what was opened again since",
    .tags(.slow))
  func restores() throws {
    var (before, during, after) = (try MachineLog.teams(), try MachineLog.teams(), try MachineLog.teams())
    during.follow(.frozen)
    after.follow(.frozen, .moved)
    after.settle()
    after.apply(NamespaceOperation(.reopen, of: [0x32]).command)
    during.machine.follow(nil)
    before.follow(.contested)
    after.follow(.contested)
    #expect(after.run("@2 DBSIZE") == .integer(0))
    for var log in [before, during] {
      #expect(log.run("@2 DBSIZE").isError(naming: "CLOSED", "'queue'"))
      log.apply(NamespaceOperation(.reopen, of: [0x32]).command)
      #expect(log.run("@2 DBSIZE") == .integer(1_203))
    }
  }
}
