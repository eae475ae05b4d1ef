import RaftReplica
import RaftTransport

/// A lock as a key that expires. A client acquires it by creating the key, and keeps it by writing it again.
struct LeasedLock: Sendable {
  /// A lock that was acquired.
  struct AcquiredLock: Sendable {
    let token: FencingToken
    fileprivate var claim: HolderIdentity
    /// The time when the last successful write was first sent. The lease began no earlier.
    var since: Deadline
  }

  /// The values of a lock's keys.
  fileprivate struct HolderIdentity: Sendable {
    let holder: UInt64
    /// The text of the ``LockHolder``; nil if its key is out of reach.
    var description: String?
  }

  private let store: KeyValueStore
  private let name: String
  private let lease: Duration
  /// The name to publish while the lock is held; nil if it isn't the lock of an election.
  private let candidate: String?
  /// The receiver of ``AcquiredLock/since``, before the body runs and after each renewal.
  var leaseBegan: (@Sendable (Duration) -> Void)?

  static let leases = Duration.milliseconds(100)...Duration.seconds(365 * 86_400)

  init(_ name: String, in store: KeyValueStore, lease: Duration, candidate: String? = nil)
    throws(KeyValueError)
  {
    guard Self.leases.contains(lease) else {
      throw KeyValueError(.invalidArgument, "the lease is \(lease); use 0.1 seconds to a year", key: name)
    }
    store.client.loop.world?.note(lease: lease)
    // A lock must be released even if another one is lost.
    var unfenced = store
    unfenced.fences = []
    (self.store, self.name, self.lease, self.candidate) = (unfenced, name, lease, candidate)
  }

  /// The time until which no other client can have the lock. The time in the log can run a tenth fast.
  private func end(of hold: AcquiredLock) -> Deadline { hold.since.extended(by: lease * 0.9) }

  private func renewal(of hold: AcquiredLock) -> Deadline { hold.since.extended(by: lease / 3) }

  /// Writes the lock's keys, and returns their version.
  private func write(
    _ claim: HolderIdentity, isRenewal: Bool, along others: [KeyValueWrite] = [], until deadline: Deadline
  ) async throws(KeyValueError) -> UInt64 {
    let condition: KeyValueCondition = isRenewal ? .value(claim.holder) : .absent
    var writes = [KeyValueWrite.put(claim.holder, for: LockKeys.lock(name), expiringIn: lease, if: condition)]
    for case (let key, let text?) in [
      (LockKeys.holder(name), claim.description), (LockKeys.leader(name), candidate),
    ] {
      // A full node accepts a renewal only if each key keeps its value.
      writes.append(.put(text, for: key, expiringIn: lease, if: isRenewal ? .value(text) : nil))
    }
    do { return try await store.commit(writes + others, until: deadline).version } catch {
      var error = error
      error.key = name
      throw error
    }
  }

  // MARK: - Acquiring

  /// Waits for the lock, and returns it with most of its lease left.
  func acquire(until limit: Deadline) async throws(KeyValueError) -> AcquiredLock {
    var queue = makeQueue()
    defer { writeLater(queue.leaving) }
    return try await acquire(in: &queue, until: limit)
  }

  /// Candidates wait for good, and would have to renew their places all that time.
  private func makeQueue() -> LockWaiter { LockWaiter(for: name, in: store, isOrdered: candidate == nil) }

  private func acquire(in queue: inout LockWaiter, until limit: Deadline) async throws(KeyValueError)
    -> AcquiredLock
  {
    var (lapses, isDescribed) = (0, true)
    while true {
      try await queue.awaitTurn(until: limit)
      let holder = store.client.loop.draw(in: 1...(1 << 53) - 1)
      let claim = HolderIdentity(
        holder: holder, description: isDescribed ? LockHolder(holder, on: store.client.loop).text : nil)
      var hold: AcquiredLock
      do {
        let since = store.deadline(.zero)
        let version = try await write(
          claim, isRenewal: false, along: queue.leaving, until: store.deadline(nil))
        queue.didLeave()
        let token = FencingToken(number: version, lock: name, namespace: store.namespace, holder: holder)
        hold = AcquiredLock(token: token, claim: claim, since: since)
      } catch {
        if error.mayHaveBeenApplied { writeLater(release(claim)) }
        if error.isOutOfReach, exchange(&isDescribed, with: false) { continue }
        guard let version = error.currentVersion else { throw error }
        guard !limit.hasPassed else { throw await refusal() }
        await queue.didLose(to: version, until: limit)
        continue
      }
      do {
        // The write may have waited for an election, and this client can't tell when its lease began.
        if renewal(of: hold).hasPassed { try await renew(&hold, until: store.deadline(nil)) }
        // A caller that keeps the time itself ends its work well before the lease does.
        let latestStart = leaseBegan == nil ? end(of: hold) : renewal(of: hold)
        if !latestStart.hasPassed { return hold }
      } catch {
        guard error.code == .conditionFailed else {
          writeLater(release(claim))
          throw error
        }
      }
      writeLater(release(claim))
      lapses += 1
      guard lapses < 3 else { throw hold.token.loss("writes take longer than its lease of \(lease)") }
    }
  }

  private func refusal() async -> KeyValueError {
    var error = KeyValueError(.lockHeld, "another client holds the lock", key: name)
    error.holder = try? await LockHolderAndWaiters(
      of: name, in: store, timeout: min(store.timeout, .seconds(5))
    ).holder
    return error
  }

  /// Waits for the lock like ``acquire(until:)``, but also through outages.
  func acquire(outlasting limit: Deadline) async throws(KeyValueError) -> AcquiredLock {
    var queue = makeQueue()
    defer { writeLater(queue.leaving) }
    while true {
      do { return try await acquire(in: &queue, until: limit) } catch {
        guard [.timedOut, .sessionExpired, .lockLost].contains(error.code), !limit.hasPassed else {
          throw error
        }
      }
    }
  }

  // MARK: - Holding

  /// Runs `body` and renews the lock until it has ended. If the lock is lost, it cancels `body`.
  func run<Outcome: Sendable>(
    holding hold: AcquiredLock, _ body: @escaping @Sendable (FencingToken) async throws -> Outcome
  ) async throws -> Outcome {
    leaseBegan?(hold.since.instant)
    let executor = store.client.loop.world?.executor
    let work = Task(executorPreference: executor) { try await body(hold.token) }
    // This is no child task, because a cancelled body still needs the lock while it cleans up.
    let keeper = Task(executorPreference: executor) {
      let loss = await awaitLoss(of: hold)
      if loss != nil { work.cancel() }
      return loss
    }
    let result = await withTaskCancellationHandler {
      await work.result
    } onCancel: {
      work.cancel()
    }
    keeper.cancel()
    if var loss = await keeper.value {
      writeLater(release(hold.claim))
      if case .failure(let error as KeyValueError) = result {
        loss.mayHaveBeenApplied = error.mayHaveBeenApplied
      }
      throw loss
    }
    // If this fails, the lock ends with its lease. The body's result stands.
    if let call = lastingCall(release(hold.claim)) { _ = try? await store.perform(call) }
    return try result.get()
  }

  /// Renews and watches the lock. Returns nil only after a cancellation.
  private func awaitLoss(of hold: AcquiredLock) async -> KeyValueError? {
    await withTaskGroup(of: KeyValueError?.self) { group in
      group.addTask { await keep(hold) }
      group.addTask { await awaitRemoval(of: hold.token) }
      defer { group.cancelAll() }
      for await case let loss? in group { return loss }
      return nil
    }
  }

  /// Returns an error as soon as the lock's key is gone. A waiter then takes the lock at once, long before the next renewal.
  private func awaitRemoval(of token: FencingToken) async -> KeyValueError? {
    // Most locks are released by then.
    await store.sleep(for: .milliseconds(50))
    let key = LockKeys.lock(name)
    while true {
      var changes = ResumableWatchReader(of: store, key: key, isPrefix: false, from: nil)
      do {
        try await changes.begin()
        guard try await store.lookUp(key, until: .never)["value"]?.integer() == token.holder else {
          return token.loss("it has expired or was removed")
        }
      } catch {
        // The renewals go on without a watch.
        guard error.code == .timedOut else { return nil }
        continue
      }
      // A cluster that was restored or has started over reports no event, so an interruption leads to a read too.
      while let line = await changes.nextLine(),
        line["type"]?.string == "progress" || line["value"]?.integer() == token.holder
      {}
    }
  }

  /// Renews the lock until the task is cancelled. Returns an error as soon as another client may have it.
  private func keep(_ hold: AcquiredLock) async -> KeyValueError? {
    var hold = hold
    var reason = "this process didn't run in time to renew it"
    var next = renewal(of: hold)
    while true {
      await store.sleep(for: min(next.remaining, end(of: hold).remaining))
      guard !end(of: hold).hasPassed else { return hold.token.loss(reason) }
      guard !Task.isCancelled else { return nil }
      do {
        try await renew(&hold, until: end(of: hold))
        leaseBegan?(hold.since.instant)
        next = renewal(of: hold)
      } catch {
        guard error.code != .conditionFailed else { return hold.token.loss("it has expired or was removed") }
        reason = "it couldn't be renewed: \(error.message)"
        guard error.code != .closed else { return hold.token.loss(reason) }
        next = store.deadline(lease / 20)
      }
    }
  }

  private func renew(_ hold: inout AcquiredLock, until deadline: Deadline) async throws(KeyValueError) {
    let since = store.deadline(.zero)
    do { _ = try await write(hold.claim, isRenewal: true, until: deadline) } catch {
      // The description is no part of the lock, so its eviction must not end that.
      guard error.operation == 1, hold.claim.description.take() != nil else { throw error }
      return try await renew(&hold, until: deadline)
    }
    hold.since = since
  }

  // MARK: - Releasing

  private func release(_ claim: HolderIdentity) -> [KeyValueWrite] {
    var writes = [KeyValueWrite.delete(LockKeys.lock(name), if: .value(claim.holder))]
    if claim.description != nil { writes.append(.delete(LockKeys.holder(name))) }
    if candidate != nil { writes.append(.delete(LockKeys.leader(name))) }
    return writes
  }

  private func lastingCall(_ writes: [KeyValueWrite]) -> RetriedClientCall? {
    guard !writes.isEmpty, let request = try? store.batch(writes) else { return nil }
    let call = RetriedClientCall(request, until: store.deadline(min(lease, store.timeout)))
    call.isLasting = true
    return call
  }

  private func writeLater(_ writes: [KeyValueWrite]) {
    if let call = lastingCall(writes) { store.client.post(call) }
  }
}
