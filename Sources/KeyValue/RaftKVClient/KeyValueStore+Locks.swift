extension KeyValueStore {
  /// Runs `body` while holding a lock that all clients of the cluster share.
  ///
  /// The store renews the lock while `body` runs, and releases it afterwards. If it can't renew the lock in time,
  /// it cancels `body` before the lease ends. It does so at once if the lock's key is removed. Locks aren't
  /// reentrant. Waiting clients get them in order, but an attempt with zero `patience` takes a free lock in any case.
  ///
  /// - Parameters:
  ///   - name: The name of the lock. It is independent of a key with the same name.
  ///   - lease: The time for which the lock outlives a holder that has crashed, at least 0.1 seconds. To keep the
  ///     lock when a node fails, use several times ``Options/failoverTimeout``.
  ///   - patience: The longest wait while another client holds the lock. Nil means no limit, and zero one attempt.
  ///   - body: The work. It receives a token, to use with ``fenced(by:)`` or in another system.
  /// - Returns: The result of `body`.
  /// - Throws: ``KeyValueError/Code/lockLost`` if the lock was lost before `body` ended, whatever its result;
  ///   ``KeyValueError/Code/lockHeld`` after `patience`; another ``KeyValueError`` if the cluster is unavailable
  ///   for the store's timeout; or what `body` throws.
  public func withLock<Outcome: Sendable>(
    _ name: String, lease: Duration = .seconds(10), waitingAtMost patience: Duration? = nil,
    _ body: @escaping @Sendable (FencingToken) async throws -> Outcome
  ) async throws -> Outcome {
    let lock = try LeasedLock(name, in: self, lease: lease)
    let hold = try await lock.acquire(until: patience.map { deadline($0) } ?? .never)
    return try await lock.run(holding: hold, body)
  }

  /// Holds a lock for work that a cancellation can't end in time. `patience` also covers outages. `leaseBegan` receives the
  /// time at which each successful write of the lock was first sent, on the clock of the store's loop.
  package func withLock<Outcome: Sendable>(
    _ name: String, lease: Duration, outlasting patience: Duration?,
    leaseBegan: @escaping @Sendable (Duration) -> Void,
    body: @escaping @Sendable (FencingToken) async throws -> Outcome
  ) async throws -> Outcome {
    var lock = try LeasedLock(name, in: self, lease: lease)
    lock.leaseBegan = leaseBegan
    let hold = try await lock.acquire(outlasting: patience.map { deadline($0) } ?? .never)
    return try await lock.run(holding: hold, body)
  }

  /// Returns the same store, but its writes take effect only while the lock is held with this token. The cluster
  /// checks that atomically with each write. Otherwise, the write throws ``KeyValueError/Code/lockLost``.
  public func fenced(by token: FencingToken) -> KeyValueStore {
    var store = self
    store.fences.removeAll { $0.lock.utf8.elementsEqual(token.lock.utf8) && $0.namespace == token.namespace }
    store.fences.append(token)
    return store
  }

  // MARK: - Leader election

  /// Campaigns in an election, and runs `body` whenever this client leads.
  ///
  /// If the client loses leadership, the store cancels `body`, waits for it to end, and campaigns again. It also
  /// waits out any outage. If `body` ends by itself, the client resigns and the call ends.
  ///
  /// - Parameters:
  ///   - election: The name of the election, which is also the name of its lock.
  ///   - candidate: The name that ``leader(of:timeout:)`` reports while this client leads, such as its address.
  ///   - lease: The time for which leadership outlives a leader that has crashed, at least 0.1 seconds.
  ///   - body: The work of the leader. Each term has a higher token.
  /// - Returns: The result of `body`.
  /// - Throws: ``KeyValueError`` if the task is cancelled, the store is closed, or the cluster rejects the
  ///   client; or what `body` throws.
  public func whileLeader<Outcome: Sendable>(
    of election: String, as candidate: String, lease: Duration = .seconds(10),
    _ body: @escaping @Sendable (FencingToken) async throws -> Outcome
  ) async throws -> Outcome {
    let lock = try LeasedLock(election, in: self, lease: lease, candidate: candidate)
    while true {
      let hold = try await lock.acquire(outlasting: .never)
      do { return try await lock.run(holding: hold, body) } catch let error as KeyValueError {
        guard error.lostToken == hold.token else { throw error }
      }
    }
  }

  /// Returns the candidate that leads an election, or nil if none does.
  public func leader(of election: String, timeout: Duration? = nil) async throws(KeyValueError) -> String? {
    try await get(LockKeys.leader(election), as: String.self, timeout: timeout)
  }

  /// Returns the leader of an election, if there is one, and then each change. The value of an event is the new
  /// leader, or nil while there is none.
  public func watchLeader(of election: String) -> KeyValueWatch<String> {
    var leaders = watch(LockKeys.leader(election), as: String.self, from: .currentValues)
    leaders.omitsRepeats = true
    return leaders
  }
}
