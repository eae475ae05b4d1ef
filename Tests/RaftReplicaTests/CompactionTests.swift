import RaftCore
import RaftTransport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("Log compaction")
struct CompactionTests {
  @Test(
    "entries that a member lacks are kept up to a byte limit, and beyond it the member gets a snapshot")
  func keepsWhatMembersLack() throws {
    var options = ReplicaOptions()
    options.retainedEntries = 4
    options.logBytesMax = 2_000
    var network = try DriverNetwork(3, options: options)
    let leader = try network.elect()
    let absent = (leader + 1) % 3
    func write(_ count: Int) throws {
      for _ in 0..<count {
        _ = network.add(1, at: leader)
        try network.deliver { from, to, _ in from != absent && to != absent }
        network.frames.removeAll()
        network.now += 1
      }
    }
    try write(20)
    #expect(network.drivers[leader].node.baseIndex == .zero)
    try write(200)
    #expect(network.drivers[leader].node.baseIndex > LogIndex(100))
    #expect(network.drivers[leader].node.isLeader)
    for _ in 0..<200 {
      network.now += 1
      try network.deliver()
    }
    let hasInstalled = network.events[absent].contains { event in
      if case .snapshotInstalled = event { true } else { false }
    }
    #expect(hasInstalled)
    #expect(network.drivers[absent].applier.machine.value == 220)
  }

  @Test(
    "a leader that stores its state reads the entries for a returning member from its store, and sends each once",
    arguments: [1, 7, 4_096])
  func fetchesWhatMembersLack(_ messageEntriesMax: Int) throws {
    var options = ReplicaOptions()
    (options.retainedEntries, options.raft.messageEntriesMax) = (4, messageEntriesMax)
    options.raft.inflightMessagesMax = 16
    var network = try DriverNetwork(3, options: options)
    let leader = try network.elect()
    let absent = (leader + 1) % 3
    network.drivers[leader].core.disk.flushed = LogIndex(1_000)
    for _ in 0..<100 {
      _ = network.add(1, at: leader)
      try network.run(ticks: 1) { from, to in from != absent && to != absent }
    }
    let node = network.drivers[leader].node
    #expect(node.baseIndex == .zero && node.loadedBase.distance(to: node.lastEntry.index) == 4)
    let missed = network.drivers[absent].node.lastEntry.index.distance(to: node.lastEntry.index)
    var sent = 0
    for _ in 0..<20 {
      network.now += 1
      try network.deliver { _, to, frame in
        if to == absent, frame.header.kind == .message {
          sent += (try? MessageCodec.decode(frame))?.entries.count ?? 0
        }
        return true
      }
    }
    #expect(network.drivers[absent].applier.machine.value == 100)
    #expect(sent == missed)
  }

  @Test("a returning member catches up although entries are applied during every read from the store")
  func catchesUpUnderLoad() throws {
    var options = ReplicaOptions()
    options.retainedEntries = 20
    var network = try DriverNetwork(3, options: options)
    let leader = try network.elect()
    let absent = (leader + 1) % 3
    network.drivers[leader].core.disk.flushed = LogIndex(1_000)
    network.holdsFetches = true
    for step in 0..<120 {
      _ = network.add(1, at: leader)
      try network.run(ticks: 1) { from, to in step >= 60 || from != absent && to != absent }
      if let entries = network.heldFetch.take() { network.drivers[leader].didComplete(.fetched(entries)) }
      // The next read begins before the next entry is applied.
      try network.serve(leader)
    }
    #expect(network.drivers[leader].applier.machine.value == 120)
    #expect(network.drivers[absent].applier.machine.value >= 119)
    #expect(network.drivers[leader].node.loadedBase > LogIndex(90))
  }
}
