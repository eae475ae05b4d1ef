import RaftKVMachine
import RaftNodeSimulation
import Testing

@Suite("The figures of INFO")
struct InfoFigureTests {
  private let cluster = SimulatedCluster(hosts: 1)

  init() throws { try #require(cluster.wait(atMost: 10_000) { cluster.isWhole }) }

  /// Returns the whole number after a text, or -1.
  private func figure(after start: String) -> Int {
    guard case .bulk(let bytes) = cluster.call("INFO", at: 0) else { return -1 }
    let rest = String(decoding: bytes, as: UTF8.self).split(separator: start).dropFirst().first
    return rest.flatMap { Int($0.prefix(while: \.isNumber)) } ?? -1
  }

  @Test("the average lifetime falls in quiet times, and covers more keys than one step reads")
  func lifetimes() {
    cluster.call("SET", "k", "v", "EX", "100", at: 0)
    cluster.pass(3_000)
    #expect((96_500...97_100).contains(figure(after: "avg_ttl=")))
    let script = "for i = 1, 2500 do redis.call('set', i, 1, 'EX', i <= 2000 and 100 or 5100) end"
    cluster.call("EVAL", script, "0", at: 0)
    #expect(cluster.wait(atMost: 500) { (1_098_000...1_100_000).contains(figure(after: "avg_ttl=")) })
  }

  @Test("the peak outlasts the data, and clients are counted")
  func counts() {
    cluster.call("SET", "k", String(repeating: "x", count: 20_480), at: 0)
    cluster.call("DEL", "k", at: 0)
    #expect(figure(after: "used_memory_peak:") > 20_480 && figure(after: "used_memory:") < 1_000)
    #expect(cluster.wait(atMost: 1_200) { (19...21).contains(figure(after: "instantaneous_input_kbps:")) })
    let client = cluster.connect(to: 0)
    client.call("SUBSCRIBE a b")
    #expect(figure(after: "pubsub_clients:") == 1)
    client.close()
    #expect(cluster.wait(atMost: 100) { figure(after: "pubsub_clients:") == 0 })
  }
}
