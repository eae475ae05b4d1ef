import RaftCore
import RaftReplica
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplicaSupport

@Suite("Replicas with a program's own transport", .realTime, .timeLimit(.minutes(1)))
struct OwnTransportTests {
  private let network = MemoryNetwork()
  private let board = Switchboard()

  private func start(
    at address: String, peers: [String] = [], store: ReplicaStore = .memory(), name: String? = nil,
    hasStreams: Bool = true
  ) async throws -> CodableReplica<Ledger> {
    var options = ReplicaOptions.steady
    options.clusterName = name
    options.retainedEntries = 0
    options.settleMilliseconds = 0
    let transport: any ReplicaTransport =
      hasStreams ? StreamTransport(network) : Switchboard.Line(board, at: address)
    return try await Replica.start(
      Ledger(), at: address, peers: peers, store: store, options: options, transport: transport)
  }

  @Test(
    "bootstrap a cluster, admit a further one, and outlive their leader", .tags(.slow),
    arguments: [true, false])
  func cluster(hasStreams: Bool) async throws {
    var replicas = try await startCluster(of: 3) {
      try await start(at: $0, peers: $1, hasStreams: hasStreams)
    }
    let long = String(repeating: "x", count: 300_000)
    for replica in replicas { try await replica.propose(.add(long)) }
    let leader = try #require(replicas.first { $0.isLeader })
    let late = try await start(at: reservedAddress(), peers: [replicas[0].address], hasStreams: hasStreams)
    try await late.ready()
    #expect(try await late.read { $0.words } == [long, long, long])
    await leader.stop()
    replicas = replicas.filter { $0 !== leader } + [late]
    #expect(try await replicas[0].openSession().propose(.add("last")) == 4)
    for replica in replicas { #expect(try await replica.read { $0.words.last } == "last") }
    for replica in replicas { await replica.stop(timeout: .milliseconds(100)) }
    #expect(network.listenerCount == 0)
  }

  @Test("connect again after their streams have broken")
  func reconnecting() async throws {
    let replicas = try await startCluster(of: 3) { try await start(at: $0, peers: $1) }
    for (number, replica) in replicas.enumerated() {
      let session = try await replica.openSession()
      network.cut()
      #expect(try await session.propose(.add("a")) == number + 1)
    }
    for replica in replicas { await replica.stop(timeout: .milliseconds(100)) }
  }

  @Test("throw the transport's error at the start, and release the transport at the stop")
  func lifetime() async throws {
    let address = try reservedAddress()
    weak var released: StreamTransport?
    let first: CodableReplica<Ledger>
    do {
      let transport = StreamTransport(network)
      released = transport
      first = try await Replica.start(Ledger(), at: address, store: .memory(), transport: transport)
    }
    await #expect(throws: TransportError.addressInUse(address)) { try await start(at: address) }
    await first.stop()
    try eventually("the transport is released") { released == nil }
    try await start(at: address).stop()
  }

  @Test("reject a new replica with another cluster name")
  func names() async throws {
    let member = try await start(at: reservedAddress(), name: "a")
    try await member.ready()
    let stranger = try await start(at: reservedAddress(), peers: [member.address], name: "b")
    let refusal = await stranger.events.first { if case .refused = $0 { true } else { false } }
    #expect(refusal?.description.contains("the cluster name 'a'") == true)
    #expect(await member.status().members.count == 1)
    for replica in [stranger, member] { await replica.stop() }
  }
}
