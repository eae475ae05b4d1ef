import RaftCore
import RaftServer
import RaftTestSupport
import Testing

@testable import RaftKV
@testable import RaftKVMachine

@Suite("The kind and the version of Redis that clients see", .realTime)
struct ServerKindTests {
  @Test("each mode answers as its kind of server, and needs level 7")
  func modes() async throws {
    let stage = try await Stage(clients: 1)
    let lines = ["CLUSTER INFO", "READONLY", "SENTINEL MASTERS", "INFO cluster", "HELLO"]
    let modes: [(AdvertisedRedisMode, [String])] = [
      (.standalone, ["disabled", "disabled", "unknown command", "enabled:0", "standalone role master"]),
      (.sentinel, ["disabled", "disabled", "mymaster", "enabled:0", "standalone role master"]),
      (.cluster, ["state:ok", "+OK", "unknown command", "enabled:1", "cluster role master"]),
      (.mixed, ["state:ok", "+OK", "mymaster", "enabled:0", "standalone role master"]),
    ]
    for (mode, expected) in modes {
      let command = KeyValueCommand.set([SettingChange(.redisMode, to: mode.rawValue)])
      #expect(KeyValueMachine.level(of: command) == 7)
      _ = try await stage.replica.propose(command)
      stage.play(zip(lines, expected).map { (0, $0, $1) })
    }
    await stage.stop()
  }

  @Test("the right to +switch-master admits the subscriptions of Sentinel clients, but no other messages")
  func sentinelChannels() async throws {
    let stage = try await Stage(clients: 2)
    stage.play([
      (0, "ACL SETUSER app on nopass +@all", "=+OK"), (1, "HELLO 3 AUTH app x", "proto :3"),
      (1, "PSUBSCRIBE *", "-NOPERM"), (0, "ACL SETUSER app &+switch-master", "=+OK"),
      (1, "SUBSCRIBE +reboot news", "-NOPERM"), (1, "SUBSCRIBE +reboot +sentinel", "+sentinel :2"),
      (1, "PSUBSCRIBE [-+]sdown *", "* :4"), (0, "PUBLISH news secret", ":"),
      (0, "PUBLISH +reboot forged", "=:0"),
      (1, "PING", "=+PONG"), (0, "ACL LOG 1", "entry-id :1 timestamp-created"),
    ])
    await stage.stop()
  }

  @Test("an unknown subcommand gets the same error with any permissions, and stays out of ACL LOG")
  func unknownSubcommands() async throws {
    let stage = try await Stage(clients: 2)
    stage.play([(0, "ACL SETUSER app on nopass +echo", "=+OK"), (1, "AUTH app x", "=+OK")])
    for command in CommandTable.parts where !command.subcommands.isEmpty {
      let request = "\(command.name) nosuch"
      #expect(stage.ask(1, request) == stage.ask(0, request))
    }
    stage.play([
      (1, "CLIENT MAINT_NOTIFICATIONS ON", "-ERR unknown subcommand"), (0, "ACL LOG", "=*0"),
      (1, "CLIENT LIST", "-NOPERM"), (1, "COMMAND", "-NOPERM"), (0, "ACL LOG", "object client|list"),
    ])
    await stage.stop()
  }

  @Test("connections have the commands and fields of Redis 7.4")
  func newer() async throws {
    let stage = try await Stage(clients: 2, isDurable: true)
    stage.play([
      (0, "WAITAOF 1 0 0", "=*2 :1 :0"), (0, "WAITAOF 2 0 0", "between 0 and 1"),
      (0, "CLIENT KILL MAXAGE 9999", "=:0"), (0, "CLIENT KILL MAXAGE 0", "greater than 0"),
      (1, "CLIENT SETINFO lib-name x", "=+OK"), (1, "WATCH a b", "=+OK"), (0, "CLIENT LIST", "watch=2"),
      (0, "CLIENT LIST", "lib-name=x lib-ver=\n"),
      (0, "COMMAND DOCS SET", "name nx type pure-token token NX"),
    ])
    await stage.stop()
    #expect([1_023, 1_024, 3 << 19].map(NodeInfoFields.text) == ["1023B", "1.00K", "1.50M"])
  }

  @Test("every command and subcommand has a synopsis")
  func synopses() {
    let missing = CommandTable.parts.map(\.name).filter {
      CommandDocs.reply(for: [Bytes($0.utf8)]) == .map([])
    }
    #expect(missing == [])
  }
}
