import RaftCore
import RaftServer
import RaftSystem
import RaftTransport

/// Keeps a node's clients within its `MemoryBudget`. When memory is short, large requests are read one at a time, in the order
/// that the admission controller gives them. This type samples the memory, and closes connections, in the `ConnectionSheddingOrder`, only if
/// waiting doesn't help.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class ClientBackpressure: @unchecked Sendable {
  /// The memory from which a client is large.
  static var largeBytes: Int { 128 << 10 }
  /// The size up to which a request waits only if memory is nearly exhausted.
  private static var mediumBytes: Int { 1 << 20 }
  /// The interval between two looks while there are large clients, in milliseconds.
  private static var period: UInt64 { 10 }
  /// The last part of a command's wait for memory, in which connections are closed.
  private static var closingMilliseconds: Int { 1_000 }
  /// The times after which a client that sends less than a MiB, and one whose request is still running, lose their turn.
  private static var turnMilliseconds: (silent: UInt64, running: UInt64) { (200, 5_000) }

  /// The request that may grow while others wait.
  private struct GrowingRequest {
    let client: BaseClientHandler
    let grant: AdmissionGate.Grant
    /// Its size when it last made progress, and the time of that.
    var bytes: Int
    var time: UInt64
    /// The same for growth by any number of bytes.
    var latest: (bytes: Int, time: UInt64)
    var lacksRoom = false
  }

  private let memory: ClientMemory
  private let budget: MemoryBudget
  private let node: ReplicaMemoryAccount
  private let admission: AdmissionGate
  private let loop: EventLoop
  /// The memory of all clients beyond which large requests take turns.
  private let shareBytes: Int
  private var large: [ObjectIdentifier: BaseClientHandler] = [:]
  /// Whether the last sample has found memory for all large requests.
  private(set) var hadPlenty = true
  private var turn: GrowingRequest?
  private var reported = (clients: 0, replies: 0)
  /// The memory of all clients when the free memory was last measured.
  private var checkedBytes = 0
  private var nextDrop: UInt64 = 0
  private var isLooking = false

  /// Returns nil if the node has no budget.
  init?(_ memory: ClientMemory, of replica: KeyValueReplica) {
    guard let budget = replica.memory.budget else { return nil }
    (self.memory, self.budget, node) = (memory, budget, replica.memory)
    (admission, loop) = (replica.admission, replica.loop)
    shareBytes = min(budget.bytes / 8, 128 << 20)
  }

  deinit { report(clients: 0, replies: 0) }

  /// Notes the memory that a client holds now. This may close its connection or another one.
  func note(_ bytes: Int, of client: BaseClientHandler) {
    guard bytes >= Self.largeBytes || memory.bytes > shareBytes else { return }
    if bytes >= Self.largeBytes { large[ObjectIdentifier(client)] = client }
    lookSoon()
    // A subscriber's output is one array, which briefly takes three times its size when it grows.
    if client.connection.pendingBytes > budget.bytes / 8, !client.isOver { return client.letGo() }
    // One turn of the loop can answer hundreds of clients, so this can't wait for the next look.
    guard memory.bytes > shareBytes, memory.bytes - checkedBytes >= Self.mediumBytes else { return }
    checkedBytes = memory.bytes
    measure()
    if budget.isExhausted { closeNext(in: .exhausted) }
  }

  /// Returns whether the node may read more from a large client. If not, it calls ``BaseClientHandler/pump()`` later.
  ///
  /// A client that has sent nothing since the last call is never paused. Otherwise, its own timer would make it queue again and
  /// again, it would never count as stalled, and an active client would be closed in its place.
  func admitsInput(of client: BaseClientHandler) -> Bool {
    let size = client.inputBytes
    guard size == client.admittedBytes && turn?.client !== client || mayGrow(client, from: size) else {
      return false
    }
    client.admittedBytes = size
    return true
  }

  private func mayGrow(_ client: BaseClientHandler, from size: Int) -> Bool {
    guard size >= Self.largeBytes, memory.bytes > shareBytes / 16 else { return true }
    let hasRoom = hasRoom(for: client)
    if turn?.client !== client {
      if size <= Self.mediumBytes ? budget.hasRoom(toGrow: memory.bytes) : hasRoom && hasSpareMemory {
        return true
      }
      hadPlenty = false
      lookSoon()
      if client.inputTicket == nil { requestTurn(for: client) }
      guard turn?.client === client else { return false }
    }
    turn?.lacksRoom = !hasRoom
    return hasRoom
  }

  /// A request's buffer grows to four times its content, and a JSON value is then copied once more.
  private func hasRoom(for client: BaseClientHandler) -> Bool {
    let size = client.inputBytes
    return budget.hasRoom(toGrow: size, by: size <= Self.mediumBytes ? 0 : min(5 * size, shareBytes))
  }

  private var hasSpareMemory: Bool { memory.bytes <= shareBytes && budget.hasPlenty }

  private var hasWaiters: Bool { large.values.contains { $0.inputTicket != nil } }

  private func lookSoon() {
    guard !exchange(&isLooking, with: true) else { return }
    _ = loop.schedule(after: Self.period) { [weak self] in self?.look() }
  }

  private func look() {
    isLooking = false
    large = large.filter { !$0.value.isOver && $0.value.heldBytes >= Self.largeBytes }
    checkedBytes = min(checkedBytes, memory.bytes)
    measure()
    makeRoom()
    followTurn()
    if hasWaiters, hasSpareMemory {
      hadPlenty = true
      admission.conditionsChanged()
    }
    if !large.isEmpty || turn != nil || memory.bytes > shareBytes { lookSoon() }
  }

  private func measure() {
    let (held, replies) = large.values.reduce((0, 0)) { ($0.0 + $1.closableBytes, $0.1 + $1.replyBytes) }
    report(clients: held, replies: replies)
    node.isTight = memory.bytes > shareBytes && !budget.hasPlenty
  }

  private func report(clients: Int, replies: Int) {
    budget.change(.clients, by: clients - reported.clients)
    budget.change(.replies, by: replies - reported.replies)
    reported = (clients, replies)
  }

  // MARK: - Turns

  /// A client that can't be rejected waits without a deadline. That ends soon, because those ahead of it give up.
  private func requestTurn(for client: BaseClientHandler) {
    let bytes = client.inputBytes + (client.announcedBytes ?? 0)
    var request = AdmissionRequest(.largeInput, bytes: bytes)
    (request.expires, request.waitedTicks) = (client.isRejectable, client.inputWaitTicks)
    let (terms, since) = (
      RequestClientAndStartTime(client.source(in: client.namespace), since: client.requestStart),
      admission.clock
    )
    client.inputTicket = admission.request(request, on: terms) { [self] verdict in
      let hasWaited = client.inputTicket.take() != nil
      client.inputWaitTicks += max(admission.clock, since).rawValue - since.rawValue
      // A client that has paused in the middle of its request waits for nothing. It must neither be closed at the deadline, nor
      // hold up the others with a turn. It asks again after its next bytes.
      let wasSilent = hasWaited && !client.connection.hasUnreadInput && hasRoom(for: client)
      switch verdict {
      case .success(let grant):
        wasSilent ? admission.release(grant) : beginTurn(of: client, holding: grant)
      case .failure(let error):
        let isOverdue = !wasSilent && (error.reason == .deadline || error.reason == .noLeader)
        if isOverdue, client.isReadingPaused, client.isRejectable { client.letGo(because: .memoryTimeout) }
      }
      if wasSilent {
        (client.inputWaitTicks, client.admittedBytes) = (0, client.inputBytes)
      }
      // The controller is still going through the other requests.
      if hasWaited { loop.async { client.pump() } }
    }
  }

  private func beginTurn(of client: BaseClientHandler, holding grant: AdmissionGate.Grant) {
    let size = client.inputBytes
    let needsTurn = !hadPlenty && !client.isOver && size >= Self.largeBytes
    guard needsTurn, turn == nil else {
      admission.release(grant)
      // Only a node that is in no cluster admits a second request, and it couldn't serve that one anyway.
      if needsTurn { client.letGo() }
      return
    }
    turn = GrowingRequest(
      client: client, grant: grant, bytes: size, time: loop.milliseconds, latest: (size, loop.milliseconds))
  }

  private func endTurn() { if let grant = turn.take()?.grant { admission.release(grant) } }

  private func followTurn() {
    guard let current = turn else { return }
    let (client, now) = (current.client, loop.milliseconds)
    let size = client.inputBytes
    if size != current.latest.bytes { turn?.latest = (size, now) }
    if client.isOver || size < current.bytes / 2 || size == current.latest.bytes && hasPaused(current) {
      endTurn()
    } else if size >= current.bytes + Self.mediumBytes {
      turn?.bytes = size
      turn?.time = now
    } else if current.lacksRoom {
      // Otherwise, incomplete requests that fill the memory would wait for each other forever.
      if now - current.time >= client.timeout { client.letGo() }
    } else if now - current.time
      >= (client.isIdle ? Self.turnMilliseconds.silent : Self.turnMilliseconds.running)
    {
      endTurn()
    }
    guard current.lacksRoom else { return }
    client.pump()
    if turn?.lacksRoom == false { turn?.time = now }
  }

  /// Returns whether a client has sent nothing for its share of a quarter of the timeout. With a fixed time, sixty clients that
  /// pause in their requests would keep all those behind them waiting until their deadlines.
  private func hasPaused(_ turn: GrowingRequest) -> Bool {
    let client = turn.client
    guard !client.isReadingPaused, client.isIdle else { return false }
    let waiters = large.values.count { $0.inputTicket != nil }
    return (loop.milliseconds - turn.latest.time) * UInt64(4 * waiters) >= client.timeout
      && !client.connection.hasUnreadInput
  }

  // MARK: - Closing connections

  /// Closes paused clients if other work waits for their memory, and active ones if a committed command has waited long.
  private func makeRoom() {
    let wait = budget.commandWait
    guard wait != nil || budget.hasWaitingReads || hasWaiters || turn?.lacksRoom == true else { return }
    if large.values.contains(where: \.isStalled), !budget.hasPlenty {
      for client in order(in: .workWaits) { client.letGo() }
    }
    guard let wait, wait >= MemoryBudget.commandWaitMax - Self.closingMilliseconds,
      loop.milliseconds >= nextDrop
    else { return }
    nextDrop = loop.milliseconds + 100
    let isLastChance = wait >= MemoryBudget.commandWaitMaxForReplies - Self.closingMilliseconds
    closeNext(in: isLastChance && budget.isCritical ? .exhausted : .commandWaits)
  }

  private func closeNext(in shortage: ConnectionSheddingOrder<BaseClientHandler>.MemoryPressure) {
    if shortage == .exhausted, large.values.allSatisfy(\.isOver) {
      return memory.shrink(by: Self.mediumBytes)
    }
    var order = order(in: shortage)
    order.next()?.letGo()
  }

  /// Addresses don't count here, because only one client goes at a time. Otherwise, a reply of 30 MiB could exhaust the memory
  /// while the node closes the small connections of another address.
  private func order(in shortage: ConnectionSheddingOrder<BaseClientHandler>.MemoryPressure)
    -> ConnectionSheddingOrder<
      BaseClientHandler
    >
  {
    let clients = large.values.filter { !$0.isOver }.sorted { $0.admissionNumber < $1.admissionNumber }
    let candidates = clients.compactMap { client -> ConnectionSheddingOrder<BaseClientHandler>.Candidate? in
      let bytes = shortage == .workWaits ? client.heldBytes : client.closableBytes
      guard bytes >= Self.largeBytes else { return nil }
      return .init(
        client, address: 0, bytes: bytes, isStalled: client.isStalled,
        canReceiveReason: client.canReceiveReason)
    }
    return ConnectionSheddingOrder(candidates, in: shortage)
  }
}

extension BaseClientHandler {
  /// The part of its memory that isn't output.
  fileprivate var inputBytes: Int { heldBytes - replyBytes }

  /// Whether it has an incomplete request whose error would cost it no other reply.
  fileprivate var isRejectable: Bool { !isOver && announcedBytes != nil && canReceiveReason }

  /// The memory that closing the connection would free. A request that is running would keep its own.
  fileprivate var closableBytes: Int { isIdle ? heldBytes : replyBytes }
}
