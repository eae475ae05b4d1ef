import RaftTransport

/// One client's wait for a lock. Without a queue, the clients nearest to the leader would overtake the others forever.
///
/// Each waiter has a key that expires. The queue decides only who tries next. The lock's own key excludes all others, including
/// the clients that know no queue.
struct LockWaiter: Sendable {
  private static var lifetime: Duration { .seconds(30) }
  /// The time for which the first waiter may leave the lock free, before the others take it for dead.
  private static var patience: Duration { .seconds(2) }
  /// The time in which a holder notices that its lock has vanished, and ends its work.
  private static var noticeTime: Duration { .milliseconds(1_500) }

  private let store: KeyValueStore
  private let name: String
  private let key: String
  /// False for a client that takes no place, or may use only the lock's own key.
  private var isOrdered: Bool
  private var ticket: UInt64?
  /// The time at which to renew the key; nil if the key can't exist.
  private var renewal: Deadline?
  /// The first waiter, while it leaves the lock free.
  private var stalled: (key: String, until: Deadline)?

  init(for name: String, in store: KeyValueStore, isOrdered: Bool) {
    (self.store, self.name, self.isOrdered) = (store, name, isOrdered)
    key = LockKeys.waiter(store.client.loop.draw(in: 1...(1 << 53) - 1), of: name)
  }

  /// The writes that take this client out of the queue.
  var leaving: [KeyValueWrite] { renewal == nil ? [] : [.delete(key)] }

  /// Notes that those writes have run.
  mutating func didLeave() { renewal = nil }

  /// Waits until the lock is free and nobody is ahead, or until the limit.
  mutating func awaitTurn(until limit: Deadline) async throws(KeyValueError) {
    while isOrdered, !limit.hasPassed {
      let state: LockHolderAndWaiters
      do { state = try await LockHolderAndWaiters(of: name, in: store) } catch {
        guard error.isOutOfReach else { throw error }
        isOrdered = false
        return
      }
      let ahead = state.waiters.filter { [key, ticket] in $0.key != key && $0.ticket < ticket ?? .max }
      guard state.isHeld || !ahead.isEmpty else { return }
      if renewal?.hasPassed ?? true || !state.waiters.contains(where: { [key] in $0.key == key }) {
        await join()
      }
      let blocker = state.isHeld ? nil : ahead.first?.key
      if stalled?.key != blocker { stalled = blocker.map { [store] in ($0, store.deadline(Self.patience)) } }
      if let blocker, stalled?.until.hasPassed == true {
        // If it's alive, it comes back with its ticket.
        try? await store.delete(blocker)
        stalled = nil
      } else if isOrdered {
        let wait = [renewal, stalled?.until].reduce(limit.remaining) { min($0, $1?.remaining ?? $0) }
        // Only the first two waiters follow the lock. Otherwise, each release would make all of them read the whole queue.
        await awaitRemoval(of: ahead.dropLast().last?.key, after: state.version, atMost: wait, until: limit)
      }
    }
  }

  /// Handles an attempt that has found the lock held, with a version.
  mutating func didLose(to version: UInt64, until limit: Deadline) async {
    if isOrdered { await join() }
    if !isOrdered {
      await awaitRemoval(of: LockKeys.lock(name), after: version, atMost: limit.remaining, until: limit)
    }
  }

  private mutating func join() async {
    let former = renewal
    renewal = store.deadline(Self.lifetime / 3)
    do {
      let write = KeyValueWrite.put(ticket ?? 0, for: key, expiringIn: Self.lifetime)
      let version = try await store.commit([write], until: store.deadline(nil)).version
      ticket = ticket ?? version
    } catch {
      // The next read meets any other error too.
      if error.isOutOfReach { (isOrdered, renewal) = (false, former) }
    }
  }

  /// Waits until a key is gone, or any key of the lock for nil. It reports no errors, because the next request meets them too.
  private func awaitRemoval(
    of key: String?, after version: UInt64, atMost time: Duration, until limit: Deadline
  ) async {
    let mayHaveVanished = await withTaskGroup(of: Bool.self) { group in
      group.addTask {
        let watched = key ?? LockKeys.prefix(name)
        var changes = ResumableWatchReader(of: store, key: watched, isPrefix: key == nil, from: version + 1)
        do throws(KeyValueError) {
          var event = try await changes.next()
          while event["value"] != nil { event = try await changes.next() }
          return event["cleared"] != nil
        } catch {
          await store.sleep(for: .milliseconds(100))
          // The version of a lock's key can be older than any history, but that of a read can't.
          return isOrdered && error.code == .historyLost
        }
      }
      // A watch waits out an outage, but the caller must learn of one.
      group.addTask {
        await store.sleep(for: min(time, store.timeout))
        return false
      }
      defer { group.cancelAll() }
      return await group.next() ?? false
    }
    if mayHaveVanished { await store.sleep(for: min(Self.noticeTime, limit.remaining)) }
  }
}

extension KeyValueError {
  /// Whether the user's permissions or the length of a lock's name rule out the further keys of that lock.
  var isOutOfReach: Bool { code == .forbidden || code == .tooLarge }
}
