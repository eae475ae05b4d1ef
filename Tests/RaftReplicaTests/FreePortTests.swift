import RaftReplica
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplicaSupport

@Suite("Real replicas in tests", .realTime, .timeLimit(.minutes(1)))
struct FreePortTests {
  @Test("replicas with port 0 and one seed get their own ports and IDs, and form a cluster")
  func cluster() async throws {
    var options = ReplicaOptions.steady
    options.seed = 1
    var replicas: [CodableReplica<Ledger>] = []
    for count in 1...3 {
      let replica = try await Replica.start(
        Ledger(), at: "127.0.0.1:0", peers: replicas.map(\.address), store: .memory(), options: options)
      replicas.append(replica)
      try await replica.ready()
      #expect(try await replica.propose(.add("a")) == count)
    }
    #expect(Set(replicas.map(\.address)).count == 3 && Set(replicas.map(\.currentStatus.id)).count == 3)
    for replica in replicas { await replica.stop(timeout: .zero) }
  }

  @Test("a replica that has lost its data has a new ID, even with the same seed and address")
  func secondLife() async throws {
    var options = ReplicaOptions.steady
    options.seed = 1
    let address = try reservedAddress()
    let first = try await Replica.start(Ledger(), at: address, store: .memory(), options: options)
    await first.stop()
    let second = try await Replica.start(Ledger(), at: address, store: .memory(), options: options)
    #expect(first.currentStatus.id != second.currentStatus.id)
    await second.stop()
  }

  @Test("port 0 is refused where nobody could learn the chosen one")
  func refusals() async {
    await #expect(throws: EndpointError.badPort("0")) {
      try await Replica.start(Ledger(), at: reservedAddress(), listeningAt: "127.0.0.1:0", store: .memory())
    }
    await #expect(throws: EndpointError.badPort("0")) {
      try await Replica.start(Ledger(), at: "127.0.0.1:0", peers: ["127.0.0.1:0"], store: .memory())
    }
  }
}
