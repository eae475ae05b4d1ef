import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Second histories, and data without a majority")
  struct TwoHistoriesTests {
    private func run(_ arguments: String...) throws -> VolumeCommandTests.Ended {
      try VolumeCommandTests.run(arguments)
    }

    /// Saves a node's data without a majority, and returns the value of `k` in a cluster that is restored from it.
    private func rescue(_ node: NodeProcess) throws -> String? {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let (file, volume, port) = ("\(folder.path)/saved", "\(folder.path)/restored", try Port())
      let refused = try run("snapshot", "save", file, "--ip", node.address)
      #expect(refused.end != .exited(0) && refused.errors.contains("--stale"), "\(refused.errors)")
      let saved = try run("snapshot", "save", file, "--stale", "--ip", node.address)
      #expect(saved.end == .exited(0) && saved.errors.contains("writes may be missing"), "\(saved.errors)")
      #expect(
        try run("snapshot", "restore", file, "--volume", volume, "--ip", port.address).end == .exited(0))
      let restored = try NodeProcess(at: port, options: StoreChoice.database.options(volume: volume))
      defer { [restored].kill() }
      try restored.awaitLeader()
      return try restored.insist(on: Request.get("k")).value
    }

    @Test("the survivor of two memory nodes saves its data on request")
    func withoutMajority() async throws {
      try await withCluster(of: 2, ["--request-timeout", "1s"], store: .memory) { cluster in
        try cluster.nodes[0].insist(on: Request.put("k", "7"))
        try cluster.nodes[1].end(by: SIGKILL)
        try cluster.nodes[1].startAgain()
        #expect(try rescue(cluster.nodes[0]) == "7")
      }
    }

    @Test(
      "the only intact node stays stopped through a restart, and its history can be kept; two recoveries are reported"
    )
    func rolledBack() async throws {
      try await withCluster(of: 3, store: .database) { cluster in
        let (intact, rolled, lagging) = (cluster.nodes[0], cluster.nodes[1], cluster.nodes[2])
        let (files, volumes) = (FileManager.default, cluster.nodes.compactMap(\.volume))
        try intact.insist(on: Request.put("k", "1"))
        cluster.nodes.kill()
        try files.copyItem(atPath: volumes[1], toPath: volumes[1] + "-old")
        for node in [intact, rolled] { try node.startAgain() }
        try intact.awaitLeader()
        for number in 41...50 { try intact.insist(on: Request.put("k", "\(number)")) }
        for node in [intact, rolled] { try node.end(by: SIGTERM) }
        try files.removeItem(atPath: volumes[1])
        try files.moveItem(atPath: volumes[1] + "-old", toPath: volumes[1])
        for node in [rolled, lagging] { try node.startAgain() }
        try rolled.awaitLeader()
        #expect(try rolled.insist(on: Request.get("k")).value == "1")

        try intact.startAgain()
        try intact.awaitLog("has stopped serving")
        let status = try run("status", "--ip", rolled.address)
        #expect(status.end == .exited(1) && status.output.contains("\(intact.address) has stopped serving"))
        #expect(try run("status", "--can-stop", intact.address, "--ip", rolled.address).end == .exited(1))
        let repair = try intact.ask(
          #"{"type":"repair","addr":"\#(intact.address)","from":"\#(rolled.address)"}"#)
        #expect("\(repair)".contains("different histories"))
        try eventually("the stop is stored") { files.fileExists(atPath: volumes[0] + "/HISTORY") }
        cluster.nodes.kill()
        try intact.startAgain()
        try intact.awaitLog("has stopped serving")
        #expect(try rescue(intact) == "50")

        try intact.end(by: SIGKILL)
        for volume in volumes[...1] {
          #expect(try run("recover", "--force-new-cluster", "--volume", volume, "--yes").end == .exited(0))
        }
        // As `recover` advises, they start without peers.
        let recovered = try [0, 1].map {
          try NodeProcess(
            at: cluster.nodes[$0].port, options: StoreChoice.database.options(volume: volumes[$0]))
        }
        defer { recovered.kill() }
        for node in recovered {
          try node.awaitLog("nodes of different clusters don't connect")
          #expect(try run("status", "--json", "--ip", node.address).output.contains("second_cluster"))
        }
        try recovered[1].end(by: SIGKILL)
        try files.removeItem(atPath: volumes[1])
        try rolled.startAgain()
        try rolled.awaitLeader()
        #expect(try rolled.insist(on: Request.get("k")).value == "50")
        #expect(!(try run("status", "--json", "--ip", rolled.address).output.contains("second_cluster")))
      }
    }
  }
}
