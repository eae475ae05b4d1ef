import RaftCore
import RaftKVSupport
import RaftServer
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Rights across feature levels")
struct PermissionLevelTests {
  private let login = Login(user: Bytes("app".utf8), generation: 1)

  private func adding(_ rules: String) throws -> KeyValueCommand {
    var user = User(name: login.user)
    try user.apply("on nopass \(rules)".utf8.split(separator: 0x20).map { Bytes($0) })
    return .users([UserChange(name: user.name, expected: 0, user: user)])
  }

  @Test(
    "a stored user gets a new verdict from the log only at level 8, and its connection agrees with that",
    arguments: [
      ("+@all %W~q", "LPUSH q a", PermissionDenial.key([0x71])),
      ("+@all %R~q", "BITFIELD q GET u8 0", .key([0x71])),
      ("+@all %W~q", "LLEN q", .key([0x71])), ("+@stream", "XINFO HELP", .command("xinfo")),
    ])
  func verdicts(rules: String, line: String, former: PermissionDenial) throws {
    var log = MachineLog(level: 7)
    log.apply(try adding(rules))
    let (call, gate) = (MachineLog.call(line), ConnectionAuthorizer(statistics: ClientStatistics()))
    let info = try #require(call.info)
    (gate.users, gate.login) = (log.machine.users, login)
    #expect(log.apply(.by(login, .run([call]))) == .replies([.error(former.text)]))

    log.level = 8
    var unrestricted = MachineLog()
    #expect(log.apply(.by(login, .run([call]))) == .replies(unrestricted.run([line])))
    #expect(gate.denial(of: call.arguments, info, in: call.namespace) == nil)
  }

  @Test("no command needs more access to a key than it did in 0.5")
  func noLoss() {
    for part in CommandTable.parts {
      #expect(part.access.first.isSubset(of: part.formerAccess.first), "\(part.name)")
      #expect(part.access.others.isSubset(of: part.formerAccess.others), "\(part.name)")
    }
  }

  @Test(
    "a rule that 0.5 can't read waits for level 8",
    arguments: [
      "-debug", "-client|pause", "-cluster|meet", "+select|1", "+cluster|help", "+command|getkeysandflags",
      "+bgsave", "+lastsave", "+save",
    ])
  func newRules(rule: String) throws {
    #expect(KeyValueMachine.level(of: try adding(rule)) == 8)
  }

  @Test(
    "HELP is unknown to an entry of level 7", arguments: ["XINFO", "XGROUP", "MEMORY", "SCRIPT", "FUNCTION"])
  func help(name: String) {
    var log = MachineLog(level: 7)
    #expect(log.run("\(name) help") == .error("ERR unknown subcommand 'help'. Try \(name) HELP."))
  }
}
