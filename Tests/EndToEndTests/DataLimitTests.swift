import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("The data limit")
  struct DataLimitTests {
    private static let limit = 2 << 20

    private func dataBytes(of node: NodeProcess) throws -> Int? {
      try? node.ask(Request.status, patience: 5).fields["data_bytes"] as? Int
    }

    /// Waits until all nodes hold the same data, and returns its size.
    private func commonBytes(_ cluster: ClusterOfProcesses) throws -> Int {
      try eventually("all nodes hold the same") {
        let sizes = try cluster.nodes.map(dataBytes)
        return sizes.allSatisfy { $0 == sizes[0] } ? sizes[0] : nil
      }
    }

    @Test(
      "applies to all nodes and both protocols; deletions free space; a restarted node counts the same size",
      .tags(.heavy),
      arguments: StoreChoice.allCases)
    func fullCluster(store: StoreChoice) async throws {
      try await withCluster(
        of: 3, ["--data-bytes-max", "\(Self.limit)"], store: store
      ) { cluster in
        let value = String(repeating: "v", count: 30_000)
        let clients = try cluster.nodes.map { try RedisSocket(to: $0.port.number) }
        var count = 0
        var refused: Set<Int> = []
        // A lagging node accepts a few more writes before it rejects them as well.
        while refused.count < 3, count < 200 {
          let answer = try clients[count % 3].ask("SET", "k\(count)", value)
          if answer.hasPrefix("-OOM command not allowed when used memory > 'maxmemory'.") {
            refused.insert(count % 3)
          } else {
            #expect(answer == "+OK\r\n")
          }
          count += 1
        }
        #expect(refused.count == 3)
        let full = try commonBytes(cluster)
        #expect(full > Self.limit && full < Self.limit + 200_000)

        for (number, node) in cluster.nodes.enumerated() {
          let refusal = try node.ask(Request.put("new", "1")).refusal
          #expect(refusal?.code == "data_full")
          #expect(refusal?.isNotExecuted == true)
          #expect(try node.ask(Request.get("k0")).isSuccess)
          #expect(try clients[number].ask("STRLEN", "k0") == ":30000\r\n")
          let facts = try clients[number].ask("INFO", "memory")
          #expect(facts.contains("maxmemory:\(Self.limit)\r\n") && facts.contains("used_memory:\(full)\r\n"))
        }

        let victim = try #require(cluster.others(than: try cluster.awaitLeader().node).first)
        try victim.end(by: SIGKILL)
        try victim.startAgain()
        try victim.awaitLeader()
        #expect(try commonBytes(cluster) == full)

        let deleting = try RedisSocket(to: victim.port.number)
        // A restarted memory node joins as a new member, and accepts requests once it has caught up.
        try eventually("the node takes requests") { try deleting.ask("DEL", "k0") == ":1\r\n" }
        for number in 1..<10 { #expect(try deleting.ask("DEL", "k\(number)") == ":1\r\n") }
        #expect(try commonBytes(cluster) < Self.limit)
        for (number, node) in cluster.nodes.enumerated() {
          #expect(try node.insist(on: Request.put("again\(number)", "1")).isSuccess)
        }
        #expect(try deleting.ask("FLUSHALL") == "+OK\r\n")
        #expect(try commonBytes(cluster) < 1_000)
      }
    }
  }
}
