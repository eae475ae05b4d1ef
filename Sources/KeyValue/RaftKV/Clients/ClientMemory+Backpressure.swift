import RaftCore
import RaftServer
import RaftSystem
import RaftTransport

// The shell around ``ClientBackpressure``: it samples the large clients, asks for their turns, and carries out the effects.

extension ClientMemory {
  /// The state of that shell, for one replica with a memory budget.
  ///
  /// `@unchecked Sendable`: confined to the node's loop.
  final class BudgetLink: @unchecked Sendable {
    fileprivate let budget: MemoryBudget
    fileprivate let node: ReplicaMemoryAccount
    fileprivate let admission: AdmissionGate
    fileprivate let loop: EventLoop
    fileprivate(set) var backpressure: ClientBackpressure
    fileprivate var large: [UInt64: BaseClientHandler] = [:]
    fileprivate var grant: AdmissionGate.Grant?
    /// The memory of all clients at the last sample that their growth has caused.
    fileprivate var checkedBytes = 0
    /// The size of the output buffers that have grown since the free memory was last measured. Each may have doubled.
    fileprivate var grownBufferBytes = 0
    fileprivate var isLooking = false
    private var reported = (clients: 0, replies: 0)

    /// Returns nil if the node has no budget.
    init?(to replica: KeyValueReplica) {
      guard let budget = replica.memory.budget else { return nil }
      (self.budget, node, admission, loop) = (budget, replica.memory, replica.admission, replica.loop)
      backpressure = ClientBackpressure(budgetBytes: budget.bytes)
    }

    deinit { report(clients: 0, replies: 0) }

    fileprivate func report(clients: Int, replies: Int) {
      budget.change(.clients, by: clients - reported.clients)
      budget.change(.replies, by: replies - reported.replies)
      reported = (clients, replies)
    }
  }

  /// The interval between two looks while there are large clients, in milliseconds.
  private static var period: UInt64 { 10 }

  /// Tells the budget of the memory that a client holds now. This may close its connection or another one.
  func noteInBudget(_ held: Int, after former: Int, of client: BaseClientHandler) {
    guard let link, case let isLarge = held >= ClientBackpressure.largeBytes,
      isLarge || bytes > link.backpressure.shareBytes
    else { return }
    if isLarge { link.large[client.admissionNumber] = client }
    lookSoon(link)
    // A subscriber's output is one array, which briefly takes three times its size when it grows.
    if client.connection.pendingBytes > link.budget.bytes / 8, !client.isOver { return client.letGo() }
    // One turn of the loop can answer hundreds of clients, so this can't wait for the next look.
    guard bytes > link.backpressure.shareBytes else { return }
    if held > former { link.grownBufferBytes += client.connection.pendingBytes }
    let growth = bytes - link.checkedBytes
    guard max(growth, link.grownBufferBytes) >= ClientBackpressure.mediumBytes else { return }
    link.grownBufferBytes = 0
    let lacksAddresses = held > former && link.budget.lacksAddresses
    let isExhausted = lacksAddresses || link.budget.isExhausted
    guard isExhausted || growth >= ClientBackpressure.mediumBytes else { return }
    let clients = sample(link)
    if isExhausted {
      // A few closed connections leave only holes that are too small for the next buffer, so all above the share must go.
      let wanted = lacksAddresses ? bytes : growth
      perform(link.backpressure.relieveExhaustion(among: clients, allBytes: bytes, grownBy: wanted), link)
    }
    link.checkedBytes = bytes
  }

  /// Returns whether the node may read more from a large client. If not, it calls ``BaseClientHandler/pump()`` later.
  ///
  /// A client that has sent nothing since the last call is never paused. Otherwise, its own timer would make it queue again and
  /// again, it would never count as stalled, and an active client would be closed in its place.
  func admitsInput(of client: BaseClientHandler) -> Bool {
    guard let link else { return true }
    let (size, id) = (client.inputBytes, client.admissionNumber)
    if size == client.admittedBytes, link.backpressure.turnHolder != id { return true }
    func judge() -> ClientBackpressure.InputVerdict {
      link.backpressure.judge(
        input: size, of: id, allBytes: bytes, by: link.budget, at: link.loop.milliseconds)
    }
    var verdict = judge()
    if verdict == .waitForTurn {
      lookSoon(link)
      if client.inputTicket == nil { requestTurn(for: client, link) }
      if link.backpressure.turnHolder == id { verdict = judge() }
    }
    if verdict == .read { client.admittedBytes = size }
    return verdict == .read
  }

  private func lookSoon(_ link: BudgetLink) {
    guard !exchange(&link.isLooking, with: true) else { return }
    _ = link.loop.schedule(after: Self.period) { [weak self, weak link] in
      if let link { self?.look(link) }
    }
  }

  private func look(_ link: BudgetLink) {
    link.isLooking = false
    link.large = link.large.filter { !$0.value.isOver && $0.value.heldBytes >= ClientBackpressure.largeBytes }
    link.checkedBytes = min(link.checkedBytes, bytes)
    let (clients, now) = (sample(link), link.loop.milliseconds)
    perform(link.backpressure.look(at: clients, allBytes: bytes, by: link.budget, now: now), link)
    if !link.large.isEmpty || link.grant != nil || bytes > link.backpressure.shareBytes { lookSoon(link) }
  }

  /// Returns the large clients, and reports their memory to the budget.
  private func sample(_ link: BudgetLink) -> [ClientBackpressure.Client] {
    let clients = link.large.filter { !$0.value.isOver }.sorted { $0.key < $1.key }.map { id, client in
      ClientBackpressure.Client(
        id: id, tenant: client.tenant ?? 0, inputBytes: client.inputBytes, replyBytes: client.replyBytes,
        isIdle: client.isIdle, isStalled: client.isStalled, canReceiveReason: client.canReceiveReason,
        isWaiting: client.inputTicket != nil,
        hasUnreadInput: id == link.backpressure.turnHolder && client.connection.hasUnreadInput,
        timeout: client.timeout)
    }
    link.report(
      clients: clients.reduce(0) { $0 + $1.closableBytes }, replies: clients.reduce(0) { $0 + $1.replyBytes })
    link.node.isTight = bytes > link.backpressure.shareBytes && !link.budget.hasPlenty
    return clients
  }

  private func perform(_ effects: [ClientBackpressure.Effect], _ link: BudgetLink) {
    for effect in effects {
      switch effect {
      case .endTurn: if let grant = link.grant.take() { link.admission.release(grant) }
      case .retry(let id): link.large[id]?.pump()
      case .admitAll: link.admission.conditionsChanged()
      case .close(let id): if let client = link.large[id], !client.isOver { client.letGo() }
      case .closeSmall(let bytes): shrink(by: bytes, below: ClientBackpressure.largeBytes)
      }
    }
  }

  // MARK: - Turns

  /// A client that can't be rejected waits without a deadline. That ends soon, because those ahead of it give up.
  private func requestTurn(for client: BaseClientHandler, _ link: BudgetLink) {
    var request = AdmissionRequest(.largeInput, bytes: client.inputBytes + (client.announcedBytes ?? 0))
    (request.expires, request.waitedTicks) = (client.isRejectable, client.inputWaitTicks)
    let terms = RequestClientAndStartTime(client.source(in: client.namespace), since: client.requestStart)
    let since = (ticks: link.admission.clock, nanoseconds: link.loop.nanoseconds)
    client.inputTicket = link.admission.request(request, on: terms) { [self] verdict in
      let hasWaited = client.inputTicket.take() != nil
      client.inputWaitTicks += max(link.admission.clock, since.ticks).rawValue - since.ticks.rawValue
      // A client that has paused in the middle of its request waits for nothing. It must neither be closed at the deadline, nor
      // hold up the others with a turn. It asks again after its next bytes.
      let wasSilent =
        hasWaited && !client.connection.hasUnreadInput
        && link.backpressure.hasRoom(forInput: client.inputBytes, by: link.budget)
      switch verdict {
      case .success(let grant):
        wasSilent ? link.admission.release(grant) : beginTurn(of: client, holding: grant, link)
      case .failure(let error):
        let isOverdue = !wasSilent && (error.reason == .deadline || error.reason == .noLeader)
        if isOverdue, client.isReadingPaused, client.isRejectable { client.letGo(because: .memoryTimeout) }
      }
      if wasSilent {
        (client.inputWaitTicks, client.admittedBytes) = (0, client.inputBytes)
      } else if hasWaited {
        client.statistics.namespaces.counts(of: client.namespace).add(
          wait: link.loop.nanoseconds - since.nanoseconds)
      }
      // The controller is still going through the other requests.
      if hasWaited { link.loop.async { client.pump() } }
    }
  }

  private func beginTurn(of client: BaseClientHandler, holding grant: AdmissionGate.Grant, _ link: BudgetLink)
  {
    let (size, now) = (client.inputBytes, link.loop.milliseconds)
    let needsTurn = !client.isOver && link.backpressure.needsTurn(forInput: size)
    guard needsTurn, link.backpressure.beginTurn(of: client.admissionNumber, inputBytes: size, at: now) else {
      link.admission.release(grant)
      // Only a node that is in no cluster admits a second request, and it couldn't serve that one anyway.
      if needsTurn { client.letGo() }
      return
    }
    link.grant = grant
  }
}

extension BaseClientHandler {
  /// The part of its memory that isn't output.
  fileprivate var inputBytes: Int { heldBytes - replyBytes }

  /// Whether it has an incomplete request whose error would cost it no other reply.
  fileprivate var isRejectable: Bool { !isOver && announcedBytes != nil && canReceiveReason }
}

extension MemoryBudget {
  /// Whether `ulimit -d` lets the heap grow only a little more. Its free blocks don't count, because a buffer that doubles
  /// doesn't fit where the others were.
  fileprivate var lacksAddresses: Bool {
    guard let limit = allowance?.limit.dataBytes, let used = ProcessResourceUsage.memory?.data else {
      return false
    }
    return limit - used < min(bytes / 16, 128 << 20)
  }
}
