import RaftCore
import RaftStore
import RaftTransport
import Testing

@testable import RaftReplica

/// Drivers without sockets. Frames wait until a test delivers them.
struct DriverNetwork {
  var drivers: [Driver] = []
  var now: UInt64 = 0
  var frames: [(from: Int, to: Int, frame: Frame)] = []
  var stores: [MemoryLogStore] = []
  var completions: [[FinishedWriteResult<Register>]] = []
  var events: [[ReplicaEvent]] = []
  /// The number of milliseconds by which each node's clock is ahead.
  var clockErrors: [Int64] = []
  var options: [ReplicaOptions] = []
  private var boot: UInt64 = 200
  /// Whether stores stop working as soon as they should install a snapshot.
  var stopsAtInstall = false
  /// Whether the entries that a store has read for a peer wait in ``heldFetch``.
  var holdsFetches = false
  var heldFetch: ArraySlice<Entry<Bytes>>?
  /// The number of frames that have arrived.
  private(set) var delivered = 0

  /// - Parameter level: The level of a log that an earlier version has begun; nil for a new cluster.
  init(_ count: Int, options: ReplicaOptions = ReplicaOptions(), clockError: Int64 = 0, level: UInt8? = nil)
    throws
  {
    clockErrors = Array(repeating: clockError, count: count)
    self.options = Array(repeating: options, count: count)
    let members = (1...count).map {
      Member(id: NodeID(UInt64($0)), address: "127.0.0.1:\($0)", store: .memory)
    }
    let state = RecoveredState<Bytes>.founding(
      try Configuration(members: members, voters: members.map(\.id), level: level ?? options.announcedLevel))
    for (position, member) in members.enumerated() {
      drivers.append(
        try Driver(
          id: member.id, boot: UInt64(100 + position), address: member.address,
          blank: Applier(Register(), options: options), recovered: state, options: options,
          seed: UInt64(position + 1), now: moment(at: position)))
      stores.append(MemoryLogStore())
      try stores[position].found(state)
      completions.append([])
      events.append([])
    }
    for from in drivers.indices {
      for to in drivers.indices where to != from {
        for trafficClass in TrafficClass.allCases {
          drivers[from].linkUp(drivers[to].id, trafficClass, reading: options.featureLevel)
        }
      }
    }
  }

  /// Restarts a node from the contents of its store, or from an earlier copy.
  mutating func restart(
    _ position: Int, from copy: MemoryLogStore? = nil, reading level: UInt8? = nil,
    mayLackEntries: Bool = false
  ) throws {
    if let copy { stores[position] = copy }
    if let level { options[position].featureLevel = level }
    let former = drivers[position]
    var recovered = try #require(stores[position].recover())
    recovered.mayLackEntries = mayLackEntries
    boot += 1
    drivers[position] = try Driver(
      id: former.id, boot: boot, address: former.core.address,
      blank: Applier(Register(), options: options[position]), recovered: recovered,
      options: options[position], seed: boot, now: moment(at: position))
    frames.removeAll { $0.from == position || $0.to == position }
    // Ticket numbers start over.
    completions[position] = []
    for other in drivers.indices where other != position {
      for trafficClass in TrafficClass.allCases {
        drivers[other].linkDown(former.id, trafficClass)
        drivers[other].linkUp(former.id, trafficClass, reading: options[position].featureLevel)
        drivers[position].linkUp(drivers[other].id, trafficClass, reading: options[other].featureLevel)
      }
    }
  }

  /// Advances the time. Frames for which `passes` returns false are lost.
  mutating func run(ticks: Int, _ passes: (Int, Int) -> Bool = { _, _ in true }) throws {
    for _ in 0..<ticks {
      now += 1
      try deliver { from, to, _ in passes(from, to) }
      frames.removeAll()
    }
  }

  /// The time of day, in milliseconds.
  var wallMilliseconds: UInt64 { 1 << 40 + now * 10 }
  var moment: MonotonicAndWallTime {
    MonotonicAndWallTime(ticks: Ticks(now), wallMilliseconds: wallMilliseconds)
  }

  func moment(at position: Int) -> MonotonicAndWallTime {
    let wall = Int64(wallMilliseconds) + clockErrors[position]
    return MonotonicAndWallTime(ticks: Ticks(now), wallMilliseconds: UInt64(wall))
  }

  /// Runs one driver. Its writes are durable immediately.
  mutating func serve(_ position: Int) throws {
    drivers[position].advance(to: moment(at: position))
    while drivers[position].flush() {}
    while !(stopsAtInstall && drivers[position].node.isInstallDue),
      let task = drivers[position].takeDiskTask(isDetached: false)
    {
      let isHeld = holdsFetches && task.name == "fetch"
      let result = try task.perform(on: &stores[position])
      if isHeld { hold(result) } else { drivers[position].didComplete(result) }
      while drivers[position].flush() {}
    }
    for outbox in drivers[position].effects.takeOutboxes() {
      guard let to = drivers.firstIndex(where: { $0.id == outbox.peer }) else { continue }
      var decoder = FrameDecoder(frameBytesMax: 1 << 24)
      decoder.append(outbox.writer.bytes)
      while let frame = try decoder.next() { frames.append((position, to, frame)) }
    }
    completions[position] += drivers[position].takeCompletions(of: Register.self)
    events[position] += drivers[position].effects.takeEvents()
  }

  private mutating func hold(_ result: consuming DiskResult) {
    if case .fetched(let entries) = consume result { heldFetch = entries }
  }

  /// Delivers the frames that `take` selects until there are none left. Other frames stay in transit.
  mutating func deliver(_ take: (Int, Int, Frame) -> Bool = { _, _, _ in true }) throws {
    for position in drivers.indices { try serve(position) }
    while let next = frames.firstIndex(where: { take($0.from, $0.to, $0.frame) }) {
      let (from, to, frame) = frames.remove(at: next)
      delivered += 1
      drivers[to].advance(to: moment(at: to))
      drivers[to].receive(frame, from: drivers[from].id)
      try serve(to)
    }
  }

  /// Advances the time until there is a leader that all nodes follow.
  mutating func elect() throws -> Int {
    while true {
      now += 1
      try deliver()
      if let leader = drivers.firstIndex(where: { $0.node.isLeader }),
        drivers.allSatisfy({ $0.node.leader == drivers[leader].id })
      {
        return leader
      }
    }
  }

  mutating func add(
    _ amount: Int, at position: Int, level: UInt8 = 1, within ticks: UInt64 = 1_000
  ) -> UInt64 {
    drivers[position].advance(to: moment(at: position))
    return drivers[position].submit(
      .command, session: .none, operation: Register.Add(amount).encoded(), level: level,
      deadline: Ticks(now + ticks))
  }

  /// Breaks the connection from one node to another, and reconnects.
  mutating func reconnect(_ from: Int, to: Int, _ trafficClass: TrafficClass = .bulk) {
    drivers[from].linkDown(drivers[to].id, trafficClass)
    drivers[from].linkUp(drivers[to].id, trafficClass, reading: options[to].featureLevel)
  }

  /// Advances the time until one of these nodes leads. They can't communicate with the others.
  mutating func elect(among positions: [Int]) throws -> Int {
    while true {
      if let leader = positions.first(where: { drivers[$0].node.isLeader }) { return leader }
      try run(ticks: 1) { positions.contains($0) && positions.contains($1) }
    }
  }

  /// The outcome of the write with this ticket as text, or nil if it's pending.
  func ending(_ ticket: UInt64, at position: Int) -> String? {
    for case .write(ticket, let result) in completions[position] {
      switch result {
      case .success(.outcome(let value)): return "\(value)"
      case .success: return "session"
      case .failure(let error): return "\(error)"
      }
    }
    return nil
  }
}

extension Driver {
  var applier: Applier<Register> {
    get { freeApplier.typed(as: Register.self) }
    set { freeApplier = newValue }
  }

  /// Makes the state machine busy until ``endUse()``, as a slow query does.
  mutating func beginQuery() { core.machine.busySince = core.now.ticks }

  /// Returns the actions for reads, as if every query exceeded the small budget.
  mutating func takeReadActions() -> [ReadAction] {
    var actions: [ReadAction] = []
    while let action = takeReadAction() {
      actions.append(action)
      guard case .answer = action else { continue }
      var job = makeJob()
      lend(forQuery: &job)
      let isAnswered = takeBack(&job, hasAnswer: false)
      #expect(!isAnswered)
    }
    return actions
  }
}
