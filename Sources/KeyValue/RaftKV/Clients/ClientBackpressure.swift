import RaftServer
import RaftSystem

/// What ``ClientBackpressure`` asks of a `MemoryBudget`. Each question may measure the free memory, so it asks only when needed.
protocol FreeMemoryGauge {
  var bytes: Int { get }
  var hasPlenty: Bool { get }
  var isCritical: Bool { get }
  var commandWait: Int? { get }
  var hasWaitingReads: Bool { get }
  func hasRoom(toGrow held: Int, by blockBytes: Int) -> Bool
}

extension MemoryBudget: FreeMemoryGauge {}

/// Decides how a node's clients stay within its memory budget. It has no I/O and no timer; ``ClientMemory`` is its shell.
///
/// When memory is short, large requests are read one at a time, in the order that the admission controller gives them.
/// Connections close, in the `ConnectionSheddingOrder`, only if waiting doesn't help. Times are in milliseconds.
struct ClientBackpressure {
  /// A sample of a large client.
  struct Client {
    let id: UInt64
    var tenant: UInt64 = 0
    /// Its memory for requests, and for replies.
    var inputBytes = 0
    var replyBytes = 0
    /// Whether none of its requests is running.
    var isIdle = true
    var isStalled = false
    var canReceiveReason = true
    /// Whether it waits for a turn.
    var isWaiting = false
    /// Whether it has the turn, and has sent bytes that the node is about to read.
    var hasUnreadInput = false
    /// The maximum time for its request to arrive.
    var timeout: UInt64 = 10_000

    var heldBytes: Int { inputBytes + replyBytes }
    /// The memory that closing the connection would free. A request that is running would keep its own.
    var closableBytes: Int { isIdle ? heldBytes : replyBytes }
  }

  enum InputVerdict: Hashable {
    case read
    /// The client has the turn, but there is no room for more of its request.
    case waitForRoom
    case waitForTurn
  }

  enum Effect: Hashable {
    /// Return the grant of the turn that has ended.
    case endTurn
    /// Let a client that waits for room ask again.
    case retry(UInt64)
    /// Tell the admission controller that all large requests may go.
    case admitAll
    case close(UInt64)
    /// Close small clients, because the large ones hold too little.
    case closeSmall(bytes: Int)
  }

  /// The request that may grow while others wait.
  private struct Turn {
    let client: UInt64
    /// Its size when it last made progress, and the time of that.
    var bytes: Int
    var time: UInt64
    var lacksRoom = false
  }

  /// The memory from which a client is large.
  static var largeBytes: Int { 128 << 10 }
  /// The size up to which a request waits only if memory is nearly exhausted.
  static var mediumBytes: Int { 1 << 20 }
  /// The last part of a command's wait for memory, in which connections are closed.
  private static var closingMilliseconds: Int { 1_000 }
  /// The time in which a client with the turn must send a MiB, and the time for which it keeps the turn while its request runs.
  private static var turnMilliseconds: (sending: UInt64, running: UInt64) { (200, 5_000) }

  /// The memory of all clients beyond which large requests take turns.
  let shareBytes: Int
  /// Whether the last sample has found memory for all large requests.
  private(set) var hadPlenty = true
  private var turn: Turn?
  private var nextDrop: UInt64 = 0

  init(budgetBytes: Int) { shareBytes = min(budgetBytes / 8, 128 << 20) }

  /// The client whose turn it is.
  var turnHolder: UInt64? { turn?.client }

  // MARK: - Reading requests

  /// Decides whether the node may read more of a request that has some size.
  ///
  /// - Parameter allBytes: The memory of all clients.
  mutating func judge(
    input size: Int, of client: UInt64, allBytes: Int, by gauge: some FreeMemoryGauge, at now: UInt64
  ) -> InputVerdict {
    guard size >= Self.largeBytes, allBytes > shareBytes / 16 else {
      if turnHolder == client { turn?.lacksRoom = false }
      return .read
    }
    let hasRoom = hasRoom(forInput: size, by: gauge)
    guard turnHolder == client else {
      let mayGrow =
        size <= Self.mediumBytes
        ? gauge.hasRoom(toGrow: allBytes, by: 0) : hasRoom && hasSpareMemory(allBytes: allBytes, by: gauge)
      if !mayGrow { hadPlenty = false }
      return mayGrow ? .read : .waitForTurn
    }
    // The client wasn't silent while the node didn't read.
    if hasRoom, turn?.lacksRoom == true { turn?.time = now }
    turn?.lacksRoom = !hasRoom
    return hasRoom ? .read : .waitForRoom
  }

  /// A request's buffer grows to four times its content, and a JSON value is then copied once more.
  func hasRoom(forInput size: Int, by gauge: some FreeMemoryGauge) -> Bool {
    gauge.hasRoom(toGrow: size, by: size <= Self.mediumBytes ? 0 : min(5 * size, shareBytes))
  }

  private func hasSpareMemory(allBytes: Int, by gauge: some FreeMemoryGauge) -> Bool {
    allBytes <= shareBytes && gauge.hasPlenty
  }

  /// Returns whether a request that the admission controller has admitted must hold the turn.
  func needsTurn(forInput size: Int) -> Bool { !hadPlenty && size >= Self.largeBytes }

  /// Gives the turn to a client. Returns false if another one has it.
  mutating func beginTurn(of client: UInt64, inputBytes: Int, at now: UInt64) -> Bool {
    guard turn == nil else { return false }
    turn = Turn(client: client, bytes: inputBytes, time: now)
    return true
  }

  // MARK: - Looking at the large clients

  /// Takes a sample of all large clients, in the order of their ids. Call this regularly while there are any, or there is a turn.
  mutating func look(at clients: [Client], allBytes: Int, by gauge: some FreeMemoryGauge, now: UInt64)
    -> [Effect]
  {
    var effects = makeRoom(among: clients, by: gauge, at: now) + followTurn(among: clients, at: now)
    if clients.contains(where: \.isWaiting), hasSpareMemory(allBytes: allBytes, by: gauge) {
      hadPlenty = true
      effects.append(.admitAll)
    }
    return effects
  }

  private mutating func followTurn(among clients: [Client], at now: UInt64) -> [Effect] {
    guard let current = turn else { return [] }
    // A request that has ended leaves little input.
    guard let client = clients.first(where: { $0.id == current.client }),
      client.inputBytes >= current.bytes / 2
    else { return endTurn() }
    // The turn lasts while the request grows by a MiB in 200 ms. With many waiters, that rate is checked sooner, so that a round
    // of silent ones takes a quarter of the timeout. Otherwise, sixty of them would keep all others waiting until their deadlines.
    let (full, waiters) = (Self.turnMilliseconds.sending, UInt64(clients.count(where: \.isWaiting)))
    let period = min(full, max(client.timeout / max(4 * waiters, 1), 1))
    if client.inputBytes >= current.bytes + Self.mediumBytes * Int(period) / Int(full) {
      turn = Turn(client: client.id, bytes: client.inputBytes, time: now, lacksRoom: current.lacksRoom)
    } else if current.lacksRoom {
      // Otherwise, incomplete requests that fill the memory would wait for each other forever.
      if now - current.time >= client.timeout { return [.close(client.id)] }
    } else if now - current.time
      >= (!client.isIdle ? Self.turnMilliseconds.running : client.hasUnreadInput ? full : period)
    {
      return endTurn()
    }
    return current.lacksRoom ? [.retry(client.id)] : []
  }

  private mutating func endTurn() -> [Effect] {
    turn = nil
    return [.endTurn]
  }

  /// Closes paused clients if other work waits for their memory, and active ones if a committed command has waited long.
  private mutating func makeRoom(among clients: [Client], by gauge: some FreeMemoryGauge, at now: UInt64)
    -> [Effect]
  {
    let wait = gauge.commandWait
    guard
      wait != nil || gauge.hasWaitingReads || clients.contains(where: \.isWaiting) || turn?.lacksRoom == true
    else { return [] }
    if clients.contains(where: \.isStalled), !gauge.hasPlenty {
      return Self.order(of: clients, in: .workWaits).map(Effect.close)
    }
    guard let wait, wait >= MemoryBudget.commandWaitMax - Self.closingMilliseconds, now >= nextDrop else {
      return []
    }
    nextDrop = now + 100
    let isLastChance = wait >= MemoryBudget.commandWaitMaxForReplies - Self.closingMilliseconds
    if isLastChance, gauge.isCritical { return free(Self.mediumBytes, among: clients, allBytes: 0) }
    return Self.order(of: clients, in: .commandWaits).prefix(1).map(Effect.close)
  }

  /// Returns what to close when the process is about to exceed its limit: at least as much as the clients have grown since the
  /// last sample, as far as they exceed their share.
  ///
  /// Counter-example to closing one client each time: 1,400 subscribers have 200 KB each, and every sample follows a MiB of growth.
  func relieveExhaustion(among clients: [Client], allBytes: Int, grownBy growth: Int) -> [Effect] {
    let wanted = min(max(growth, shareBytes / 8), allBytes - shareBytes)
    return free(max(wanted, Self.mediumBytes), among: clients, allBytes: allBytes)
  }

  private func free(_ wanted: Int, among clients: [Client], allBytes: Int) -> [Effect] {
    var (effects, rest) = ([Effect](), wanted)
    var order = Self.order(of: clients, in: .exhausted)
    while rest > 0, let id = order.next() {
      effects.append(.close(id))
      rest -= clients.first { $0.id == id }?.closableBytes ?? 0
    }
    // If running requests hold the memory, closing the small clients wouldn't help.
    let smallBytes = clients.reduce(allBytes) { $0 - $1.heldBytes }
    if rest > 0, clients.isEmpty || smallBytes > shareBytes / 2 { effects.append(.closeSmall(bytes: rest)) }
    return effects
  }

  /// Few clients go at a time, so addresses don't count here, and neither do tenants once memory is exhausted. Otherwise, a
  /// reply of 30 MiB could end the process while the node closes the small connections of another.
  private static func order(of clients: [Client], in shortage: ConnectionSheddingOrder<UInt64>.MemoryPressure)
    -> ConnectionSheddingOrder<UInt64>
  {
    let candidates = clients.compactMap { client -> ConnectionSheddingOrder<UInt64>.Candidate? in
      let bytes = shortage == .workWaits ? client.heldBytes : client.closableBytes
      guard bytes >= largeBytes else { return nil }
      return .init(
        client.id, tenant: shortage == .exhausted ? 0 : client.tenant, address: 0, bytes: bytes,
        isStalled: client.isStalled, canReceiveReason: client.canReceiveReason)
    }
    return ConnectionSheddingOrder(candidates, in: shortage)
  }
}
