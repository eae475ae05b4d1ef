import Foundation
import RaftTesting
import Testing

@Suite("A durable machine in a test cluster")
struct DurableClusterTests {
  @Test(
    "it keeps each write and idempotency key through crashes and a snapshot, and leaves no file",
    arguments: 1...2 as ClosedRange<UInt64>)
  func crashes(seed: UInt64) async throws {
    let folder = FileManager.default.temporaryDirectory.appending(path: "cluster-\(UUID())").path
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    var options = ReplicaOptions()
    (options.retainedEntries, options.logEntriesMax, options.snapshotEntries) = (0, 20, 20)
    let machine = DurableMachine { try FileCounter(in: $0) }
    try await TestCluster.run(machine, in: folder, seed: seed, options: options) { cluster in
      cluster.crash(2)
      for number in 0..<100 {
        _ = try await cluster[0].propose(1, idempotencyKey: number % 2 == 0 ? "\(number)" : nil)
      }
      for index in cluster.indices { try await cluster.restart(index) }
      let events = cluster[2].events()
      for index in cluster.indices {
        try await cluster[index].ready()
        #expect(try await cluster[index].propose(1, idempotencyKey: "\(48 * index)") == 48 * index + 1)
        #expect(try await cluster[index].read(()) == 100)
      }
      await cluster[2].stop()
      #expect(await events.contains { if case .snapshotInstalled = $0 { true } else { false } })
    }
    #expect(try FileManager.default.contentsOfDirectory(atPath: folder) == [])
    await #expect(throws: TestClusterError.self) { try await TestCluster.run(machine) { _ in } }
  }
}
