import RaftTransport

/// A lock as a key that expires. A client acquires it by creating the key, and keeps it by writing it again.
struct LeasedLock: Sendable {
  /// A lock that was acquired.
  struct Hold: Sendable {
    let token: FencingToken
    /// The time when the last successful write was first sent. The lease began no earlier.
    var since: Deadline
  }

  private let store: KeyValueStore
  private let name: String
  private let lease: Duration
  /// The name to publish while the lock is held; nil if it isn't the lock of an election.
  private let candidate: String?
  /// The receiver of ``Hold/since``, before the body runs and after each renewal.
  var leaseBegan: (@Sendable (Duration) -> Void)?

  static let leases = Duration.milliseconds(100)...Duration.seconds(365 * 86_400)

  init(_ name: String, in store: KeyValueStore, lease: Duration, candidate: String? = nil)
    throws(KeyValueError)
  {
    guard Self.leases.contains(lease) else {
      throw KeyValueError(.invalidArgument, "the lease is \(lease); use 0.1 seconds to a year", key: name)
    }
    // A lock must be released even if another one is lost.
    var unfenced = store
    unfenced.fences = []
    (self.store, self.name, self.lease, self.candidate) = (unfenced, name, lease, candidate)
  }

  /// The time until which no other client can have the lock. The time in the log can run a tenth fast.
  private func end(of hold: Hold) -> Deadline { hold.since.extended(by: lease * 0.9) }

  private func renewal(of hold: Hold) -> Deadline { hold.since.extended(by: lease / 3) }

  /// Writes the lock's keys, and returns their version.
  private func write(
    _ holder: UInt64, isRenewal: Bool, until deadline: Deadline
  ) async throws(KeyValueError) -> UInt64 {
    let condition: KeyValueCondition = isRenewal ? .value(holder) : .absent
    var writes = [KeyValueWrite.put(holder, for: LockKeys.lock(name), expiringIn: lease, if: condition)]
    if let candidate {
      // A full node accepts a renewal only if each key keeps its value.
      let same: KeyValueCondition? = isRenewal ? .value(candidate) : nil
      writes.append(.put(candidate, for: LockKeys.leader(name), expiringIn: lease, if: same))
    }
    do { return try await store.commit(writes, until: deadline).version } catch {
      var error = error
      error.key = name
      throw error
    }
  }

  // MARK: - Acquiring

  /// Waits for the lock, and returns it with most of its lease left.
  func acquire(until limit: Deadline) async throws(KeyValueError) -> Hold {
    var lapses = 0
    while true {
      let holder = store.client.loop.draw(in: 1...(1 << 53) - 1)
      var hold: Hold
      do {
        let since = store.deadline(.zero)
        let version = try await write(holder, isRenewal: false, until: store.deadline(nil))
        let token = FencingToken(number: version, lock: name, namespace: store.namespace, holder: holder)
        hold = Hold(token: token, since: since)
      } catch {
        if error.mayHaveBeenApplied { releaseLater(holder) }
        guard let version = error.currentVersion else { throw error }
        guard !limit.hasPassed else {
          throw KeyValueError(.lockHeld, "another client holds the lock", key: name)
        }
        await awaitRelease(after: version, until: limit)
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
          releaseLater(holder)
          throw error
        }
      }
      releaseLater(holder)
      lapses += 1
      guard lapses < 3 else { throw hold.token.loss("writes take longer than its lease of \(lease)") }
    }
  }

  /// Waits for the lock like ``acquire(until:)``, but also through outages.
  func acquire(outlasting limit: Deadline) async throws(KeyValueError) -> Hold {
    while true {
      do { return try await acquire(until: limit) } catch {
        guard [.timedOut, .sessionExpired, .lockLost].contains(error.code), !limit.hasPassed else {
          throw error
        }
      }
    }
  }

  /// Waits until it is worth trying again. It reports no errors, because the next attempt meets them too.
  private func awaitRelease(after version: UInt64, until limit: Deadline) async {
    await withTaskGroup(of: Void.self) { group in
      group.addTask {
        var changes = ChangeReader(of: store, key: LockKeys.lock(name), isPrefix: false, from: version + 1)
        do {
          while try await changes.next()["value"] != nil {}
        } catch {
          await store.sleep(for: .milliseconds(100))
        }
      }
      // A watch waits out an outage, but the caller must learn of one.
      group.addTask { await store.sleep(for: min(limit.remaining, store.timeout)) }
      await group.next()
      group.cancelAll()
    }
  }

  // MARK: - Holding

  /// Runs `body` and renews the lock until it has ended. If the lock is lost, it cancels `body`.
  func run<Outcome: Sendable>(
    holding hold: Hold, _ body: @escaping @Sendable (FencingToken) async throws -> Outcome
  ) async throws -> Outcome {
    leaseBegan?(hold.since.instant)
    let executor = store.client.loop.world?.executor
    let work = Task(executorPreference: executor) { try await body(hold.token) }
    // This is no child task, because a cancelled body still needs the lock while it cleans up.
    let keeper = Task(executorPreference: executor) {
      let loss = await keep(hold)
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
      releaseLater(hold.token.holder)
      if case .failure(let error as KeyValueError) = result {
        loss.mayHaveBeenApplied = error.mayHaveBeenApplied
      }
      throw loss
    }
    // If this fails, the lock ends with its lease. The body's result stands.
    if let call = release(hold.token.holder) { _ = try? await store.perform(call) }
    return try result.get()
  }

  /// Renews the lock until the task is cancelled. Returns an error as soon as another client may have it.
  private func keep(_ hold: Hold) async -> KeyValueError? {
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

  private func renew(_ hold: inout Hold, until deadline: Deadline) async throws(KeyValueError) {
    let since = store.deadline(.zero)
    _ = try await write(hold.token.holder, isRenewal: true, until: deadline)
    hold.since = since
  }

  // MARK: - Releasing

  private func release(_ holder: UInt64) -> StoreCall? {
    var writes = [KeyValueWrite.delete(LockKeys.lock(name), if: .value(holder))]
    if candidate != nil { writes.append(.delete(LockKeys.leader(name))) }
    guard let request = try? store.batch(writes) else { return nil }
    let call = StoreCall(request, until: store.deadline(min(lease, store.timeout)))
    call.isLasting = true
    return call
  }

  private func releaseLater(_ holder: UInt64) {
    if let call = release(holder) { store.client.post(call) }
  }
}
