import RaftKV
import RaftTesting

/// A living registration never expires, and a withdrawn one is gone.
struct RegistrationWorkload {
  let cluster: TestCluster<KeyValueStore>

  func run() async throws {
    let store = try await cluster.connectWithRetries()
    var registration = ServiceRegistration("service", json: [0x31], lifetime: .seconds(10), in: store)
    try await registration.set()
    var absences = 0
    await registration.keep {
      for _ in 0..<10 {
        try? await cluster.advance(by: .seconds(1))
        if case .success(nil) = await Result(awaiting: { try await store.get("service", as: Int.self) }) {
          absences += 1
        }
      }
      try? await cluster.settle()
    } report: { _ in
    }
    try CoordinationViolation.unless(absences == 0, "\(absences) of 10 reads missed a living service")
    let value = try await store.get("service", as: Int.self)
    try CoordinationViolation.unless(value == nil, "the key outlives its service")
  }
}
