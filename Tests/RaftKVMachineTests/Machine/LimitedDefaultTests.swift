import RaftCore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

extension MachineLog {
  @discardableResult
  fileprivate mutating func removeUser(_ name: String) -> KeyValueOutcome {
    let name = Bytes(name.utf8)
    let change = UserChange(name: name, expected: machine.users.expectedGeneration(of: name), user: nil)
    return apply(.by(.keyHolder, .users([change])))
  }
}

@Suite("The user default in a cluster with an admin")
struct LimitedDefaultTests {
  @Test("from level 12, the log keeps it from the namespaces of owners", arguments: [UInt8(11), 12])
  func owners(level: UInt8) throws {
    var log = MachineLog()
    log.level = level
    try log.addOwner(of: "shop")
    #expect(log.run("@shop SET a 1") == .ok)
    try log.addAdministrator()
    for line in [
      "@shop SET a 2", "@shop GET a", "EVAL redis.call('select','shop') 0", "COPY a a DB shop", "FLUSHALL",
      "FUNCTION FLUSH",
    ] {
      let reply = log.run(line)
      #expect("\(reply)".contains("NOPERM") == (level >= 12), "\(line): \(reply)")
    }
    #expect(log.run("SET a 3") == .ok && log.run("@blog SET a 3") == .ok)
    let removal = log.apply(.users([UserChange(name: Bytes("nobody".utf8), expected: 0, user: nil)]))
    #expect((removal == .made(version: log.revision, [])) == (level < 12))
  }

  @Test(
    "its rules are explicit if an admin says nopass, or if they name all that they allow",
    arguments: [
      ("on", false, false), ("-flushall", false, false), ("-@dangerous", false, false),
      ("nopass", false, true), ("reset on nopass ~* +@all", false, true), ("-@all +get", true, true),
      ("reset on nopass +sentinel +ping", true, true), ("nopass off", false, false),
    ])
  func explicit(rules: String, atLevel11: Bool, atLevel12: Bool) throws {
    for (level, expected) in [(UInt8(11), atLevel11), (12, atLevel12)] {
      var log = MachineLog()
      log.level = level
      try log.addAdministrator()
      try log.manage("default", rules)
      #expect(log.machine.users.isDefaultExplicit == expected, "level \(level)")
      #expect(log.machine.users.entry(for: .anonymous)?.userPermissions.isGuest != expected)
    }
  }

  @Test(
    "a namespace without its last owner stays closed, until an admin opens or removes it",
    arguments: [NamespaceOperation.Action.reopen, .remove])
  func formerOwner(action: NamespaceOperation.Action) throws {
    var log = MachineLog()
    try log.addOwner(of: "shop")
    log.removeUser("shop")
    try log.addAdministrator()
    log = try log.restored()
    #expect("\(log.run("@shop GET a"))".contains("NOPERM"))
    log.apply(.by(.keyHolder, NamespaceOperation(action, of: Bytes("shop".utf8)).command))
    #expect(log.run("@shop GET a") == .null)
    #expect(try log.restored().machine.users.ownerlessNamespaces.isEmpty)
  }

  @Test("an entry of level 11 stores nothing about a former owner")
  func formerOwnerAtLevel11() throws {
    var log = MachineLog(level: 11)
    try log.addOwner(of: "shop")
    log.removeUser("shop")
    #expect(log.machine.keyspace.backend.get(StoredSettings.ownerlessKey) == nil)
  }

  @Test("former owners give their places to new ones only if they have left no keys")
  func formerOwnersAreBounded() throws {
    var log = MachineLog()
    var writer = ByteWriter()
    let names = (0..<NamespaceTable.ownedCountMax).map { "n\(10_000 + $0)" }
    User.write(names.map { Bytes($0.utf8) }, into: &writer)
    for name in names { log.run("@\(name) SET a 1") }
    log.machine.keyspace.backend.put(writer.bytes, for: StoredSettings.ownerlessKey)
    log = try log.restored()
    #expect("\(try log.setUser("shop", "db=shop owner"))".contains("former ones"))
    log.run("@\(names[0]) DEL a")
    try log.addOwner(of: "shop")
    #expect(log.machine.users.ownedNamespaces.count == 1)
    #expect(log.machine.users.ownerlessNamespaces == names.dropFirst().map { Bytes($0.utf8) })
  }

  @Test("its limits grant nothing that its rules deny")
  func narrowing() throws {
    var log = MachineLog()
    try log.addAdministrator()
    #expect(log.machine.users.userPermissions(of: .anonymous).allows("config|get"))
    try log.manage("default", "-config|get")
    #expect(!log.machine.users.userPermissions(of: .anonymous).allows("config|get"))
  }

  @Test("as an owner, it keeps its own namespace")
  func owner() throws {
    var log = MachineLog()
    try log.addAdministrator()
    try log.manage("default", "resetdbs db=shop owner")
    #expect(log.run("@shop SET a 1") == .ok && !log.machine.users.isDefaultExplicit)
  }
}
