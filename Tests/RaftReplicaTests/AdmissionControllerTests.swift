import RaftCore
import Testing

@testable import RaftReplica

/// A controller with its samples, as a driver would hold it.
private struct Node {
  var controller: AdmissionController
  var load = NodeLoadSample()
  var now = Ticks(1_000)
  private var lastTicket: UInt64 = 0

  /// The windows have 300 bytes.
  init() {
    var options = ReplicaOptions()
    (options.requestBytesMax, options.chainBytesMax) = (800, 1_000)
    controller = AdmissionController(AdmissionLimits(options))
    controller.update(load, at: now)
  }

  @discardableResult
  mutating func submit(
    _ kind: AdmissionRequest.Kind, bytes: Int = 0, addsData: Bool = false, tenant: UInt64 = 0,
    address: UInt64 = 0,
    client: UInt64, work: Int? = nil, within ticks: Int = 10_000
  ) -> (ticket: UInt64, verdict: AdmissionController.Verdict) {
    var request = AdmissionRequest(kind, bytes: bytes)
    (request.addsData, request.work) = (addsData, work.map { TenantCharge(tenant: tenant, units: $0) })
    lastTicket += 1
    controller.update(load, at: now)
    let source = AdmissionClientID(tenant: tenant, address: address, client: client)
    return (
      lastTicket,
      controller.submit(request, from: source, ticket: lastTicket, deadline: Deadline(ticks: now + ticks))
    )
  }

  mutating func next() -> AdmissionController.Waiter? {
    controller.update(load, at: now)
    return controller.admitNext(of: AdmissionRequest.Kind.allCases)
  }

  mutating func admitAll() -> [UInt64] {
    var tickets: [UInt64] = []
    while let waiter = next() { tickets.append(waiter.ticket) }
    return tickets
  }

  mutating func pass(_ ticks: Int) -> [(ticket: UInt64, reason: AdmissionWaitReason)] {
    now = now + ticks
    controller.update(load, at: now)
    return controller.expire()
  }

  func figures(_ reason: AdmissionWaitReason) -> [Int] {
    controller.figures.filter { $0.reason == reason }.flatMap {
      [$0.waiting, Int($0.milliseconds), Int($0.rejected)]
    }
  }
}

@Suite("Who goes next, and who gives up")
struct AdmissionControllerTests {
  @Test(
    "a tenant's bulk writes wait beyond its share, which grows if commits are slow, and other tenants pass")
  func shares() {
    var node = Node()
    let share = node.controller.limits.workWindow(delayTicks: 0)
    let bulk = (1...4).map { node.submit(.mediumWrite, bytes: 1, tenant: 1, client: $0, work: share / 2) }
    #expect(bulk.map(\.verdict) == [.admit, .admit, .wait, .wait])
    #expect(node.submit(.smallWrite, tenant: 1, client: 5).verdict == .admit)
    let other = node.submit(.mediumWrite, bytes: 1, tenant: 2, client: 6, work: share / 2)
    #expect(node.admitAll() == [other.ticket])
    var done = AdmissionRequest(.mediumWrite, bytes: 1)
    done.work = TenantCharge(tenant: 1, units: share / 2)
    node.controller.release(done)
    #expect(node.admitAll() == [bulk[2].ticket])
    node.load.delayTicks = 1
    #expect(node.admitAll() == [bulk[3].ticket])
  }

  @Test("tenants that both wait get the same work, whatever the cost of their writes")
  func equalWork() {
    var node = Node()
    let window = node.controller.limits.workWindow(delayTicks: 0)
    let costs: [UInt64: Int] = [1: 5 * window, 2: window / 4]
    var (log, done) = ([AdmissionController.Waiter](), [UInt64: Int]())
    node.controller.holdsWork = true
    for client: UInt64 in 0..<800 {
      node.submit(.mediumWrite, tenant: 1 + client % 2, client: client, work: costs[1 + client % 2])
    }
    #expect(node.admitAll().isEmpty)
    node.controller.holdsWork = false
    for _ in 0..<400 {
      while let waiter = node.next() { log.append(waiter) }
      #expect(log.count { $0.source.tenant == 1 } <= 1 && log.count { $0.source.tenant == 2 } <= 4)
      guard case let write = log.removeFirst(), let work = write.request.work else { continue }
      done[work.tenant, default: 0] += work.units
      node.controller.charge([work], isOwn: true)
      node.controller.release(write.request)
    }
    #expect(abs((done[1] ?? 0) - (done[2] ?? 0)) <= 7 * window && done[2] ?? 0 > 80 * window)
  }

  @Test("the work of a tenant at other nodes doesn't hold up its writes here for good")
  func workElsewhere() {
    var shares = TenantWorkShares()
    let (own, other) = (TenantCharge(tenant: 1, units: 50), TenantCharge(tenant: 2, units: 10))
    shares.grant(own)
    shares.charge([own], isOwn: true, waiting: [1, 2])
    shares.release(own)
    shares.grant(other)
    let rounds = (1...10).first { _ in
      shares.charge([own, own, other], isOwn: false, waiting: [1, 2])
      return shares.admits(1, window: 10, lowestDebt: shares.lowestDebt(among: [1, 2]))
    }
    #expect(rounds == 5)
  }

  @Test(
    "a second slow write goes only while no other node keeps the machine busy, however wrong its estimate is",
    arguments: [1, 3], [10, 100, 300])
  func secondWrite(nodes: Int, percentOfEstimate: Int) throws {
    var node = Node()
    let work = TenantCharge(tenant: 1, units: 5 * node.controller.limits.workWindow(delayTicks: 0))
    let writes = (1...8).map { node.submit(.mediumWrite, tenant: 1, client: $0, work: work.units) }
    #expect(writes.map(\.verdict) == [.admit] + Array(repeating: .wait, count: 7))
    var done = AdmissionRequest(.mediumWrite)
    done.work = work
    let measured = TenantCharge(tenant: 1, units: work.units * percentOfEstimate / 100)
    let admitted = (1...4).map { _ in
      for origin in 1...nodes { node.controller.charge([measured], isOwn: origin == nodes) }
      node.controller.release(done)
      return node.admitAll().count
    }
    #expect(admitted == [1, 1, 1, nodes == 1 ? 2 : 1])
  }

  @Test(
    "heavy writes wait briefly for a member that lacks some work, but not for one that is far or left behind")
  func pacing() {
    var pacer = MemberPacer(unitsPerMillisecond: 1)
    func step(_ index: UInt64) -> UInt64? {
      let ends = [
        pacer.didApply(9, through: LogIndex(index), at: 50 * index),
        pacer.didApply(41, through: LogIndex(index), at: 50 * index),
      ]
      #expect(ends == [nil, .init(index: LogIndex(index), milliseconds: 50)])
      return pacer.holdsUntil(at: 50 * index)
    }
    pacer.note(NodeID(1), isAt: .init(), roundTrip: 0)
    #expect([step(1), step(2), pacer.holdsUntil(at: 300)] == [250, 300, nil])
    pacer.note(NodeID(1), isAt: .init(), roundTrip: 110)
    #expect(pacer.holdsUntil(at: 100) == nil)
    pacer.note(NodeID(1), isAt: .init(index: LogIndex(2), milliseconds: 50), roundTrip: 0)
    #expect(pacer.holdsUntil(at: 100) == nil)
    #expect((3...18).map { step($0) != nil } == Array(repeating: true, count: 15) + [false])
  }

  @Test("heavy writes wait for a member that has begun an entry with several slow commands")
  func pacingWithinEntry() {
    var pacer = MemberPacer(unitsPerMillisecond: 1)
    let positions = [50, 100].compactMap { pacer.didApply(50, through: LogIndex(7), at: $0) }
    let holds = positions.map { position in
      pacer.note(NodeID(1), isAt: position, roundTrip: 0)
      return pacer.holdsUntil(at: 100)
    }
    #expect(holds == [300, nil])
  }

  @Test("only the writes of a full tenant wait for its room, and only for a while")
  func fullTenants() {
    var node = Node()
    node.load.server.fullTenants = [1, 2]
    let writes = (1...3).map { node.submit(.smallWrite, addsData: true, tenant: $0, client: $0) }
    #expect(writes.map(\.verdict) == [.wait, .wait, .admit] && node.admitAll().isEmpty)
    node.load.server.fullTenants = [1]
    #expect(node.admitAll() == [writes[1].ticket])
    #expect(node.pass(node.controller.limits.reclaimingTicks - 1).isEmpty && node.admitAll().isEmpty)
    #expect(node.pass(1).isEmpty && node.admitAll() == [writes[0].ticket])
  }

  @Test("tenants take turns, then their addresses, and then the clients of an address")
  func turns() {
    var node = Node()
    node.load.writeBytes = 300
    let senders: [(tenant: UInt64, address: UInt64, client: UInt64)] = [
      (1, 1, 1), (1, 1, 1), (1, 1, 2), (1, 2, 3), (2, 1, 4), (2, 1, 4),
    ]
    for (tenant, address, client) in senders {
      #expect(node.submit(.smallWrite, tenant: tenant, address: address, client: client).verdict == .wait)
    }
    #expect(node.admitAll().isEmpty)
    node.load.writeBytes = 0
    #expect(node.admitAll() == [1, 5, 4, 6, 3, 2])
  }

  @Test("a pipeline keeps its position when its oldest write gives up")
  func expiringPipeline() {
    var node = Node()
    node.load.writeBytes = 300
    for (client, ticks): (UInt64, Int) in [(1, 10), (1, 100), (2, 100)] {
      node.submit(.smallWrite, client: client, within: ticks)
    }
    #expect(node.pass(10).map(\.ticket) == [1])
    node.load.writeBytes = 0
    #expect(node.admitAll() == [2, 3])
  }

  @Test("small writes pass the medium ones of other clients, but not their own")
  func smallWritesPass() {
    var node = Node()
    #expect(node.submit(.mediumWrite, bytes: 400, client: 1).verdict == .admit)
    node.load.writeBytes = 400
    #expect(node.submit(.mediumWrite, bytes: 400, client: 1).verdict == .wait)
    #expect(node.submit(.smallWrite, client: 2).verdict == .admit)
    let skips = [1, 2].map { node.controller.admitsSmallWrite(of: $0, besides: 1, writeBytes: 400) }
    #expect(skips == [false, true])
    #expect(node.submit(.smallWrite, client: 1).verdict == .wait)
    node.controller.release(AdmissionRequest(.mediumWrite, bytes: 400))
    node.load.writeBytes = 0
    #expect(node.admitAll() == [2, 4])
  }

  @Test("a write waits for room for a limited time, and deletions don't", arguments: [false, true])
  func room(isReclaiming: Bool) {
    var node = Node()
    (node.load.server.isEvicting, node.load.server.isReclaiming) = (!isReclaiming, isReclaiming)
    #expect(node.submit(.smallWrite, addsData: true, client: 1).verdict == .wait)
    #expect(node.submit(.smallWrite, client: 2).verdict == .admit)
    #expect(node.pass(isReclaiming ? 499 : 99).isEmpty)
    #expect(node.admitAll().isEmpty)
    #expect(node.pass(1).isEmpty)
    #expect(node.admitAll() == [1])
    #expect(node.figures(.eviction) == [0, isReclaiming ? 5_000 : 1_000, 0])
  }

  @Test("a request gives up at its deadline, and its reason is reported while the wait lasts")
  func deadline() {
    var node = Node()
    node.load.server.hasPlentyOfMemory = false
    #expect(node.submit(.largeInput, client: 1).verdict == .admit)
    for client: UInt64 in [2, 3] { node.submit(.largeInput, client: client, within: 100 * Int(client)) }
    #expect(node.pass(99).isEmpty)
    #expect(node.controller.reasonOfLongWaits(at: node.now) == nil)
    #expect(node.pass(101).map { "\($0.ticket) \($0.reason)" } == ["2 memory"])
    #expect(node.figures(.memory) == [1, 4_000, 1])
    #expect(node.controller.reasonOfLongWaits(at: node.now) == .memory)
    node.load.server.hasPlentyOfMemory = true
    #expect(node.admitAll() == [3])
    #expect(node.controller.reasonOfLongWaits(at: node.now + 200) == nil)
  }

  @Test("short waits of one request add up to a long one")
  func repeatedWaits() {
    var node = Node()
    node.load.server.hasPlentyOfMemory = false
    node.submit(.largeInput, client: 1)
    var request = AdmissionRequest(.largeInput)
    request.waitedTicks = 90
    let source = AdmissionClientID(tenant: 0, address: 0, client: 2)
    #expect(
      node.controller.submit(request, from: source, ticket: 9, deadline: Deadline(ticks: node.now + 500))
        == .wait)
    #expect(node.pass(10).isEmpty)
    #expect(node.controller.reasonOfLongWaits(at: node.now) == .memory)
  }

  @Test("slow flushes hold back retries, but let one through every twenty seconds")
  func flushes() {
    var node = Node()
    (node.load.isFlushBehind, node.load.server.isPostponing) = (true, true)
    for client: UInt64 in [1, 2] { #expect(node.submit(.retry, client: client).verdict == .wait) }
    #expect(node.submit(.trial, client: 3).verdict == .admit)
    #expect(node.pass(1_999).isEmpty)
    #expect(node.admitAll().isEmpty)
    #expect(node.figures(.flush).first == 2)
    #expect(node.pass(1).isEmpty)
    #expect(node.admitAll() == [1])
    node.controller.release(AdmissionRequest(.retry))
    #expect(node.admitAll().isEmpty)
    node.load.isFlushBehind = false
    #expect(node.admitAll() == [2])
    #expect(node.submit(.trial, client: 3, within: 0).verdict == .reject(.deadline, .dataGrowth))
  }

  @Test("the parts of a large write wait for a lagging majority, and briefly for another node's longer write")
  func parts() {
    var node = Node()
    var admitted = [node.controller.admitsParts(isMajorityLagging: true)]
    #expect(node.figures(.majorityLag).first == 1)
    node.controller.note(PartialLargeCommandSizes(bytes: .max, bytesAhead: 1))
    admitted.append(node.controller.admitsParts(isMajorityLagging: false))
    #expect(node.pass(200).isEmpty)
    admitted.append(node.controller.admitsParts(isMajorityLagging: false))
    #expect(admitted == [false, false, true])
    #expect(node.figures(.largeWrites) == [0, 2_000, 0])
  }

  @Test(
    "a large write that runs out of time after a pause names that pause, unless it has made progress since",
    arguments: [false, true])
  func expiryAfterPause(hasProgressed: Bool) {
    var node = Node()
    for isLagging in [true, false] { _ = node.controller.admitsParts(isMajorityLagging: isLagging) }
    if hasProgressed { node.controller.renewLargeDeadlines(until: node.now) }
    #expect(node.controller.expirePausedWrite() == (hasProgressed ? nil : .majorityLag))
  }

  @Test(
    "whatever happens, each request ends once, and each connection keeps its order",
    arguments: 1...40 as ClosedRange<UInt64>)
  func randomLoad(seed: UInt64) {
    var (node, random) = (Node(), RandomSource(seed: seed))
    func draw(_ count: Int) -> Int { Int(random.next() % UInt64(count)) }
    var open: [UInt64: (request: AdmissionRequest, client: UInt64, deadline: Ticks)] = [:]
    var (held, latestWrite) = ([AdmissionRequest](), [UInt64: UInt64]())
    func end(_ ticket: UInt64, isAdmitted: Bool) {
      guard let (request, client, _) = open.removeValue(forKey: ticket) else {
        return #expect(Bool(false), "ticket \(ticket) ends twice")
      }
      guard isAdmitted else { return }
      held.append(request)
      guard request.kind == .smallWrite || request.kind == .mediumWrite else { return }
      #expect(latestWrite.updateValue(ticket, forKey: client) ?? 0 < ticket)
    }
    for _ in 0..<400 {
      switch draw(8) {
      case 0...3:
        let (kind, client, ticks) = (AdmissionRequest.Kind.allCases[draw(6)], UInt64(draw(5)), 1 + draw(300))
        let (ticket, verdict) = node.submit(
          kind, bytes: 200, addsData: draw(3) == 0, tenant: UInt64(draw(3)), address: client / 2,
          client: client,
          within: ticks)
        open[ticket] = (AdmissionRequest(kind, bytes: 200), client, node.now + ticks)
        if verdict != .wait { end(ticket, isAdmitted: verdict == .admit) }
      case 4:
        if !held.isEmpty { node.controller.release(held.remove(at: draw(held.count))) }
        while let waiter = node.next() { end(waiter.ticket, isAdmitted: true) }
        #expect(held.count { $0.kind == .retry } <= 1 && held.count { $0.kind == .mediumWrite } <= 2)
      case 5:
        (node.load.writeBytes, node.load.server.isEvicting) = (draw(900), draw(3) == 0)
        (node.load.isSendingLargeWrite, node.load.server.hasPlentyOfMemory) = (draw(2) == 0, draw(4) == 0)
      case 6:
        for (ticket, _) in node.pass(draw(20)) { end(ticket, isAdmitted: false) }
        #expect(open.values.allSatisfy { $0.deadline > node.now })
      default:
        for ticket in node.controller.tickets(of: UInt64(draw(25))) {
          node.controller.withdraw(ticket)
          end(ticket, isAdmitted: false)
        }
      }
      #expect(node.controller.figures.reduce(0) { $0 + $1.waiting } == open.count)
    }
    node.load = NodeLoadSample()
    repeat {
      for request in exchange(&held, with: []) { node.controller.release(request) }
      while let waiter = node.next() { end(waiter.ticket, isAdmitted: true) }
    } while !held.isEmpty
    #expect(open.isEmpty && !node.controller.hasWaiters && !node.controller.hasGrants)
  }
}
