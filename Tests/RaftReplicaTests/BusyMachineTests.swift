import RaftCore
import RaftStore
import RaftTransport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

extension DriverNetwork {
  /// Lets the nodes commit what they have, and lends out the machines of some before they apply it.
  fileprivate mutating func lend(at positions: [Int]) throws -> [Int: ApplyJob] {
    for position in positions { drivers[position].beginQuery() }
    try run(ticks: 10)
    var jobs: [Int: ApplyJob] = [:]
    for position in positions {
      drivers[position].endUse()
      let hasJob = drivers[position].hasJob()
      try #require(hasJob)
      var job = drivers[position].makeJob()
      drivers[position].lend(to: &job)
      jobs[position] = job
    }
    return jobs
  }

  @discardableResult
  fileprivate mutating func finish(_ job: ApplyJob?, at position: Int) throws -> Bool {
    var job = try #require(job)
    job.run { false }
    return drivers[position].takeBack(&job)
  }

  fileprivate mutating func addPatiently(_ amount: Int, at position: Int) -> UInt64 {
    drivers[position].submit(
      .command, session: .none, operation: Register.Add(amount).encoded(),
      deadline: drivers[position].deadline(in: nil), pauses: true)
  }
}

@Suite("A driver whose state machine is busy")
struct BusyMachineTests {
  private func cluster(_ options: ReplicaOptions = .init()) throws -> (DriverNetwork, Int) {
    var network = try DriverNetwork(3, options: options)
    let leader = try network.elect()
    try network.run(ticks: 20)
    return (network, leader)
  }

  @Test("an entry that is slow on every node costs no leader its place, however long it takes")
  func slowEverywhere() throws {
    var (network, leader) = try cluster()
    let term = network.drivers[leader].node.term
    let ticket = network.add(1, at: leader, within: 5_000)
    let jobs = try network.lend(at: [0, 1, 2])
    try network.run(ticks: 1_300)
    for position in 0..<3 { try network.finish(jobs[position], at: position) }
    try network.run(ticks: 5)
    #expect(network.ending(ticket, at: leader) == "1")
    #expect(network.drivers.allSatisfy { $0.node.term == term && $0.applier.machine.value == 1 })
  }

  @Test("a leader serves the others while its machine is busy, and hands over once that has stalled")
  func stalledLeader() throws {
    var (network, leader) = try cluster()
    let (other, term) = ((leader + 1) % 3, network.drivers[leader].node.term)
    _ = network.add(1, at: other)
    _ = try network.lend(at: [leader])
    try network.run(ticks: 900)
    let ticket = network.add(1, at: other)
    try network.run(ticks: 5)
    #expect(network.ending(ticket, at: other) == "2" && network.drivers[other].node.term == term)
    try network.run(ticks: 250)
    #expect(!network.drivers[leader].node.isLeader && network.drivers.contains { $0.node.isLeader })
  }

  @Test("a busy follower votes and stores entries")
  func busyFollower() throws {
    var (network, leader) = try cluster()
    let (busy, third) = ((leader + 1) % 3, (leader + 2) % 3)
    _ = network.add(1, at: leader)
    _ = try network.lend(at: [busy])
    _ = try network.elect(among: [busy, third])
    let ticket = network.add(1, at: third)
    try network.run(ticks: 300) { $0 != leader && $1 != leader }
    #expect(network.ending(ticket, at: third) == "2")
  }

  @Test("a default deadline pauses behind two entries of six seconds, but not a caller's own, nor for ever")
  func deadlines() throws {
    var (network, leader) = try cluster()
    _ = network.add(1, at: leader, within: 5_000)
    var jobs = try network.lend(at: [leader])
    _ = network.add(1, at: leader, within: 5_000)
    try network.run(ticks: 2)
    let (patient, impatient) = (network.addPatiently(1, at: leader), network.add(1, at: leader))
    try network.run(ticks: 600)
    try network.finish(jobs[leader], at: leader)
    jobs = try network.lend(at: [leader])
    try network.run(ticks: 600)
    try network.finish(jobs[leader], at: leader)
    try network.run(ticks: 2)
    #expect(network.ending(patient, at: leader) == "3")
    #expect(network.ending(impatient, at: leader) == "outcome unknown: the deadline passed")

    let last = network.addPatiently(1, at: leader)
    _ = try network.lend(at: [leader])
    try network.run(ticks: 2_100)
    #expect(network.ending(last, at: leader) == "outcome unknown: the deadline passed")
  }

  @Test("a snapshot that is installed during a job replaces the state when the job ends")
  func install() throws {
    var options = ReplicaOptions()
    (options.retainedEntries, options.logEntriesMax) = (0, 8)
    var (network, leader) = try cluster(options)
    let busy = (leader + 1) % 3
    _ = network.add(1, at: leader)
    let jobs = try network.lend(at: [busy])
    for _ in 0..<30 {
      _ = network.add(1, at: leader)
      try network.run(ticks: 1) { $0 != busy && $1 != busy }
    }
    try network.run(ticks: 200)
    #expect(network.events[busy].contains { if case .snapshotInstalled = $0 { true } else { false } })
    _ = network.add(1, at: leader)
    try network.run(ticks: 10)
    #expect(try !network.finish(jobs[busy], at: busy))
    try network.run(ticks: 10)
    #expect(network.drivers[busy].applier.snapshot() == network.drivers[leader].applier.snapshot())
    #expect(network.drivers[busy].applier.machine.value == 32)
  }

  @Test("a stored state learns of a finished flush only when the job that may be reading it has ended")
  func flushDuringJob() throws {
    var (network, leader) = try cluster()
    // The device never gets the key, so a scan shows whether the state still uses its sealed changes.
    let state = MachineState(MemoryDevice(), generation: 1)
    state.put([1], for: [1])
    _ = state.seal()
    _ = network.add(1, at: leader)
    let jobs = try network.lend(at: [leader])
    network.drivers[leader].didComplete(.flushed(state, through: .zero))
    #expect(!state.isEmpty)
    try network.finish(jobs[leader], at: leader)
    #expect(state.isEmpty)
  }

  @Test("a job that resumes an entry ends with it, so that the state can be stored")
  func boundaries() throws {
    var (network, leader) = try cluster()
    network.drivers[leader].beginQuery()
    for _ in 0..<3 {
      _ = network.add(1, at: leader)
      try network.run(ticks: 2)
    }
    network.drivers[leader].endUse()
    _ = network.drivers[leader].flush { true }
    #expect(!network.drivers[leader].applier.isBetweenEntries)
    _ = network.drivers[leader].flush()
    #expect(
      network.drivers[leader].applier.isBetweenEntries && network.drivers[leader].applier.machine.value == 1)
  }

  @Test(
    "a flush is planned after a second of applying, or when the data has shrunk, but not because changes are old",
    arguments: [(1_000, 0, true), (999, 4 << 20, true), (999, 4 << 20 - 1, false)])
  func flushes(milliseconds: Int, formerBytes: Int, isPlanned: Bool) throws {
    var (network, leader) = try cluster()
    _ = network.add(1, at: leader)
    var job = try #require(try network.lend(at: [leader])[leader])
    network.drivers[leader].core.disk.flushed = network.drivers[leader].appliedIndex
    network.drivers[leader].core.disk.peakBytes = formerBytes
    job.run { false }
    network.drivers[leader].takeBack(&job, after: milliseconds)
    try network.run(ticks: isPlanned ? 200 : 3_000)
    #expect(network.drivers[leader].core.disk.isFlushing == isPlanned)
  }
}
