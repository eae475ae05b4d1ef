import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Memory clusters that stopped as a whole, or during bootstrap")
  struct RepeatedBootstrapTests {
    /// Runs `body` with memory nodes that were started to bootstrap a cluster. Each remembers it in its own
    /// directory.
    private func withInitialMembers(
      _ count: Int, _ options: [String] = [], _ body: ([NodeProcess]) throws -> Void
    )
      throws
    {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let ports = try (0..<count).map { _ in try Port() }.sorted { $0.address < $1.address }
      let nodes = try ports.map { port in
        try NodeProcess(
          at: port, peers: ports.map(\.address),
          options: ["--volume", "\(folder.path)/\(port.number)"] + options)
      }
      defer { nodes.kill() }
      do {
        try body(nodes)
      } catch {
        for node in nodes { print("--- \(node.address) logged:\n\(node.log.suffix(4_000))---") }
        throw error
      }
    }

    @Test(
      "form again with the same commands once all nodes are back, and name the missing ones",
      arguments: [SIGKILL, SIGTERM])
    func allStopped(signal: Int32) async throws {
      try withInitialMembers(3) { nodes in
        for round in 0..<2 {
          for node in nodes { try node.awaitLeader() }
          #expect(try nodes[0].insist(on: Request.get("k")).value == "null", "what memory held is gone")
          try nodes[0].insist(on: Request.put("k", "\(round)"))
          #expect(try nodes[2].insist(on: Request.get("k")).value == "\(round)")
          // If they were killed earlier, they would assume that the cluster was never bootstrapped.
          try eventually("all know that the cluster lives") { nodes.allSatisfy(hasNoted) }
          for node in nodes { node.send(signal) }
          for node in nodes { _ = try node.process.awaitEnd() }
          for node in nodes[..<2] { try node.startAgain() }
          try nodes[0].awaitLog("once \(nodes[2].address) is running")
          let report = try EndedCommand(["status", "--ip", nodes[0].address])
          #expect(report.output.contains("waits for \(nodes[2].address)"), "\(report.output)")
          #expect(report.output.contains("If a member is gone for good"), "\(report.output)")
          try nodes[2].startAgain()
        }
        for node in nodes { try node.awaitLeader() }
      }
    }

    /// Whether a node has recorded that its cluster came to life.
    private func hasNoted(_ node: NodeProcess) -> Bool {
      let path = "\(node.volume ?? "")/members-of-\(node.address.replacing(":", with: "_"))"
      guard let text = try? String(contentsOfFile: path, encoding: .utf8) else { return false }
      return !text.contains(" none")
    }

    @Test("bootstrap no second cluster while one of their nodes still has the data")
    func survivor() async throws {
      try withInitialMembers(3) { nodes in
        for node in nodes { try node.awaitLeader() }
        try nodes[0].insist(on: Request.put("k", "1"))
        try eventually("all know that the cluster lives") { nodes.allSatisfy(hasNoted) }
        for node in nodes[..<2] { node.send(SIGKILL) }
        for node in nodes[..<2] {
          _ = try node.process.awaitEnd()
          try node.startAgain()
        }
        for node in nodes[..<2] {
          try node.awaitLog("not in the cluster yet: no leader is known")
          #expect(!node.log.contains("bootstrapped cluster"))
          #expect(try node.ask(Request.get("k")).refusal != nil)
        }
      }
    }

    @Test(
      "come to life even if the node that bootstraps them is killed right after", .tags(.heavy),
      arguments: [2, 3])
    func initialMemberKilled(count: Int) async throws {
      for _ in 0..<4 {
        // Two nodes survive the kill only if it comes before their first election.
        try withInitialMembers(count) { nodes in
          try nodes[0].awaitLog("bootstrapped cluster")
          try nodes[0].end(by: SIGKILL)
          try nodes[0].startAgain()
          for node in nodes { try node.awaitLeader() }
          try nodes[0].insist(on: Request.put("k", "1"))
          #expect(try nodes[count - 1].insist(on: Request.get("k")).value == "1")
        }
      }
    }
  }
}
