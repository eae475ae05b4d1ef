import Foundation
import RaftCore
import RaftStore
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport
@testable import RaftServer

@Suite("Clusters and folders of Codable machines", .realTime, .timeLimit(.minutes(1)))
struct CodableClusterTests {
  /// ``Ledger`` under another name, with a further field in its command.
  struct Journal: CodableStateMachine {
    enum Command: Codable { case add(String, isUrgent: Bool) }
    var words: [String] = []
    var title = "new"

    mutating func apply(_ command: Command, at context: ApplyContext) {
      if case .add(let word, _) = command { words.append(word) }
    }
  }

  @Test("with default options, an outvoted replica repairs itself, and keeps its former state")
  func difference() async throws {
    struct Drifting: CodableStateMachine {
      static let calls = Atomic<Int>(0)
      var wasFirst = false
      mutating func apply(_ command: Int, at context: ApplyContext) {
        if Self.calls.add(1, ordering: .relaxed).newValue == 1 { wasFirst = true }
      }
    }
    let folder = try TemporaryDirectory()
    defer { folder.remove() }
    let replicas = try await startCluster(of: 3) {
      try await Replica.start(
        Drifting(), at: $0, peers: $1, store: .folder("\(folder.path)/\($0)"), options: .steady)
    }
    try await replicas[0].propose(1)
    var wrong: [CodableReplica<Drifting>] = []
    for replica in replicas where try await replica.read(.linearizable, { $0.wasFirst }) {
      wrong.append(replica)
    }
    try #require(wrong.count == 1)
    // If the leader changes just now, the next one starts a check by itself.
    for replica in replicas { _ = try? await replica.checkStates() }
    let kinds = await wrong[0].checkNotices.prefix { $0.kind != .passed }.reduce(into: []) {
      $0.append($1.kind)
    }
    #expect(kinds.filter { $0 != .difference } == [.outvoted, .repairBegan, .replaced])
    #expect(try await wrong[0].read { $0.wasFirst } == false)
    let aside = try #require(await wrong[0].status().checks?.repair?.aside)
    try await Replica.restore(Drifting(), from: aside, into: "\(folder.path)/aside", at: wrong[0].address)
    for replica in replicas { await replica.stop(timeout: .milliseconds(100)) }
  }

  @Test("a check that only reports withdraws no member, also after a restart, and a repair clears it")
  func reportingOnly() throws {
    var cluster = try CheckedNetwork { $0.checks?.stopsOutvotedReplica = false }
    let roles = try cluster.roles
    let driver = cluster.network.drivers[0]
    #expect(driver.status.level == FeatureLevel.highest && driver.status.checks?.latest == nil)
    try cluster.plant(at: roles[1])
    try cluster.check()
    #expect(try cluster.status(roles[1]).difference?.members.filter(\.isOutvoted).count == 1)
    #expect(cluster.withdrawn == [])
    var backups = BackupState()
    backups.next = 0
    var status = cluster.network.drivers[roles[0]].status
    status.members.removeAll { $0.id == cluster.network.drivers[roles[2]].status.id }
    #expect(backups.nextRunner(at: 0, status) == status.id, "the member that differs makes no backup")
    status.checks = nil
    #expect(backups.nextRunner(at: 0, status) != status.id)
    cluster.network.drivers[roles[1]].resumeChecks(
      from: cluster.shelves[roles[1]].record.withLock { $0 }, on: cluster.shelves[roles[1]])
    #expect(cluster.withdrawn == [])
    try cluster.repair(roles[1], from: roles[0])
    try cluster.run(300)
    #expect(try cluster.status(roles[0]).difference == nil && cluster.values == [4, 4, 4])
  }

  @Test("checks that only report wait while the members run different versions of the machine")
  func upgrade() throws {
    var cluster = try CheckedNetwork {
      $0.checks?.stopsOutvotedReplica = false
      $0.checks?.intervalMilliseconds = 3_000
    }
    for position in try cluster.roles.reversed() {
      #expect(try cluster.status(position).latest == nil)
      cluster.network.options[position].machineVersion = 2
      try cluster.restart(position)
      try cluster.run(500)
    }
    #expect(try cluster.status(0).complete != nil && cluster.status(0).difference == nil)
  }

  @Test("a program keeps the checks that it has chosen, and may have none")
  func chosenChecks() throws {
    let machine = CodableMachine(Ledger())
    var options = ReplicaOptions()
    #expect(try options.completed(for: SnapshotPassthroughMachine()).checks == nil)
    _ = try options.completed(for: machine).placingChecks(in: .custom(.durable, open: { MemoryLogStore() }))
    options.checksCodableMachine = false
    #expect(try options.completed(for: machine).checks == nil)
    (options.checksCodableMachine, options.checks) = (true, StateCheckOptions())
    #expect(try options.completed(for: machine).checks?.stopsOutvotedReplica == true)
  }

  @Test(
    "a state that can't be encoded is a warning of the default check, fails a backup, and the replica goes on"
  )
  func unencodable() async throws {
    struct Spoiled: CodableStateMachine {
      func apply(_ amount: Int, at context: ApplyContext) -> Result<Int, Never> { .success(amount) }
      func encode(to encoder: any Encoder) throws { throw CancellationError() }
    }
    var options = ReplicaOptions()
    options.servesOperators = true
    let replica = try await Replica.start(
      Spoiled(), at: reservedAddress(), store: .memory(), options: options)
    try await replica.ready()
    try await replica.propose(1)
    try await replica.checkStates()
    _ = await replica.checkNotices.first { $0.kind == .warning }
    try await replica.scheduleBackups(.init(place: "file:///nowhere", seconds: 3_600, keep: 3))
    _ = await replica.checkNotices.first { $0.description.contains("failed: the state machine cannot write") }
    #expect(try await replica.openSession().propose(2) == .success(2))
    await replica.stop()
  }

  @Test("a folder refuses another machine, and opens for a renamed one, which is warned of its new field")
  func folder() async throws {
    let path = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
    defer { try? FileManager.default.removeItem(atPath: path) }
    let address = try reservedAddress()
    let first = try await Replica.start(Ledger(), at: address, store: .folder(path))
    try await first.ready()
    try await first.propose(.add("a"))
    await first.crash()
    let error = await #expect(throws: StoreError.self) {
      try await Replica.start(Motto(), at: address, store: .folder(path))
    }
    #expect(error?.description.contains("Ledger(words), and this program runs Motto(motto)") == true)
    let renamed = try await Replica.start(Journal(), at: address, store: .folder(path))
    try await renamed.ready()
    #expect(try await renamed.read { $0.words } == ["a"])
    let warning = await renamed.checkNotices.first { $0.kind == .warning }
    #expect(warning?.description.hasPrefix("old data lacks Command.isUrgent") == true)
    await renamed.stop()
  }

  @Test(
    "another machine neither founds nor joins a cluster, but a renamed one does", arguments: [true, false])
  func peers(isBootstrapping: Bool) async throws {
    let addresses = try reservedAddresses(2)
    let first = try await Replica.start(
      Ledger(), at: addresses[0], peers: isBootstrapping ? addresses : [], store: .memory())
    let other = try await Replica.start(Motto(), at: addresses[1], peers: addresses, store: .memory())
    let refusal = await other.events.first { if case .refused = $0 { true } else { false } }
    #expect(refusal?.description.contains("Ledger(words)") == true)
    await other.stop()
    let renamed = try await Replica.start(Journal(), at: addresses[1], peers: addresses, store: .memory())
    try await renamed.ready()
    await renamed.stop(timeout: .milliseconds(100))
    await first.stop(timeout: .milliseconds(100))
  }
}
