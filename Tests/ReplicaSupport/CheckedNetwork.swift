import RaftCore
import RaftStore
import RaftTransport
import Synchronization
import Testing

@testable import RaftReplica

/// A shelf in memory.
final class MemoryCheckStorage: ConsistencyCheckResultStorage {
  let record = Mutex<Bytes?>(nil)
  /// The values of the registers that were set aside.
  let aside = Mutex<[Int]>([])

  func keep(_ record: Bytes) { self.record.withLock { $0 = record } }

  func setAside(_ state: FrozenStateMachineView) -> String {
    aside.withLock { $0.append((state.machine as? Register)?.value ?? -1) }
    return "aside"
  }
}

/// Drivers that check their states, with a leader and a few writes.
struct CheckedNetwork {
  var network: DriverNetwork
  let shelves: [MemoryCheckStorage]

  init(_ count: Int = 3, _ adjust: (inout ReplicaOptions) -> Void = { _ in }) throws {
    var options = ReplicaOptions()
    options.checks = StateCheckOptions()
    options.raft.snapshotChunkBytes = 16
    adjust(&options)
    network = try DriverNetwork(count, options: options)
    shelves = (0..<count).map { _ in MemoryCheckStorage() }
    for position in 0..<count { network.drivers[position].resumeChecks(from: nil, on: shelves[position]) }
    let leader = try network.elect()
    for _ in 0..<4 { _ = network.add(1, at: leader) }
    try run(10)
  }

  /// The leader of the newest term.
  var leader: Int {
    get throws {
      let leaders = network.drivers.indices.filter { network.drivers[$0].node.isLeader }
      return try #require(leaders.max { network.drivers[$0].node.term < network.drivers[$1].node.term })
    }
  }

  /// The positions of all nodes, with the leader first.
  var roles: [Int] {
    get throws {
      let leader = try leader
      return [leader] + network.drivers.indices.filter { $0 != leader }
    }
  }

  var values: [Int] { network.drivers.map(\.applier.machine.value) }
  var withdrawn: [Int] { network.drivers.indices.filter { network.drivers[$0].core.isWithdrawn } }

  func status(_ position: Int) throws -> StateCheckStatus {
    try #require(network.drivers[position].status.checks)
  }

  mutating func run(_ ticks: Int, without absent: Int? = nil) throws {
    try network.run(ticks: ticks) { $0 != absent && $1 != absent }
  }

  /// Adds to the register of one node, behind the back of the log.
  mutating func plant(_ amount: Int = 100, at position: Int) throws {
    let applier = network.drivers[position].applier
    var wrong = applier.machine
    wrong.value += amount
    let bytes = applier.snapshot().dropLast(applier.machine.snapshotBytes().count) + wrong.snapshotBytes()
    network.drivers[position].applier = try Applier(Register(), options: network.options[position])
      .restored(from: Bytes(bytes), last: applier.last)
  }

  @discardableResult
  mutating func check(without absent: Int? = nil) throws -> LogIndex {
    let leader = try leader
    let index = network.drivers[leader].requestCheck()
    try run(10, without: absent)
    return try #require(index)
  }

  mutating func repair(_ position: Int, from source: Int) throws {
    let id = network.drivers[source].id
    try network.drivers[position].beginRepair(from: id)
  }

  mutating func restart(_ position: Int, reading level: UInt8? = nil) throws {
    try network.restart(position, reading: level)
    network.drivers[position].resumeChecks(
      from: shelves[position].record.withLock { $0 }, on: shelves[position])
  }

  /// Connects or disconnects a node, as far as the others know.
  mutating func link(_ position: Int, isUp: Bool) {
    let (id, level) = (network.drivers[position].id, network.options[position].featureLevel)
    for other in network.drivers.indices where other != position {
      if isUp {
        network.drivers[other].linkUp(id, .consensus, reading: level)
      } else {
        network.drivers[other].linkDown(id, .consensus)
      }
    }
  }
}
