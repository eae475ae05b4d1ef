import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  /// `make soak-cluster` runs it for half an hour.
  @Suite("A cluster whose nodes constantly join, leave and restart", .tags(.heavy))
  struct SoakTests {
    private static let environment = ProcessInfo.processInfo.environment
    private static let seconds = Double(environment["SOAK_SECONDS"] ?? "") ?? 180
    private static let seed = UInt64(environment["SOAK_SEED"] ?? "") ?? UInt64.random(in: 0...999_999)
    private static let clientCount = 8
    /// The longest time for which an operation may keep failing, in nanoseconds.
    private static let longestMax: UInt64 = 2_000_000_000

    @Test("keeps every acknowledged write, serves no stale read, and keeps no client waiting")
    func soak() async throws {
      let store = StoreChoice.ofThisRun
      print("soak of \(Int(Self.seconds)) seconds, store \(store), SOAK_SEED=\(Self.seed)")
      let cluster = try SoakCluster(store, sizes: store == .memory ? 3...7 : 1...7)
      defer { cluster.kill() }
      var changes = SoakChanges(of: cluster, seed: Self.seed)
      try changes.begin()
      let record = SoakRecord()
      let pauses = MachinePauses()
      let clients = SoakClients(of: cluster, record, pauses, seed: Self.seed)
      let check = SoakCheck(clients, record, seed: Self.seed)
      async let load: Void = clients.run(count: Self.clientCount)
      async let checking: Void = check.run()
      async let watching: Void = pauses.watch(cluster.folder.path)
      let start = monotonicNanoseconds()
      var minutes: UInt64 = 5
      let outcome = Result {
        try changes.run(for: Self.seconds) {
          if monotonicNanoseconds() - start >= minutes * 60_000_000_000 {
            print("after \(minutes) minutes: \(record.count)")
            minutes += 5
          }
          return check.findings.isEmpty
        }
      }
      record.stop()
      await load
      await checking
      pauses.stop()
      try await watching
      let count = record.count
      print(
        "soak of \(Int(Self.seconds)) seconds, store \(store), SOAK_SEED=\(Self.seed): \(count); \(changes.count); "
          + "\(check.keyCount) keys; \(pauses.description)")
      for story in count.stories { print(story) }
      try outcome.get()
      try cluster.awaitVoters()
      try check.lookAtEverything(through: cluster.serving)
      #expect(check.findings.isEmpty)
      #expect(count.longest <= Self.longestMax, "\(count.stories.joined(separator: "\n"))")
      if FailureNote.isFailed { print(cluster.logs) }
    }
  }
}
