import RaftCore
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftReplica
@testable import RaftServer

private func bytes(_ text: String) -> Bytes { Bytes(text.utf8) }

@Suite("Requests to a node at its data limit")
struct DataLimitTests {
  /// A Redis client's connection to a state machine that responds immediately.
  private struct Client {
    var connection = RESPConnection(id: 7)
    var machine = KeyValueMachine()
    var facts = NodeInfoFields()
    private var index: UInt64 = 0

    mutating func send(_ text: String) -> String {
      connection.received(bytes(text.replacing("\n", with: "\r\n")), at: 0)
      var output: Bytes = []
      while true {
        let step = connection.next { [facts] in facts }
        let piece = connection.takeOutput()
        output += piece
        index += 1
        let context = ApplyContext(revision: index, time: 1_000)
        switch step {
        case .write(let calls):
          connection.answer(.success(machine.apply(.run(calls), at: context)))
        case .transaction(let calls, _):
          connection.answer(.success(machine.apply(.run(calls), at: context)))
        case .read(let calls):
          if case .replies(let replies) = machine.read(.run(calls)) {
            connection.answer(.success(.replies(replies)))
          }
        default:
          if piece.isEmpty { return String(decoding: output, as: UTF8.self).replacing("\r\n", with: "|") }
        }
      }
    }
  }

  private static let refusal = "-OOM command not allowed when used memory > 'maxmemory'.|"

  @Test("Redis clients can read, delete and expire keys, but not add data")
  func redis() {
    var client = Client()
    #expect(client.send("MSET a 1 b 2 c 3\n") == "+OK|")
    client.connection.state.isDataFull = true
    #expect(client.send("SET d 1\nDEL a\nAPPEND b x\nGET b\n") == "\(Self.refusal):1|\(Self.refusal)$1|2|")
    #expect(
      client.send("EXPIRE b 100\nPERSIST b\nRENAME b e\nSETBIT b\n").hasPrefix(":1|:1|+OK|-ERR wrong number"))
    #expect(
      client.send("BF.RESERVE f 0.01 100\nPFADD h x\nCOPY c d\nFLUSHALL\n")
        == "\(Self.refusal)\(Self.refusal)\(Self.refusal)+OK|")
    client.connection.state.isDataFull = false
    #expect(client.send("SET d 1\n") == "+OK|")
  }

  @Test(
    "a transaction that may add data is rejected as a whole, even if there was space when it began")
  func transactions() {
    var client = Client()
    #expect(client.send("SET a 1\nMULTI\nDEL a\nSET b 1\n") == "+OK|+OK|+QUEUED|+QUEUED|")
    client.connection.state.isDataFull = true
    #expect(
      client.send("EXEC\nEXISTS a b\n")
        == "-EXECABORT Transaction discarded because of: OOM command not allowed when used memory > 'maxmemory'.|:1|"
    )
    #expect(
      client.send("MULTI\nSET b 1\nDEL a\nEXEC\n")
        == "+OK|\(Self.refusal)+QUEUED|-EXECABORT Transaction discarded because of previous errors.|")
    #expect(client.send("MULTI\nGET a\nDEL a\nEXEC\n") == "+OK|+QUEUED|+QUEUED|*2|$1|1|:1|")
  }

  @Test("among rejected JSON requests, only a session's write may have run before")
  func json() {
    let stamp = SessionStamp(session: 5, sequence: 1, lowestUnacknowledged: 0)
    func change(_ action: KeyChange.Action) -> KeyValueCommand {
      .change([
        KeyChange(namespace: [1], key: [1], action: .delete),
        KeyChange(namespace: [1], key: [2], action: action),
      ])
    }
    let put = KeyValueCommand.put(namespace: [1], key: [1], value: [0x31])
    for command in [put, change(.put([0x31], milliseconds: nil)), change(.add(1))] {
      #expect(ClientOperation.write(command).refusalWhenFull == .notExecuted(.dataFull))
      #expect(ClientOperation.writeOnce(command, stamp).refusalWhenFull == .unknown(.dataFull))
    }
    for command in [.delete(namespace: [1], key: [1]), change(.delete), .tick] as [KeyValueCommand] {
      #expect(ClientOperation.write(command).refusalWhenFull == nil)
      #expect(ClientOperation.writeOnce(command, stamp).refusalWhenFull == nil)
    }
    #expect(ClientOperation.read(.position).refusalWhenFull == nil)
    #expect(ClientOperation.session(closing: nil).refusalWhenFull == nil)
  }

  @Test("INFO reports the counters, CONFIG GET the options, and CONFIG RESETSTAT resets the counters")
  func information() {
    var client = Client()
    client.facts.standing = { NodeInfoFields.Standing(dataBytes: 77) }
    client.facts.dataBytesMax = 1_000
    client.facts.clientsMax = 20
    client.facts.lifetimes = { _ in [0, 0, 0, 70] }
    client.facts.usage = {
      var usage = NodeUsage()
      usage.process = .init(id: 5, residentBytes: 4_096, userMicroseconds: 1_000_001, systemMicroseconds: 30)
      usage.figures = KeyspaceFigures(databases: [.init(number: 3, keys: 9, expiring: 2)], expired: 4)
      return usage
    }
    _ = client.send("SET a 1\nGET a\nGET b\nMGET a b a\nEXISTS a\nKEYS *\n")
    let text = client.send("INFO\n")
    for line in [
      "used_memory:77", "used_memory_rss:4096", "maxmemory:1000", "maxclients:20", "process_id:5",
      "used_cpu_user:1.000001",
      "total_commands_processed:7", "keyspace_hits:3", "keyspace_misses:2", "expired_keys:4",
      "db3:keys=9,expires=2,avg_ttl=70", "mem_fragmentation_ratio:53.19",
    ] { #expect(text.contains("|\(line)|"), "\(line) in \(text)") }
    #expect(client.send("CONFIG GET maxmemory\n") == "*2|$9|maxmemory|$4|1000|")
    #expect(client.send("CONFIG GET proto-max-bulk-len\n") == "*2|$18|proto-max-bulk-len|$8|67108864|")
    #expect(
      client.send("CONFIG GET SAVE sa* unknown cluster-enabled Time\\out h? slowlog-*\n")
        == "*10|$4|SAVE|$0||$8|Time\\out|$1|0|$2|hz|$2|10|$23|slowlog-log-slower-than|$5|10000|$15|slowlog-max-len|$3|128|"
    )
    #expect(client.send("CONFIG RESETSTAT\n") == "+OK|")
    let stats = client.send("INFO stats\n")
    for line in ["total_commands_processed:1", "keyspace_hits:0", "keyspace_misses:0", "expired_keys:0"] {
      #expect(stats.contains("|\(line)|"), "\(line) in \(stats)")
    }
    // A node without process information doesn't report any.
    client.facts = NodeInfoFields()
    let rest = client.send("INFO\n")
    for name in ["process_id", "used_memory_rss", "expired_keys", "used_cpu"] {
      #expect(!rest.contains(name))
    }
  }

  @Test("the command rate covers the last second")
  func rate() {
    var rate = CommandRate()
    rate.note(100, at: 5_000)
    rate.note(200, at: 5_900)
    #expect(rate.perSecond(at: 5_900) == 200)
    rate.note(200, at: 6_000)
    #expect(rate.perSecond(at: 6_000) == 200)
    #expect(rate.perSecond(at: 6_750) == 50)
    rate.note(230, at: 6_750)
    #expect(rate.perSecond(at: 6_750) == 80)
    rate.note(230, at: 9_000)
    #expect(rate.perSecond(at: 9_000) == 0)
  }
}
