import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Backups while nodes crash", .tags(.heavy), .enabled(if: ObjectStore.python != nil))
  struct BackupCrashTests {
    private static let keys = (0..<40).map { "key-\($0)" }

    private static func value(of key: String) -> String {
      "\"\(key)-\(String(repeating: "0123456789abcdef", count: 62_500))\""
    }

    /// Waits for an upload request for a part that belongs to none of `others`. Returns the name of its
    /// upload.
    private func awaitPart(_ number: Int, of store: ObjectStore, besides others: [String] = []) throws
      -> String
    {
      try eventually("part \(number) of another upload arrives", within: 120) {
        store.requests.compactMap { line in
          guard line.contains("partNumber=\(number)&") else { return nil }
          return line.firstMatch(of: /uploadId=([^& ]+)/).map { String($0.output.1) }
        }.first { !others.contains($0) }
      }
    }

    @Test("the node running the backup is killed, then the leader: one complete object remains")
    func deaths() async throws {
      let store = try ObjectStore(
        .moto,
        faults: [
          "cut:partNumber=1&", "503:partNumber=2&", "error:POST", "lose:partNumber=3&", "slow:partNumber",
        ])
      try await withCluster(of: 5, environment: store.environment) { cluster in
        for key in Self.keys { try cluster.nodes[0].insist(on: Request.put(key, Self.value(of: key))) }
        let leader = try cluster.awaitLeader().node
        #expect(
          try operate(["backup", "schedule", "s3://default", "--ip", leader.address]).end == .exited(0))

        let first = try awaitPart(1, of: store)
        let address = try eventually("it is known who works") { try BackupFacts(of: leader).runner }
        #expect(address != leader.address)
        let runner = try #require(cluster.nodes.first { $0.address == address })
        try runner.end(by: SIGKILL)

        // Another node starts over, and continues while the next leader is elected.
        _ = try awaitPart(1, of: store, besides: [first])
        let next = try cluster.awaitLeader(among: cluster.living).node
        try next.end(by: SIGKILL)
        try cluster.awaitLeader(among: cluster.living)
        let node = try #require(cluster.living.first)
        let name = try eventually("the backup is complete", within: 120) {
          try BackupFacts(of: node).lastName
        }

        let facts = try BackupFacts(of: node)
        let backups = try store.objects().filter { !$0.key.hasSuffix(".log") }
        #expect(backups == [name: facts.last?["bytes"] as? Int ?? 0])
        #expect(facts.failures == 0, "\(facts.failure ?? "")")
        let values = try BackupTests.restore("s3://default", keys: Self.keys, environment: store.environment)
        for (key, value) in zip(Self.keys, values) { #expect(value == Self.value(of: key), "\(key) differs") }
      }
    }
  }
}
