import RaftCore
import RaftStateMachine

/// Decides which request goes next, and which gives up, when a node has more work than it can do. It has no I/O and no timer.
///
/// Its owner passes a sample with ``update(_:at:)`` before it asks anything, calls ``admitNext(of:)`` after events that may
/// have changed the load, and calls ``expire()`` whenever it checks deadlines. See Docs/internals/admission.md.
struct AdmissionController: Sendable {
  typealias Waiter = AdmissionQueues.Waiter
  private typealias Resource = AdmissionQueues.Resource

  enum Verdict: Hashable {
    case admit
    case wait
    case reject(ReplicaError.Reason, AdmissionWaitReason)
  }

  let limits: AdmissionLimits
  private(set) var conditions = NodeLoadSample()
  private var now = Ticks.zero
  private var waiting = AdmissionQueues()
  private var statistics = AdmissionWaitStatistics()
  /// The bytes of medium writes, and the turns of other kinds, that haven't been returned yet.
  private var granted = (mediumBytes: 0, estimates: 0, trials: 0, retries: 0, inputs: 0)
  private var shares = TenantWorkShares()
  /// Whether the writes with an estimate of their work wait for another member. See ``MemberPacer``.
  var holdsWork = false
  /// The time since which flushes have held back all retries.
  private var retriesHeldSince: Ticks?
  /// The time until which the next part of a large write waits for that of another node.
  private var yieldsUntil = Ticks.zero
  /// The reason why the large write that is being sent gets no further part, and the time since then.
  private var pause: (reason: AdmissionWaitReason, since: Ticks)?
  /// The reason for which that write has last waited since its deadline was set. If it may go on just before the deadline, and
  /// then runs out of time, that is still the cause.
  private var latestWait: AdmissionWaitReason?

  init(_ limits: AdmissionLimits) { self.limits = limits }

  var hasWaiters: Bool { !waiting.isEmpty || pause != nil }
  var hasGrants: Bool { granted != (0, 0, 0, 0, 0) }

  /// Takes a sample of the load, and the time.
  mutating func update(_ conditions: NodeLoadSample, at now: Ticks) {
    if now > self.now, hasWaiters {
      let milliseconds = (now.rawValue - self.now.rawValue) * UInt64(limits.tickMilliseconds)
      for (reason, count) in waitingCounts { statistics.add(milliseconds * UInt64(count), to: reason) }
      // Otherwise, a tenant whose writes are slow for another reason than their work would hold up all others.
      shares.forgive(Int(min(milliseconds, 60_000)) * limits.workUnitsPerMillisecond / 4)
    }
    (self.conditions, self.now) = (conditions, now)
    let holdsRetries = conditions.isFlushBehind && conditions.server.isPostponing && granted.retries == 0
    retriesHeldSince = holdsRetries ? retriesHeldSince ?? now : nil
  }

  // MARK: - Asking

  /// Returns whether the node has room for one more request at all. A program's calls don't wait, so only this limits them.
  @inline(__always)
  mutating func accepts(besides requestCount: Int, writeBytes: Int = 0) -> Bool {
    if limits.hasRoom(besides: requestCount, writeBytes: writeBytes) { return true }
    statistics.countRejection(for: .writes)
    return false
  }

  /// Returns whether a small write that needs no room for data would be admitted. It needs no sample, and takes no grant.
  @inline(__always)
  mutating func admitsSmallWrite(of client: UInt64, besides writeCount: Int, writeBytes: Int) -> Bool {
    hasWindow(besides: writeCount, writeBytes: writeBytes)
      && (waiting.isEmpty || isNext(.smallWrite, of: client))
  }

  /// Returns whether a request of a kind, which needs no room for data, would be admitted now.
  func admits(_ kind: AdmissionRequest.Kind, of client: UInt64) -> Bool {
    isNext(kind, of: client) && isAvailable(.share(kind))
  }

  /// Decides on a request. Unless it is rejected, the caller owes one ``release(_:)`` from its admission on.
  mutating func submit(
    _ request: AdmissionRequest, from source: AdmissionClientID, ticket: UInt64, deadline: Deadline
  ) -> Verdict {
    let since = Ticks(now.rawValue - min(request.waitedTicks, now.rawValue))
    var waiter = Waiter(ticket: ticket, request: request, source: source, deadline: deadline, since: since)
    if isAvailable(.roomForData), !conditions.server.fullTenants.contains(source.tenant),
      !waiting.hasLine(of: source.client, for: request.kind)
    {
      waiter.request.addsData = false
    }
    if request.kind == .largeWrite, conditions.largeWriteBytes + request.bytes > limits.largeWriteBytesMax {
      return reject(waiter, as: .busy)
    }
    // Otherwise, a write that the state machine postpones again and again would never end.
    if request.kind == .trial || request.kind == .retry, isOverdue(waiter) {
      return reject(waiter, as: .deadline)
    }
    guard !waiter.request.addsData, admits(request.kind, of: source.client),
      request.work == nil || !holdsWork && shares.admits(source.tenant, window: workWindow, lowestDebt: .max)
    else {
      waiting.add(waiter)
      return .wait
    }
    if request.kind == .largeWrite { latestWait = nil }
    grant(request, times: 1)
    return .admit
  }

  /// Admits the next waiting request of some kinds, if there is one that may go now.
  mutating func admitNext(of kinds: [AdmissionRequest.Kind]) -> Waiter? {
    guard !waiting.isEmpty else { return nil }
    let full = conditions.server.fullTenants
    while isAvailable(.roomForData), waiting.takeNext(for: .roomForData, where: { !full.contains($0) }) != nil
    {}
    for kind in kinds where isAvailable(.share(kind)) {
      let next =
        kind == .mediumWrite ? takeNextMediumWrite() : waiting.takeNext(for: .share(kind)) { _ in true }
      guard let waiter = next else { continue }
      if kind == .largeWrite { latestWait = reason(for: waiter.resource) }
      grant(waiter.request, times: 1)
      return waiter
    }
    return nil
  }

  private mutating func takeNextMediumWrite() -> Waiter? {
    guard !holdsWork else { return nil }
    let (shares, window) = (shares, workWindow)
    let lowestDebt = shares.lowestDebt(among: waiting.tenants(for: .share(.mediumWrite)))
    return waiting.takeNext(for: .share(.mediumWrite)) {
      shares.admits($0, window: window, lowestDebt: lowestDebt)
    }
  }

  /// Charges the work that the state machine has done, for the clients of this node or of another.
  mutating func charge(_ charges: [TenantCharge], isOwn: Bool) {
    shares.charge(charges, isOwn: isOwn, waiting: waiting.tenants(for: .share(.mediumWrite)))
  }

  /// Takes back what a request was granted.
  mutating func release(_ request: AdmissionRequest) {
    grant(request, times: -1)
    assert(
      min(granted.mediumBytes, granted.trials, granted.retries, granted.inputs) >= 0, "a grant returns once")
  }

  private mutating func grant(_ request: AdmissionRequest, times: Int) {
    switch request.kind {
    // The samples count these.
    case .smallWrite, .largeWrite: break
    case .mediumWrite:
      granted.mediumBytes += times * request.bytes
      guard let work = request.work else { break }
      granted.estimates += times
      if times > 0 { shares.grant(work) } else { shares.release(work) }
    case .trial: granted.trials += times
    case .retry: (granted.retries, retriesHeldSince) = (granted.retries + times, nil)
    case .largeInput: granted.inputs += times
    }
  }

  // MARK: - The rules

  private var workWindow: Int { limits.workWindow(delayTicks: conditions.delayTicks) }

  /// Returns whether a new request would overtake none that waits.
  private func isNext(_ kind: AdmissionRequest.Kind, of client: UInt64) -> Bool {
    waiting.count(for: .share(kind)) == 0 && !waiting.hasLine(of: client, for: kind)
  }

  @inline(__always)
  private func hasWindow(besides writeCount: Int, writeBytes: Int) -> Bool {
    writeCount < limits.windowCount && writeBytes &- granted.mediumBytes < limits.windowBytes
  }

  private func isAvailable(_ resource: Resource) -> Bool {
    switch resource {
    case .roomForData: !conditions.server.isEvicting && !conditions.server.isReclaiming
    case .share(.smallWrite): hasWindow(besides: conditions.writeCount, writeBytes: conditions.writeBytes)
    case .share(.mediumWrite):
      granted.mediumBytes < limits.windowBytes
        && (granted.estimates == 0 || conditions.writeCount < 2 * limits.windowCount)
    case .share(.largeWrite): !conditions.isSendingLargeWrite
    case .share(.trial): granted.trials < limits.trialCountMax
    // In the log, a retry would wait just as long for the flushes, but in front of all small writes.
    case .share(.retry):
      granted.retries == 0 && retriesHeldSince.map { now >= $0 + limits.flushTicks } ?? true
    case .share(.largeInput): granted.inputs == 0 || conditions.server.hasPlentyOfMemory
    }
  }

  private func reason(for resource: Resource) -> AdmissionWaitReason {
    switch resource {
    case .roomForData: .eviction
    case .share(.smallWrite), .share(.mediumWrite): conditions.isFlushBehind ? .flush : .writes
    case .share(.largeWrite): pause?.reason ?? .largeWrites
    case .share(.trial): .dataGrowth
    case .share(.retry): retriesHeldSince == nil ? .dataGrowth : .flush
    case .share(.largeInput): .memory
    }
  }

  // MARK: - The parts of a large write

  /// Lets the longest chain finish first if all of them together are large. Otherwise, every replica would hold a command of
  /// the largest size for each node.
  mutating func note(_ chains: PartialLargeCommandSizes) {
    yieldsUntil =
      chains.bytesAhead > 0 && chains.bytes > limits.chainBytesMax ? now + limits.chainTicks : .zero
  }

  /// Returns whether the large write that is being sent may have further parts.
  ///
  /// It waits for a lagging majority. Otherwise, it would fill the backlogs of those followers, which then drop all entries,
  /// and small writes would have no quorum until they catch up.
  mutating func admitsParts(isMajorityLagging: Bool) -> Bool {
    let reason: AdmissionWaitReason? =
      isMajorityLagging ? .majorityLag : now < yieldsUntil ? .largeWrites : nil
    if reason != pause?.reason { pause = reason.map { ($0, now) } }
    latestWait = reason ?? latestWait
    return reason == nil
  }

  /// Notes that no large write needs further parts.
  mutating func endPause() { pause = nil }

  /// Rejects that write at its deadline. Returns the reason for which it has waited; nil if it hasn't.
  mutating func expirePausedWrite() -> AdmissionWaitReason? {
    guard let reason = pause.take()?.reason ?? latestWait else { return nil }
    statistics.countRejection(for: reason)
    return reason
  }

  /// Notes that a large write has made progress, so that default deadlines begin anew.
  mutating func renewLargeDeadlines(until ticks: Ticks) {
    latestWait = nil
    moveLargeDeadlines { $0.renew(until: ticks) }
  }

  /// Moves the deadlines of the large writes that wait.
  mutating func moveLargeDeadlines(_ move: (inout Deadline) -> Void) {
    waiting.moveDeadlines(for: .share(.largeWrite), move)
  }

  // MARK: - Giving up

  /// Moves the deadlines of the medium writes that pause, by a time in which the state machine has worked.
  mutating func pauseDeadlines(for ticks: Int) {
    waiting.moveDeadlines(for: .share(.mediumWrite)) { $0.pause(for: ticks) }
  }

  /// Removes and returns the requests whose deadlines have passed.
  mutating func expire() -> [(ticket: UInt64, reason: AdmissionWaitReason)] {
    if let pause, now >= pause.since + limits.longWaitTicks {
      statistics.noteLongWait(for: pause.reason, at: now)
    }
    var (expired, skipping) = ([(ticket: UInt64, reason: AdmissionWaitReason)](), [UInt64]())
    for resource in Resource.all {
      let reason = reason(for: resource)
      var earliest = now
      waiting.forEach(for: resource) { waiter in
        earliest = min(earliest, waiter.since)
        if isOverdue(waiter) {
          expired.append((waiter.ticket, reason))
        } else if waiter.request.addsData, now >= waiter.since + roomTicks(of: waiter.source.tenant) {
          skipping.append(waiter.ticket)
        }
      }
      if earliest < now, now >= earliest + limits.longWaitTicks {
        statistics.noteLongWait(for: reason, at: now)
      }
    }
    for (ticket, reason) in expired {
      waiting.remove(ticket)
      statistics.countRejection(for: reason)
    }
    for ticket in skipping { waiting.skipRoom(ticket) }
    return expired
  }

  private func roomTicks(of tenant: UInt64) -> Int {
    conditions.server.isReclaiming || conditions.server.fullTenants.contains(tenant)
      ? limits.reclaimingTicks : limits.evictionTicks
  }

  /// Removes a request that nobody waits for any more.
  mutating func withdraw(_ ticket: UInt64) { waiting.remove(ticket) }

  /// Returns the tickets of a connection's waiting requests, or of all.
  func tickets(of client: UInt64?) -> [UInt64] {
    if let client { return waiting.tickets(of: client) }
    var tickets: [UInt64] = []
    for resource in Resource.all { waiting.forEach(for: resource) { tickets.append($0.ticket) } }
    return tickets
  }

  private func isOverdue(_ waiter: Waiter) -> Bool { waiter.request.expires && now >= waiter.deadline.ticks }

  private mutating func reject(_ waiter: Waiter, as error: ReplicaError.Reason) -> Verdict {
    let reason = reason(for: waiter.resource)
    statistics.countRejection(for: reason)
    return .reject(error, reason)
  }

  // MARK: - Reports

  private var waitingCounts: [(reason: AdmissionWaitReason, count: Int)] {
    Resource.all.map { (reason(for: $0), waiting.count(for: $0)) } + (pause.map { [($0.reason, 1)] } ?? [])
  }

  var figures: [AdmissionWaitTotals] { statistics.figures(waiting: waitingCounts) }

  /// Returns the reason for which requests have most recently waited long; nil if that is over.
  func reasonOfLongWaits(at now: Ticks) -> AdmissionWaitReason? {
    statistics.latestLongWait.flatMap { now < $0.time + limits.reportTicks ? $0.reason : nil }
  }
}
