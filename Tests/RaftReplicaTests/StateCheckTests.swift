import RaftCore
import RaftJSON
import RaftStore
import RaftTransport
import Synchronization
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("Checks that compare the states of replicas")
struct StateCheckTests {
  private let refused = "\(ReplicaError.notExecuted(.notReady))"

  @Test("equal states pass, and every member knows it and the age of the check")
  func passes() throws {
    var cluster = try CheckedNetwork()
    // The level has risen after a first check.
    for position in 0..<3 { _ = cluster.network.drivers[position].effects.takeNotices() }
    let index = try cluster.check()
    try cluster.run(100)
    for position in 0..<3 {
      let status = try cluster.status(position)
      #expect(status.complete?.index == index && status.difference == nil && !status.isRunning)
      #expect((1_000...1_200).contains(status.complete?.ageMilliseconds ?? 0))
      let notices = cluster.network.drivers[position].effects.takeNotices()
      #expect(notices.map(\.kind) == [.passed])
      #expect(StateCheckStatus(json: status.json) == status)
    }
  }

  @Test("the request is a batch of format 2 without operations, which changes nothing but the time")
  func request() throws {
    let payload = ConsistencyCheckEntry(isKept: true).payload(from: NodeID(7), at: 9)
    var batch = try WriteBatchReader(payload)
    #expect(payload[0] == 2 && batch.time == 9 && batch.origin == NodeID(7))
    let kind = try batch.next()?.kind
    #expect(kind == nil)
    #expect(ConsistencyCheckEntry(payload) == ConsistencyCheckEntry(isKept: true))
    var other = payload
    other.nameBatch(BatchOriginID(node: NodeID(7), run: 1), number: 1)
    #expect(ConsistencyCheckEntry(other) == nil)
  }

  @Test("the revision that version 0.2 left in a state doesn't make a node differ")
  func revisionOfFirstFormat() throws {
    let cluster = try CheckedNetwork()
    let driver = cluster.network.drivers[0]
    let (bytes, last) = (driver.applier.snapshot(), driver.applier.last)
    let configuration = try #require(driver.node.configuration(at: last.index))
    let digests = try [last.index.rawValue - 1, last.index.rawValue, 1 << 50].map { revision in
      // The revision follows the level, the last entry and the time.
      let state = Bytes(bytes[..<25] + revision.encoded() + bytes[33...])
      let applier = try Applier(Register(), options: ReplicaOptions()).restored(from: state, last: last)
      return try FrozenStateMachineView(applier, configuration)?.digest()
    }
    #expect(digests[0] == digests[1] && digests[1] != digests[2])
  }

  @Test("checks are off unless they are asked for")
  func offByDefault() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    _ = network.drivers[leader].requestCheck()
    try network.run(ticks: 10)
    #expect(
      network.drivers.allSatisfy { $0.status.checks == nil && $0.core.checks.record.ledger.latest == nil })
  }

  @Test(
    "an outvoted node serves no client, even after a restart, but stores the log and counts for a majority")
  func outvoted() throws {
    var cluster = try CheckedNetwork()
    let roles = try cluster.roles
    let wrong = roles[1]
    try cluster.plant(at: wrong)
    try cluster.check()
    #expect(cluster.withdrawn == [wrong])
    #expect(try cluster.status(roles[2]).difference?.members.map(\.isOutvoted) == (0..<3).map { $0 == wrong })
    let write = cluster.network.add(1, at: wrong)
    let read = cluster.network.drivers[wrong].submitRead(deadline: Ticks(.max))
    #expect(cluster.network.drivers[wrong].takeReadActions() == [.fail(read, .notExecuted(.notReady))])
    let served = cluster.network.add(1, at: roles[0])
    try cluster.run(10, without: roles[2])
    #expect(cluster.network.ending(write, at: wrong) == refused)
    #expect(cluster.network.ending(served, at: roles[0]) == "5")
    try cluster.restart(wrong)
    #expect(cluster.withdrawn == [wrong])
    // The restart has built its state from the log again, which a new check shows.
    try cluster.run(150)
    #expect(cluster.withdrawn == [])
    #expect(try cluster.status(wrong).difference == nil)
  }

  @Test("a node whose record is damaged serves only after a check")
  func damagedRecord() throws {
    var cluster = try CheckedNetwork()
    let node = try cluster.roles[1]
    cluster.shelves[node].keep([])
    try cluster.restart(node)
    #expect(cluster.withdrawn == [node])
    try cluster.run(150)
    #expect(cluster.withdrawn == [])
    #expect(try cluster.status(node).complete != nil)
  }

  @Test("without a majority for one digest, the difference shows and no node is outvoted", arguments: [2, 3])
  func tie(_ count: Int) throws {
    var cluster = try CheckedNetwork(count)
    for position in 1..<count { try cluster.plant(position, at: position) }
    try cluster.check()
    #expect(cluster.withdrawn == [])
    #expect(try cluster.status(0).difference != nil)
  }

  @Test("a check that a member missed doesn't count, and is repeated when the member can answer")
  func missed() throws {
    var cluster = try CheckedNetwork { $0.checks?.intervalMilliseconds = 4_000 }
    let roles = try cluster.roles
    // Like version 0.3, it applies the request as nothing, and ignores the notes.
    let settings = cluster.network.options[roles[1]].checks
    cluster.network.options[roles[1]].checks = nil
    try cluster.restart(roles[1])
    let index = try cluster.check()
    try cluster.run(100)
    let status = try cluster.status(roles[0])
    #expect(status.latest?.index == index && status.complete?.index ?? .zero < index && !status.isRunning)
    #expect(cluster.values == [4, 4, 4])
    cluster.network.options[roles[1]].checks = settings
    try cluster.restart(roles[1])
    try cluster.run(150)
    #expect(try cluster.status(roles[0]).complete?.index ?? .zero >= index)
  }

  @Test("a member that a snapshot took past the request causes another check")
  func skipped() throws {
    var cluster = try CheckedNetwork { ($0.retainedEntries, $0.logEntriesMax) = (1, 8) }
    let roles = try cluster.roles
    let index = try cluster.check(without: roles[1])
    for _ in 0..<20 {
      _ = cluster.network.add(1, at: roles[0])
      try cluster.run(1, without: roles[1])
    }
    try cluster.run(200)
    #expect(cluster.values == [24, 24, 24])
    #expect(try cluster.status(roles[0]).complete?.index ?? .zero < index)
    try cluster.run(3_000)
    #expect(try cluster.status(roles[0]).complete?.index ?? .zero > index)
  }

  @Test(
    "a check is due after the interval, and after a member's version has changed, but not after a restart")
  func schedule() throws {
    var cluster = try CheckedNetwork {
      $0.tickMilliseconds = 1_000
      $0.checks?.intervalMilliseconds = 300_000
    }
    let roles = try cluster.roles
    let first = try cluster.check()
    try cluster.restart(roles[1])
    try cluster.run(100)
    #expect(try cluster.status(roles[0]).latest?.index == first)
    cluster.network.options[roles[1]].version = "next"
    try cluster.restart(roles[1])
    try cluster.run(100)
    let second = try #require(try cluster.status(roles[0]).complete?.index)
    #expect(second > first)
    try cluster.run(400)
    #expect(try cluster.status(roles[0]).complete?.index ?? .zero > second)
  }

  @Test(
    "the level rises only after a check that began once all members supported it, and not while they differ")
  func level() throws {
    var cluster = try CheckedNetwork { $0.featureLevel = 12 }
    let roles = try cluster.roles
    try cluster.check()
    for position in roles {
      try cluster.restart(position, reading: 13)
      guard position != roles[2] else { break }
      try cluster.run(100)
    }
    // The last node to be upgraded reads its old log differently.
    try cluster.network.serve(roles[2])
    try cluster.plant(at: roles[2])
    try cluster.run(300)
    #expect(cluster.withdrawn == [roles[2]])
    #expect(cluster.network.drivers.map(\.status.level) == [12, 12, 12])
    try cluster.repair(roles[2], from: roles[0])
    try cluster.run(100)
    #expect(cluster.network.drivers.map(\.status.level) == [13, 13, 13])
  }

  @Test("a new leader doesn't raise the level on the strength of its predecessor's check")
  func levelInOwnTerm() throws {
    var cluster = try CheckedNetwork()
    let roles = try cluster.roles
    var answers: [Bool] = []
    func ask(_ position: Int) { answers.append(cluster.network.drivers[position].core.isCheckedForRaise()) }
    ask(roles[0])
    try cluster.run(10)
    ask(roles[0])
    for target in [roles[1], roles[0]] {
      let leader = try cluster.leader
      try cluster.network.drivers[leader].transferLeadership(to: NodeID(UInt64(target + 1)))
      try cluster.run(10)
      ask(target)
    }
    try cluster.run(10)
    ask(roles[0])
    #expect(answers == [false, true, false, false, true])
  }

  @Test("an outvoted leader transfers leadership, and doesn't get it back")
  func outvotedLeader() throws {
    var cluster = try CheckedNetwork()
    let wrong = try cluster.leader
    try cluster.plant(at: wrong)
    try cluster.check()
    try cluster.run(20)
    let next = try cluster.leader
    #expect(next != wrong)
    _ = cluster.network.drivers[next].handOver()
    try cluster.run(10)
    #expect(try cluster.leader == 3 - wrong - next)
    try cluster.network.drivers[3 - wrong - next].transferLeadership(to: NodeID(UInt64(wrong + 1)))
    try cluster.run(10)
    #expect(try cluster.leader == 3 - wrong - next)
  }

  @Test(
    "an outvoted node campaigns last; if only it has an entry, it leads, replicates it and steps back",
    arguments: [
      false, true,
    ])
  func campaignsLast(_ isNeeded: Bool) throws {
    var cluster = try CheckedNetwork()
    let roles = try cluster.roles
    let (a, b, c) = (roles[0], roles[1], roles[2])
    try cluster.plant(at: c)
    try cluster.check()
    let ticket = cluster.network.add(1, at: a)
    try cluster.run(5, without: isNeeded ? b : nil)
    #expect(cluster.network.ending(ticket, at: a) == "5")
    cluster.link(a, isUp: false)
    try cluster.run(400, without: a)
    let hasLed = cluster.network.events[c].contains {
      if case .roleChanged(.leader, _) = $0 { true } else { false }
    }
    #expect(hasLed == isNeeded)
    #expect(try cluster.leader == b)
    #expect(cluster.values[b] == 5)
  }

  @Test("an outvoted leader sends no snapshot")
  func noSnapshots() throws {
    var cluster = try CheckedNetwork { ($0.retainedEntries, $0.logEntriesMax) = (1, 8) }
    let roles = try cluster.roles
    let (a, b, c) = (roles[0], roles[1], roles[2])
    try cluster.plant(at: c)
    try cluster.check()
    for _ in 0..<20 {
      _ = cluster.network.add(1, at: a)
      try cluster.run(1, without: b)
    }
    cluster.link(a, isUp: false)
    try cluster.run(400, without: a)
    #expect(try cluster.leader == c)
    #expect(cluster.values[b] == 4)
  }

  @Test("an outvoted node sets its state aside before the leader's snapshot replaces it")
  func asideBeforeSnapshot() throws {
    var cluster = try CheckedNetwork { ($0.retainedEntries, $0.logEntriesMax) = (1, 8) }
    let roles = try cluster.roles
    try cluster.plant(at: roles[1])
    try cluster.check()
    for _ in 0..<20 {
      _ = cluster.network.add(1, at: roles[0])
      try cluster.run(1, without: roles[1])
    }
    try cluster.run(100)
    #expect(cluster.shelves[roles[1]].aside.withLock { $0 } == [104])
    #expect(cluster.values == [24, 24, 24] && cluster.withdrawn == [])
  }

  @Test("a member stays the outvoted one while a later check has no majority yet")
  func verdictLasts() throws {
    let members = (1...3).map { Member(id: NodeID(UInt64($0)), address: "a:\($0)", store: .memory) }
    var ledger = ConsistencyCheckTable()
    for index in 1...2 as ClosedRange<UInt64> {
      var round = ConsistencyCheckRound(
        at: EntryID(term: Term(1), index: LogIndex(index)), time: index,
        among: try Configuration(voters: members))
      for member in members {
        round.record([member.id == NodeID(1) ? 1 : 0], of: member.id, version: "")
        ledger.merge(round)
        if index == 2 { #expect(ledger.interimDifference?.outvotes(NodeID(1)) == true) }
      }
      #expect(ledger.interimDifference == round)
    }
  }

  @Test(
    "ledgers reach the same conclusions in whatever order they learn of digests",
    arguments: 1...50 as ClosedRange<UInt64>)
  func merging(_ seed: UInt64) throws {
    var random = RandomSource(seed: seed)
    let members = (1...3).map { Member(id: NodeID(UInt64($0)), address: "a:\($0)", store: .memory) }
    var rounds: [ConsistencyCheckRound] = []
    for index in 1...4 as ClosedRange<UInt64> {
      var round = ConsistencyCheckRound(
        at: EntryID(term: Term(1), index: LogIndex(index)), time: index,
        among: try Configuration(voters: members))
      for member in members where Int.random(in: 0..<5, using: &random) > 0 {
        rounds.append(round)
        round.record([Int.random(in: 0..<5, using: &random) == 0 ? 1 : 0], of: member.id, version: "")
      }
      rounds.append(round)
    }
    var (inOrder, shuffled) = (ConsistencyCheckTable(), ConsistencyCheckTable())
    for round in rounds { inOrder.merge(round) }
    for round in rounds.shuffled(using: &random) { shuffled.merge(round) }
    for round in inOrder.rounds { shuffled.merge(round) }
    #expect(shuffled.latest == inOrder.latest && shuffled.complete == inOrder.complete)
    #expect(shuffled.differing == inOrder.differing)
    #expect(try ConsistencyCheckTable(decoding: inOrder.encoded()) == inOrder)
  }
}

@Suite("Repairing a replica")
struct RepairTests {
  @Test("a repair under load replaces the state, keeps the old one, and loses no write", arguments: 0..<3)
  func repairs(_ role: Int) throws {
    var cluster = try CheckedNetwork()
    let roles = try cluster.roles
    let (wrong, right) = (roles[role], roles[(role + 1) % 3])
    try cluster.plant(at: wrong)
    try cluster.check()
    try cluster.repair(wrong, from: right)
    for _ in 0..<40 {
      _ = cluster.network.add(1, at: right)
      try cluster.run(1)
    }
    try cluster.run(100)
    #expect(cluster.values == [44, 44, 44] && cluster.withdrawn == [])
    #expect(cluster.shelves[wrong].aside.withLock { $0 } == [104])
    let status = try cluster.status(wrong)
    #expect(status.difference == nil && status.repair?.aside == "aside" && status.repair?.failure == nil)
    #expect(cluster.network.drivers[right].core.lender.loan == nil)
    // The store has the entries behind the copy, although the node had acknowledged them before.
    let log = try #require(cluster.network.stores[wrong].recover())
    #expect(log.base.index == status.repair?.index)
    #expect(log.entries.last?.id == cluster.network.drivers[right].node.lastEntry)
  }

  @Test("the operator may decide that the outvoted node is right")
  func minorityIsRight() throws {
    var cluster = try CheckedNetwork()
    let roles = try cluster.roles
    for position in roles[..<2] { try cluster.plant(at: position) }
    try cluster.check()
    try cluster.run(200)
    #expect(cluster.withdrawn == [roles[2]] && cluster.values[roles[2]] == 4)
    try cluster.repair(roles[0], from: roles[2])
    try cluster.run(200)
    #expect(cluster.withdrawn == [roles[1]])
    try cluster.repair(roles[1], from: roles[2])
    try cluster.run(200)
    #expect(cluster.values == [4, 4, 4])
    #expect(cluster.withdrawn == [])
    #expect(try cluster.status(0).difference == nil)
  }

  @Test("one of two nodes is repaired although every write needs it", arguments: 0..<2)
  func twoNodes(_ role: Int) throws {
    var cluster = try CheckedNetwork(2)
    let wrong = try cluster.roles[role]
    try cluster.plant(at: wrong)
    try cluster.check()
    try cluster.repair(wrong, from: 1 - wrong)
    _ = cluster.network.add(1, at: 1 - wrong)
    try cluster.run(200)
    #expect(cluster.values == [5, 5])
    #expect(try cluster.status(wrong).difference == nil)
  }

  @Test("a repair whose source stays silent fails, and the node goes on with its own state")
  func silentSource() throws {
    var cluster = try CheckedNetwork { $0.tickMilliseconds = 200 }
    let roles = try cluster.roles
    #expect(throws: RepairError.self) { try cluster.repair(roles[1], from: roles[1]) }
    try cluster.repair(roles[1], from: roles[2])
    #expect(throws: RepairError.self) { try cluster.repair(roles[1], from: roles[0]) }
    _ = cluster.network.add(1, at: roles[0])
    try cluster.run(100, without: roles[2])
    #expect(cluster.withdrawn == [roles[1]] && cluster.values[roles[1]] == 4)
    try cluster.run(100, without: roles[2])
    #expect(try cluster.status(roles[1]).repair?.failure?.contains("does not answer") == true)
    #expect(cluster.withdrawn == [] && cluster.values[roles[1]] == 5)
    #expect(cluster.shelves[roles[1]].aside.withLock { $0 } == [])
  }

  @Test("a repair gets through a network that loses frames", arguments: 1...5 as ClosedRange<UInt64>)
  func lossy(_ seed: UInt64) throws {
    var random = RandomSource(seed: seed)
    var cluster = try CheckedNetwork()
    let roles = try cluster.roles
    try cluster.plant(at: roles[1])
    try cluster.check()
    try cluster.repair(roles[1], from: roles[2])
    for _ in 0..<2_000 where cluster.withdrawn != [] {
      cluster.network.now += 1
      try cluster.network.deliver { _, _, frame in frame.header.kind != .repair }
      cluster.network.frames.removeAll { _ in Int.random(in: 0..<6, using: &random) == 0 }
      var isFirst = true
      try cluster.network.deliver { _, _, _ in exchange(&isFirst, with: false) }
    }
    #expect(cluster.values == [4, 4, 4] && cluster.withdrawn == [])
  }
}
