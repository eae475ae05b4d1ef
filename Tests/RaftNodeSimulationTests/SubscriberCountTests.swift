import RaftKVMachine
import RaftNodeSimulation
import Testing

@Suite("The subscribers of all nodes")
struct SubscriberCountTests {
  private let cluster = SimulatedCluster()

  init() throws { try #require(cluster.wait(atMost: 10_000) { cluster.isWhole }) }

  @discardableResult
  private func everywhere(_ line: String) -> [SimulatedConnection] {
    let clients = (0..<3).map { cluster.connect(to: $0) }
    for client in clients { client.call(line) }
    return clients
  }

  private func counts(_ count: Int64, at host: Int = 0) -> Bool {
    cluster.call("PUBSUB", "NUMSUB", "c", at: host) == .array([.bulk("c"), .integer(count)])
  }

  @Test("count from their confirmation on, however far away they are")
  func kinds() {
    cluster.link([2], [0, 1], roundTrip: 80)
    let clients = everywhere("SUBSCRIBE c")
    #expect(counts(3))
    clients[2].call("UNSUBSCRIBE c")
    #expect(counts(2))
    everywhere("PSUBSCRIBE c*")[2].call("PSUBSCRIBE x*")
    everywhere("SSUBSCRIBE c")[2].call("SSUBSCRIBE s")
    #expect(cluster.call("PUBSUB", "SHARDCHANNELS", at: 0) == .array([.bulk("c"), .bulk("s")]))
    #expect(cluster.call("PUBSUB", "CHANNELS", at: 2) == .array([.bulk("c")]))
    #expect(cluster.call("PUBSUB", "NUMPAT", at: 0) == .integer(2))
    let publisher = cluster.connect(to: 0)
    for line in ["SELECT shop", "MULTI", "PUBLISH c m", "SPUBLISH c m"] { publisher.call(line) }
    #expect(publisher.call("EXEC") == .array([.integer(5), .integer(3)]))
    clients[1].close()
    #expect(cluster.wait(atMost: 100) { counts(1) })
    cluster.ask(#"{"type":"config","name":"redis-mode","value":"cluster"}"#, at: 0)
    #expect(publisher.call("PUBLISH c m") == .integer(2))
  }

  @Test("stop counting while their node is silent, and once it has restarted")
  func faults() throws {
    let leader = try #require(cluster.leader)
    let lost = (leader + 1) % 3
    everywhere("SUBSCRIBE c")
    cluster.isolate([lost])
    // Only the first confirmation waits, and PUBLISH only briefly if the node has no subscriber to its channel.
    for (line, limit) in [("PUBLISH x m", 100), ("SUBSCRIBE c", 650), ("SUBSCRIBE c", 100)] {
      let begin = cluster.now
      #expect(cluster.connect(to: leader).call(line) != nil && cluster.now - begin < limit)
    }
    #expect(cluster.wait(atMost: 1_500) { counts(4, at: leader) })
    cluster.isolate([])
    #expect(cluster.wait(atMost: 3_000) { counts(5, at: leader) && counts(5, at: lost) })
    cluster.crash([lost], isSilent: true)
    cluster.start([lost])
    #expect(cluster.wait(atMost: 5_000) { counts(4, at: leader) && counts(4, at: lost) })
    #expect(cluster.call("PUBLISH", "c", "m", at: lost) == .integer(4))
  }

  @Test("get their replies in order, and a pipeline waits only once")
  func pipeline() {
    cluster.link([2], [0, 1], roundTrip: 80)
    let (client, begin) = (cluster.connect(to: 2), cluster.now)
    let first = client.call((1...20).map { "SUBSCRIBE \($0)" }.joined(separator: "\r\n"), "RESET")
    let wanted = (1...20).map { Reply.array([.bulk("subscribe"), .bulk("\($0)"), .integer(Int64($0))]) }
    #expect([first] + (2...20).map { _ in client.call() } == wanted)
    #expect(client.call() == .status("RESET") && cluster.now - begin < 200)
    #expect(client.call("SUBSCRIBE 1", "QUIT") == wanted[0] && client.call() == .ok)
  }
}
