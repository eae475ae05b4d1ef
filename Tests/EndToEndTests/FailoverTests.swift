import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Clients during leader crashes", .tags(.heavy))
  struct FailoverTests {
    private struct Report: Decodable {
      let answered: Int
      let lost: Int
      let errors: [String]
      let wrong: [String]
      let longest: Double
    }

    private static let killCount = 20

    @Test("clients of other nodes see a pause at most, and every increment counts exactly once")
    func nobodyNotices() async throws {
      try await withCluster(of: 3, quickElections) { cluster in
        let folder = URL(filePath: #filePath).deletingLastPathComponent()
        let program = folder.appending(path: "Programs/failover.py").path
        let clients = try ChildProcess("python3", [program, "64"] + cluster.nodes.map(\.address))
        var term = try cluster.awaitLeader().term
        for _ in 0..<Self.killCount {
          let leader = try cluster.awaitLeader(after: term - 1)
          term = leader.term + 1
          try leader.node.end(by: SIGKILL)
          try cluster.awaitLeader(among: cluster.others(than: leader.node), after: leader.term)
          try leader.node.startAgain()
          try leader.node.awaitLog(
            StoreChoice.ofThisRun == .memory ? "joined cluster" : "restarted as a member of cluster")
          try Self.awaitVote(of: leader.node, in: cluster)
        }
        // The clients end with a request, which a node refuses while it joins.
        for node in cluster.nodes { try node.insist(on: Request.get("k")) }
        clients.send(SIGTERM)
        #expect(try clients.awaitEnd(within: 60) == .exited(0), "\(clients.errors)")
        let report = try JSONDecoder().decode(Report.self, from: Data(clients.output.utf8))
        print(
          "\(Self.killCount) leaders killed: \(report.answered) increments, \(report.lost) lost with their node, the longest "
            + "took \(Int(report.longest * 1_000)) ms")
        #expect(report.wrong == [])
        #expect(report.errors.filter { !$0.contains("not ready") && !$0.contains("in no cluster") } == [])
        #expect(report.answered > 1_000)
      }
    }

    /// Waits until the restarted node votes. Only then can the cluster lose its next leader.
    private static func awaitVote(of node: NodeProcess, in cluster: ClusterOfProcesses) throws {
      try eventually("\(node.address) votes again", within: 60) { () -> Void? in
        guard let id = try node.status()?.id else { return nil }
        let isVoter = try cluster.nodes.allSatisfy { other in
          let members = try other.status()?.members ?? []
          return members.count == 3 && members.contains { $0.id == id && $0.role != "learner" }
        }
        return isVoter ? () : nil
      }
    }
  }
}
