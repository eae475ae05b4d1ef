import RaftCore
import RaftReplica
import RaftStore
import RaftTransport

/// Three drivers with their disks, their network and their clients, as a value.
struct ExploredDriverCluster {
  struct Host {
    var driver: Driver
    var store = MemoryLogStore()
    var isIsolated = false
    var isClockStopped = false
    var isDiskStalled = false
    var isDiskQueued = false
    /// Whether a leader has begun to remove it, and the cluster hasn't settled since.
    var isRemoved = false
    /// The tickets of membership changes. The rules don't cover their answers.
    var changes: [UInt64] = []
    /// The tickets of the reads that exceed the small budget.
    var longReads: [UInt64] = []
    /// A summary of the node's progress, which heartbeats alone don't change.
    var progress: [UInt64] = []
  }

  /// Work that has begun, and finishes in one step.
  enum Step {
    case frame(Frame, from: Int, to: Int)
    case disk(Int)
    case view(Int, ticket: UInt64, answer: Int)
  }

  static let members = (1...3).map { Member(id: NodeID($0), address: "node:\($0)", store: .memory) }
  /// The number of ticks within which a cluster without faults must answer.
  private static let recoveryTicks: UInt64 = 500

  let founding: RecoveredState<Bytes>
  private(set) var options = ReplicaOptions()
  var hosts: [Host] = []
  var queue: [Step] = []
  var delayed: [Step] = []
  var rules = RequestInvariants()
  /// The events so far, one per line.
  var story: [String] = []
  private(set) var steps = 0
  private(set) var now: UInt64 = 0
  /// The last tick in which the next event may happen.
  var horizon: UInt64 = 0
  /// The last tick in which an event happened, or a node made progress, sent a batch or answered.
  var lastChange: UInt64 = 0
  private var lastBoot: UInt64 = 0

  /// Creates an idle cluster that has a leader.
  init(_ plan: RequestPlan) throws {
    founding = .founding(
      try Configuration(members: Self.members, voters: Self.members.map(\.id), level: FeatureLevel.highest))
    if plan.events.contains(.flood) {
      precondition(!plan.events.contains(.restart), "a memory store can't restart from a compacted log")
      options.logEntriesMax = 2
    }
    for node in Self.members.indices {
      hosts.append(Host(driver: try startDriver(node, from: founding)))
      try hosts[node].store.found(founding)
    }
    try settle()
  }

  private var moment: MonotonicAndWallTime {
    MonotonicAndWallTime(ticks: Ticks(now), wallMilliseconds: 1 << 40 + now * 10)
  }

  mutating func startDriver(_ node: Int, from state: RecoveredState<Bytes>) throws -> Driver {
    lastBoot += 1
    var driver = try Driver(
      id: Self.members[node].id, boot: lastBoot, address: Self.members[node].address,
      blank: Applier(CommandListMachine(), options: options), recovered: state, options: options,
      seed: lastBoot,
      now: moment)
    for peer in Self.members where peer.id != driver.id {
      for trafficClass in TrafficClass.allCases { driver.linkUp(peer.id, trafficClass) }
    }
    return driver
  }

  /// The leader of the highest term.
  var leader: Int? {
    hosts.indices.filter { hosts[$0].driver.node.isLeader }
      .max { hosts[$0].driver.node.term < hosts[$1].driver.node.term }
  }

  /// The members, according to the leader.
  var memberNodes: [Int] {
    guard let configuration = leader.map({ hosts[$0].driver.node.configuration }) else { return [] }
    return hosts.indices.filter { configuration.member(Self.members[$0].id) != nil }
  }

  // MARK: - Steps

  /// Gives a driver an input, carries out its effects, and checks the rules.
  @discardableResult
  mutating func turn<Value>(of node: Int, _ input: (inout Host) throws -> Value) throws -> Value {
    if !hosts[node].isClockStopped { hosts[node].driver.advance(to: moment) }
    let value = try input(&hosts[node])
    while hosts[node].driver.flush() {}
    if let failure = hosts[node].driver.failure { throw failure }
    for outbox in hosts[node].driver.effects.takeOutboxes() {
      var decoder = FrameDecoder(frameBytesMax: 1 << 20)
      decoder.append(outbox.writer.bytes)
      while let frame = try decoder.next() {
        // These change nothing in a single history, and would only multiply the schedules.
        if frame.header.kind == .history { continue }
        if frame.header.kind == .batch { lastChange = now }
        queue.append(.frame(frame, from: node, to: Int(outbox.peer.rawValue) - 1))
      }
    }
    if !hosts[node].isDiskQueued, !hosts[node].isDiskStalled, hosts[node].driver.hasDiskTask() {
      hosts[node].isDiskQueued = true
      queue.append(.disk(node))
    }
    for event in hosts[node].driver.effects.takeEvents() {
      if case .snapshotInstalled = event { rules.excuse(.unknown(.snapshot), at: node) }
      if case .violation(_, let reason) = event {
        throw RequestInvariants.Violation("valid frames: \(reason)")
      }
    }
    if hosts[node].noteProgress() {
      lastChange = now
      try rules.check(hosts[node].driver.freeApplier.typed(as: CommandListMachine.self).machine.commands)
    }
    return value
  }

  /// Finishes the oldest step. If there is none, a tick passes.
  mutating func step() throws {
    steps += 1
    switch queue.isEmpty ? nil : queue.removeFirst() {
    case .frame(let frame, let from, let to):
      guard !hosts[from].isIsolated, !hosts[to].isIsolated else { break }
      try turn(of: to) { $0.driver.receive(frame, from: Self.members[from].id) }
    case .disk(let node):
      try turn(of: node) { host in
        host.isDiskQueued = false
        guard !host.isDiskStalled, let task = host.driver.takeDiskTask(isDetached: false) else { return }
        host.driver.didComplete(try task.perform(on: &host.store))
      }
    case .view(let node, let ticket, let answer):
      if try turn(of: node, { $0.driver.didReadOnView(ticket) }) {
        try rules.check(read: ticket, count: answer, at: node)
      }
    case nil:
      now += 1
      // As in a real node, a driver sleeps until the time that it has asked for.
      for node in hosts.indices where hosts[node].driver.nextDeadline <= Ticks(now) {
        try turn(of: node) { _ in }
      }
    }
    try checkAnswers()
  }

  mutating func checkAnswers() throws {
    for node in hosts.indices where hosts[node].driver.hasEnded {
      for completion in hosts[node].driver.takeCompletions(of: CommandListMachine.self) {
        if case .write(let ticket, _) = completion, hosts[node].changes.contains(ticket) { continue }
        if hosts[node].isRemoved { rules.excuse(.notExecuted(.stopping), at: node) }
        try rules.check(completion, at: node)
        lastChange = now
      }
    }
    for node in hosts.indices {
      while let action = hosts[node].driver.takeReadAction() { try carryOut(action, at: node) }
    }
  }

  private mutating func carryOut(_ action: ReadAction, at node: Int) throws {
    lastChange = now
    switch action {
    case .answer(let ticket):
      var job = hosts[node].driver.makeJob()
      hosts[node].driver.lend(forQuery: &job)
      let (count, isLong) = (
        job.applier.typed(as: CommandListMachine.self).read(()), hosts[node].longReads.contains(ticket)
      )
      if hosts[node].driver.takeBack(&job, hasAnswer: !isLong) {
        try rules.check(read: ticket, count: count, at: node)
      }
    case .answerOnView(let ticket):
      queue.append(
        .view(
          node, ticket: ticket,
          answer: hosts[node].driver.freeApplier.typed(as: CommandListMachine.self).read(())))
    case .fail(let ticket, let error):
      if hosts[node].isRemoved { rules.excuse(.notExecuted(.stopping), at: node) }
      try rules.check(error, of: ticket, at: node)
    }
  }

  /// Runs until the next moment at which an event may happen. Returns false if there is none.
  mutating func advanceToNextChoice() throws -> Bool {
    guard !isAtHorizon else { return false }
    repeat { try step() } while lastChange < now && !isAtHorizon
    return true
  }

  private var isAtHorizon: Bool { queue.isEmpty && now >= horizon }

  // MARK: - The end of a run

  /// Lets the last event run its course, and ends all faults. Every member must then answer its requests, and
  /// one more write.
  mutating func recover() throws {
    while !isAtHorizon { try step() }
    story.append("tick \(now): all faults end")
    for node in hosts.indices {
      hosts[node].isClockStopped = false
      try turn(of: node) { ($0.isIsolated, $0.isDiskStalled) = (false, false) }
    }
    try settle()
    story.append("tick \(now): any delayed batches arrive, and a client writes at each member")
    queue += delayed
    for node in memberNodes {
      hosts[node].isRemoved = false
      try write(at: node)
    }
    try settle()
    for node in memberNodes
    where hosts[node].driver.freeApplier.typed(as: CommandListMachine.self).machine.commands != rules.journal
    {
      throw RequestInvariants.Violation(
        "state-machine safety: node \(node + 1) lacks a part of \(rules.journal)")
    }
  }

  private mutating func settle() throws {
    let deadline = now + Self.recoveryTicks
    while !queue.isEmpty || !isSettled {
      guard now < deadline else {
        throw RequestInvariants.Violation(
          "availability: the cluster doesn't settle; pending requests: \(rules.pending.map(\.number))")
      }
      try step()
    }
  }

  /// Whether every member has answered its requests, and applied the leader's whole log.
  private var isSettled: Bool {
    guard let last = leader.map({ hosts[$0].driver.node.lastEntry }) else { return false }
    return memberNodes.allSatisfy { node in
      !rules.pending.contains { $0.node == node } && hosts[node].driver.freeApplier.last == last
    }
  }
}

extension ExploredDriverCluster.Host {
  /// Returns whether the node has made progress since the last call.
  fileprivate mutating func noteProgress() -> Bool {
    let node = driver.node
    let current = [
      node.term.rawValue, node.leader?.rawValue ?? 0, node.lastEntry.index.rawValue,
      node.appliedIndex.rawValue,
    ]
    defer { progress = current }
    return current != progress
  }
}
