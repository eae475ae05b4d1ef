import RaftKV
import RaftTesting

/// A workload for the clients behind `raftnode lock`, `watch` and `register`, on a simulated cluster with random faults.
package enum CoordinationSearch: String, CaseIterable, Sendable {
  case locks, watches, registrations

  /// - Throws: `TestClusterError` with the broken rule and the faults.
  package func run(seed: UInt64) async throws {
    // The workloads check that holders never overlap, which no lease can promise for a suspended client.
    let faults = TestFaults.all.subtracting(.pauses)
    try await TestCluster<KeyValueStore>.search(seeds: seed...seed, faults: faults, timeLimit: .seconds(900))
    { cluster in
      switch self {
      case .locks: try await LockWorkload(on: cluster).run()
      case .watches: try await WatchWorkload(on: cluster).run()
      case .registrations: try await RegistrationWorkload(cluster: cluster).run()
      }
    }
  }
}

/// A broken promise of a lock, a watch or a registration.
struct CoordinationViolation: Error, CustomStringConvertible {
  let description: String

  static func unless(_ isKept: Bool, _ description: @autoclosure () -> String) throws {
    if !isKept { throw Self(description: description()) }
  }
}

extension TestCluster where Node == KeyValueStore {
  /// Returns a client that learns the members, and outlasts the faults of a search.
  func connectWithRetries() async throws -> KeyValueStore {
    var options = KeyValueStore.Options()
    options.learnsMembers = true
    options.timeout = .seconds(120)
    return try await connect(options: options)
  }
}
