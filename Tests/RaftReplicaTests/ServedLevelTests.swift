import Foundation
import RaftCore
import RaftStore
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("The raise of an old cluster to the lowest served level")
struct ServedLevelTests {
  /// Returns three members of an old cluster, of which the last is lost.
  private func survivors(at level: UInt8) throws -> DriverNetwork {
    var options = ReplicaOptions()
    options.checks = StateCheckOptions()
    var network = try DriverNetwork(3, options: options, level: level)
    for position in 0..<2 {
      for link in TrafficClass.allCases { network.drivers[position].linkDown(NodeID(3), link) }
    }
    return network
  }

  @Test(
    "needs only a majority, precedes every write, and goes no higher", arguments: [1, 5, 10, 11] as [UInt8])
  func majority(level: UInt8) throws {
    var network = try survivors(at: level)
    let tickets = (0..<2).map { network.add(1, at: $0) }
    try network.run(ticks: 400) { $0 != 2 && $1 != 2 }
    #expect(Set((0..<2).map { network.ending(tickets[$0], at: $0) }) == ["1", "2"])
    #expect((0..<2).map { network.drivers[$0].status.level } == [12, 12])
    var current = level
    let entries = try #require(network.stores[0].recover()).entries
    for entry in entries {
      if case .configuration(let configuration) = entry.content { current = configuration.level }
      if case .payload = entry.content, !entry.mayAskForCheck { #expect(current == 12) }
    }
  }

  @Test("waits while an old member is connected, and so do all requests")
  func oldMember() throws {
    var network = try survivors(at: 8)
    for position in 0..<2 { network.drivers[position].linkUp(NodeID(3), .consensus, reading: 8) }
    let leader = try network.elect(among: [0, 1])
    let write = network.add(1, at: leader)
    let deadline = Deadline(ticks: Ticks(network.now + 1_000))
    let reads = [true, false].map {
      network.drivers[leader].core.submitRead(deadline: deadline, isLinearizable: $0)
    }
    try network.run(ticks: 100) { $0 != 2 && $1 != 2 }
    #expect(network.drivers[leader].status.level == 8 && network.ending(write, at: leader) == nil)
    #expect(network.drivers[leader].takeReadActions() == [])
    network.drivers[leader].linkDown(NodeID(3), .consensus)
    try network.run(ticks: 20) { $0 != 2 && $1 != 2 }
    #expect(network.ending(write, at: leader) == "1")
    let actions = network.drivers[leader].takeReadActions()
    #expect(reads.allSatisfy { actions.contains(.answer($0)) })
  }

  @Test("can't be prevented by an option", arguments: [0, 11] as [UInt8])
  func hold(level: UInt8) {
    var options = ReplicaOptions()
    options.heldLevel = level
    let error = #expect(throws: ReplicaOptionsError.self) { try options.validated() }
    #expect(error?.faults.first?.hasPrefix("heldLevel is \(level), but") == true)
    #expect(error?.description.contains("finalize the upgrade on version 0.10") == true)
  }
}

@Suite("Replicas beside a running peer of an old version", .realTime, .timeLimit(.minutes(1)))
struct OutdatedPeerTests {
  private let folder: TemporaryDirectory
  private let addresses: [String]

  init() throws { (folder, addresses) = (try TemporaryDirectory(), try reservedAddresses(3)) }

  private func path(_ position: Int) -> String { "\(folder.path)/\(position)" }

  /// Writes the directory that a member of a cluster at level 8 has left.
  private func prepare(_ position: Int) throws {
    let members = addresses.enumerated().map {
      Member(id: NodeID(UInt64($0 + 1)), address: $1, store: .durable)
    }
    var store = try Volume.open(VolumeOptions(path: path(position)))
    try store.setIdentity(
      NodeIdentity(node: members[position].id, cluster: ClusterID(9), address: addresses[position]))
    try store.found(.founding(try Configuration(members: members, voters: members.map(\.id), level: 8)))
  }

  private func start(_ position: Int, peers: [String] = []) async throws -> CodableReplica<Ledger> {
    try await Replica.start(
      Ledger(), at: addresses[position], peers: peers, store: .folder(path(position)), options: .steady)
  }

  /// Runs `body` while the last member answers handshakes at level 11.
  private func besideOldPeer(isInMemory: Bool = false, _ body: () async throws -> Void) async throws {
    let transport = DispatchTransport(loop: EventLoop(), seed: 1)
    let endpoint = try Endpoint(addresses[2])
    let identity = LocalIdentity(
      node: NodeID(3), boot: 1, cluster: ClusterID(9), address: addresses[2], founders: [],
      store: isInMemory ? .memory : .durable, level: 11)
    try transport.loop.run {
      transport.setIdentity(identity)
      return Result { try transport.listen(on: endpoint) }
    }.get()
    try await body()
    await withCheckedContinuation { done in transport.loop.async { transport.stop { done.resume() } } }
  }

  private func contents(of path: String) throws -> [String: Data?] {
    let names = try FileManager.default.subpathsOfDirectory(atPath: path)
    return Dictionary(
      uniqueKeysWithValues: names.map { ($0, FileManager.default.contents(atPath: "\(path)/\($0)")) })
  }

  @Test("an old directory stays unchanged; after the raise, the peer's return stops nobody", .tags(.slow))
  func refusal() async throws {
    defer { folder.remove() }
    for position in 0..<2 { try prepare(position) }
    let before = try contents(of: path(0))
    try await besideOldPeer {
      let error = await #expect(throws: OutdatedPeerError.self) { try await start(0) }
      #expect(error?.description.hasPrefix("\(addresses[2]) announces feature level 11") == true)
    }
    #expect(try contents(of: path(0)) == before)

    var replicas = [try await start(0)]
    let isServed = await withCheckedContinuation { [first = replicas[0]] done in
      first.loop.async { done.resume(returning: first.host.running?.driver.isLevelServed) }
    }
    #expect(isServed == false)
    replicas.append(try await start(1))
    for replica in replicas { try await replica.propose(.add("raised")) }
    try await besideOldPeer {
      await replicas[0].stop()
      replicas[0] = try await start(0)
      let refusal = await replicas[0].events.first { if case .refused = $0 { true } else { false } }
      #expect(refusal?.description.contains("announces feature level 11") == true)
      #expect(try await replicas[0].propose(.add("returned")) == 3)
      #expect(await replicas[0].status().level == 12)
    }
    for replica in replicas { await replica.stop() }
  }

  @Test(
    "an empty replica stops instead of joining, and advises no stop that would lose data",
    arguments: [false, true])
  func joining(isInMemory: Bool) async throws {
    defer { folder.remove() }
    try await besideOldPeer(isInMemory: isInMemory) {
      let replica = try await start(0, peers: [addresses[2]])
      await #expect(throws: ReplicaError.notExecuted(.stopping)) { try await replica.ready() }
      let reason = await replica.events.first { if case .tooOld = $0 { true } else { false } }
      #expect(reason?.description.contains("or stop all nodes first") == !isInMemory)
      #expect(reason?.description.contains("would lose the data") == isInMemory)
      await replica.stop()
    }
  }
}
