import RaftCore
import RaftKVSupport
import RaftServer
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("The servers that owners see")
struct OwnedServersTests {
  @Test("a server outlives one of its owners, but a new team with an old name doesn't get it")
  func successor() throws {
    var log = MachineLog()
    let (servers, statistics, name) = (OwnedServers(), ClientStatistics(), Bytes("shop".utf8))
    try log.addOwner(of: "shop")
    try log.setUser("later", "~* +@all db=shop owner")
    let user = try #require(log.machine.users[name]?.user)
    let first = servers.server(of: user, among: log.machine.users, within: statistics)
    log.apply(.users([UserChange(name: name, expected: user.generation, user: nil)]))
    servers.retire(by: log.machine.users)
    #expect(first != nil && servers[name] === first)

    log.apply(NamespaceOperation(.remove, of: name).command)
    try log.addOwner(of: "shop")
    servers.retire(by: log.machine.users)
    #expect(servers[name] == nil)
  }
}
