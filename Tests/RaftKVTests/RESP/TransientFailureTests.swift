import RaftCore
import RaftServer
import RaftTestSupport
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("How a Redis client learns of a problem that will pass")
struct TransientFailureTests {
  /// Fails the first operation of some requests. Returns the output, and whether the connection then closes.
  private func fail(_ requests: String, with error: ReplicaError, _ style: OutageReplyStyle) -> (String, Bool)
  {
    let settings = RedisSettings()
    var cluster = ClusterSettings()
    cluster[.outageReplies] = style.rawValue
    settings.cluster = { cluster }
    let connection = RESPConnection(id: 1, settings: settings)
    connection.received(Bytes(requests.utf8), at: 0)
    switch connection.next({ NodeInfoFields() }) {
    case .watch?: connection.answer(versions: .failure(error))
    case .namespaces?: connection.answer(namespaces: .failure(error))
    default: connection.answer(.failure(error))
    }
    let isFinished = connection.next { NodeInfoFields() } == nil && connection.isFinished
    return (String(decoding: connection.takeOutput(), as: UTF8.self), isFinished)
  }

  static let requests = [
    "SET a 1", "GET a", "BLPOP q 0", "WATCH a", "NAMESPACES", "CONFIG SET maxmemory 1gb",
  ]

  @Test(
    "a stopping node closes the connection after the earlier replies", arguments: requests,
    OutageReplyStyle.allCases)
  func stopping(_ request: String, _ style: OutageReplyStyle) {
    let result = fail("PING\n\(request)\nPING\nSET b 1\n*x\n", with: .notExecuted(.stopping), style)
    #expect(result == ("+PONG\r\n", true))
  }

  @Test("a command that hasn't run gets LOADING", arguments: requests, OutageReplyStyle.allCases)
  func notExecuted(_ request: String, _ style: OutageReplyStyle) {
    let result = fail("\(request)\n", with: .notExecuted(.noLeader), style)
    #expect(result == ("-LOADING not executed: no leader was found\r\n", false))
  }

  @Test(
    "by default, a write in doubt gets UNKNOWN, unless the node would undo it",
    arguments: [ReplicaError.Reason.deadline, .stopping])
  func unknown(_ reason: ReplicaError.Reason) {
    for request in ["INCR a", "BLMOVE q p LEFT LEFT 0", "BRPOP q 0\nINCR a"] {
      let (text, isClosed) = fail("\(request)\n", with: .unknown(reason), .tryAgain)
      #expect(text.hasPrefix("-UNKNOWN ") && !isClosed, "\(request)")
    }
    #expect(fail("BRPOP q 0\n", with: .unknown(reason), .tryAgain) == ("", true))
  }

  @Test("with the setting, an unknown outcome closes the connection, and a final error stays")
  func others() {
    #expect(
      fail("MULTI\nINCR a\nEXEC\nPING\n", with: .unknown(.deadline), .loading) == ("+OK\r\n+QUEUED\r\n", true)
    )
    #expect(fail("SET a 1\n", with: .notExecuted(.tooLarge), .loading).0.hasPrefix("-ERR not executed"))
    #expect(fail("SET a 1\n", with: .notExecuted(.dataFull), .loading).0.hasPrefix("-OOM"))
  }

  @Test("the setting needs level 11, and does nothing below it", arguments: [10, 11] as [UInt8])
  func level(_ level: UInt8) {
    let command = KeyValueCommand.set([SettingChange(.outageReplies, to: OutageReplyStyle.loading.rawValue)])
    var log = MachineLog(level: level)
    log.apply(command)
    #expect(KeyValueMachine.level(of: command) == 11)
    #expect(log.machine.settings.outageReplies == (level == 11 ? .loading : .tryAgain))
  }
}
