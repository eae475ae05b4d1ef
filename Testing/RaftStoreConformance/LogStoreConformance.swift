import RaftCore
import RaftStore

/// Checks that a custom store satisfies the requirements of `LogStore` and `SnapshotStore`. A replica
/// performs random operations on it: it writes, votes, truncates and compacts its log, saves and receives
/// snapshots, and restarts. After each restart, the recovered data must match that of an in-memory store that
/// performed the same operations.
///
///     let faults = LogStoreConformance(seed: 1).faults { try MyStore(at: path) }
///     #expect(faults == [])
public struct LogStoreConformance: Sendable {
  private let seed: UInt64
  private let steps: Int

  /// Creates a test of `steps` random steps.
  public init(seed: UInt64 = 1, steps: Int = 120) {
    self.seed = seed
    self.steps = steps
  }

  /// Runs the test and returns descriptions of all differences found.
  ///
  /// - Parameter open: Opens the store. It must be empty the first time, and keep its contents afterwards.
  ///   The previously opened store is no longer in use when this is called.
  public func faults(opening open: () throws -> any LogStore & SnapshotStore) -> [String] {
    var random = RandomSource(seed: seed)
    do {
      var tested = try StoreConformanceDriver(try open())
      var model = try StoreConformanceDriver(MemoryLogStore())
      guard tested.isEmpty else { return ["an empty store says that it holds something"] }
      try tested.found()
      try model.found()
      for number in 1...steps {
        let step = model.drawStep(&random)
        try model.perform(step)
        do {
          try tested.perform(step)
        } catch {
          return ["step \(number), \(step): \(error)"]
        }
        guard number % 10 == 0 else { continue }
        let wanted = try model.contents()
        tested.close()
        tested = try StoreConformanceDriver(try open())
        // Both continue from their stored state, and forget any progress that wasn't stored.
        model = try model.restarted()
        let found = try tested.contents()
        if found != wanted {
          return ["after step \(number), \(step), it holds \(found), and should hold \(wanted)"]
        }
      }
    } catch {
      return ["\(error)"]
    }
    return []
  }
}
