import RaftCore
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftReplica

@Suite("Making room on a full node", .realTime, .serialized)
struct MaxmemoryEnforcerTests {
  /// Each of these elements has a record of its own, so freeing them takes several ticks.
  private let push =
    "EVAL for\ti=1,4000\tdo\tredis.call('RPUSH','jobs',ARGV[1])end;return(redis.call('LLEN','jobs')) 0 "
    + String(repeating: "j", count: 1_100)

  @Test(
    "a write waits for the room of a deleted list", .tags(.slow), arguments: [(50_000, "+OK"), (1, "-OOM")])
  func removedList(limit: Int, reply: String) async throws {
    let stage = try await Stage(clients: 1)
    #expect(stage.ask(0, push) == ":4000\r\n")
    #expect(stage.ask(0, "CONFIG SET maxmemory \(limit)") == "+OK\r\n")
    #expect(stage.ask(0, "SET key 1").hasPrefix("-OOM"))
    #expect(stage.ask(0, "DEL jobs") == ":1\r\n")
    #expect(stage.ask(0, "SET key 1").hasPrefix(reply))
    await stage.stop()
  }

  @Test("a deletion runs although the writes that have waited with it are rejected")
  func deletionAmongWrites() async throws {
    let stage = try await Stage(clients: 1)
    let first = [push, "SET old 1", "CONFIG SET maxmemory 1", "DEL jobs"].map { stage.ask(0, $0) }
    #expect(first.joined() == ":4000\r\n+OK\r\n+OK\r\n:1\r\n")
    let replies = stage.ask([0: ["SET a 1", "DEL old", "SET b 1"]])[0] ?? ""
    #expect(replies.split(whereSeparator: \.isNewline).map { $0.prefix(4) } == ["-OOM", ":1", "-OOM"])
    await stage.stop()
  }

  @Test("a cache rejects writes in a brief shortage, and evicts in a lasting one", arguments: [false, true])
  func shortage(lasts: Bool) async throws {
    let stage = try await Stage(clients: 1)
    for line in ["CONFIG SET maxmemory-policy allkeys-lru", "SET key 1"] {
      #expect(stage.ask(0, line) == "+OK\r\n")
    }
    let (limiter, evictor, replica) = (MaxmemoryEnforcer(), Evictor(), stage.replica)
    let found = replica.loop.run {
      (replica.dataSize.limit, replica.dataSize.lastingLimit) = (1, lasts ? 1 : 1 << 20)
      limiter.attach(to: replica)
      evictor.attach(to: replica)
      evictor.refresh()
      return (rejects: limiter.staysFull, evicts: evictor.hasWork(on: replica))
    }
    #expect(found.rejects != lasts && found.evicts == lasts)
    await stage.stop()
  }
}
