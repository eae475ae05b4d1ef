import Foundation
import RaftServer
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Node upgrades")
  struct UpgradeTests {
    private static let level = Int(FeatureLevel.highest)
    /// The environment for a version that reads one level more.
    private static let next = ["RAFTNODE_FEATURE_LEVEL": "\(level + 1)"]

    @Test(
      "lose nothing, one by one under load; after a downgrade, a node stops and names the level it needs"
    )
    func oneByOne() async throws {
      try await withCluster(of: 3, store: .database) { cluster in
        let workload = Workload(on: cluster, keys: (0..<16).map { "key-\($0)" })
        async let history = workload.run(clients: 4)
        let upgraded = Result {
          for node in cluster.nodes {
            try workload.awaitWrites(50)
            // A read waits until this node has caught up.
            try node.insist(on: Request.get("key-0"))
            #expect(try level(of: node) == Self.level)
            try node.end(by: SIGTERM)
            try node.startAgain(with: Self.next)
            try cluster.awaitLeader()
          }
          try eventually("the cluster is at the next level") {
            try cluster.nodes.allSatisfy { try level(of: $0) == Self.level + 1 } ? () : nil
          }
          try workload.awaitWrites(50)
          try checkDowngrade(of: cluster.nodes[0])
          try cluster.awaitLeader()
        }
        workload.stop()
        var operations = await history
        try upgraded.get()
        for node in cluster.nodes { operations += try workload.readAll(through: node) }
        #expect(operations.contradictions == [])
      }
    }

    private func level(of node: NodeProcess) throws -> Int? {
      try node.ask(Request.status).fields["level"] as? Int
    }

    private func checkDowngrade(of node: NodeProcess) throws {
      try node.end(by: SIGTERM)
      try node.startAgain()
      #expect(try node.process.awaitEnd() == .exited(76))
      #expect(
        node.log.contains(
          "the cluster is at feature level \(Self.level + 1), and this version reads level \(Self.level)"),
        "\(node.log)")
      try node.startAgain(with: Self.next)
    }
  }

  @Suite("Nodes without syncing")
  struct UnsyncedTests {
    @Test("catch up after their machine has crashed, and report it")
    func powerFailure() async throws {
      try await withCluster(of: 3, ["--no-sync"], store: .database) { cluster in
        let leader = try cluster.awaitLeader().node
        let node = cluster.others(than: leader)[0]
        try leader.insist(on: Request.put("a", "1"))
        try node.insist(on: Request.get("a"))
        try node.end(by: SIGKILL)
        let mark = try #require(node.volume) + "/UNSYNCED"
        #expect(try String(contentsOfFile: mark, encoding: .utf8).isEmpty == false)
        // Simulates a reboot of the machine.
        try Data("another".utf8).write(to: URL(fileURLWithPath: mark))
        try node.startAgain()
        try node.awaitLog("acknowledged entries after it may be lost")
        try node.awaitLog("has recovered the log entries that it may have lost")
        try node.end(by: SIGTERM)
        #expect(!FileManager.default.fileExists(atPath: mark))
      }
    }
  }
}
