import RaftCore
import RaftStore
import RaftTransport

// Copies of the state for external backups.

/// A copy of a node's state that the node holds for a while, so that callers can read it in chunks.
public struct HeldSnapshot: Hashable, Sendable {
  /// The ID of the copy, a `SnapshotFingerprint`.
  public let id: UInt64
  /// The size in bytes.
  public let bytes: UInt64
  /// The last entry that the copy reflects.
  public let last: EntryID
  /// The cluster that the state belongs to.
  public let cluster: ClusterID
}

/// The copies that a node holds, and the callers waiting for one.
struct HeldSnapshots {
  typealias TakenHandler = (Result<HeldSnapshot, ReplicaError>) -> Void
  typealias PieceHandler = (Result<Bytes?, ReplicaError>) -> Void

  /// The maximum number of copies held or being taken at a time. Each may be as large as the data.
  static let countMax = 2
  /// The time after which an unused copy is released.
  static let idleMilliseconds: UInt64 = 60_000
  /// The maximum number of bytes per read.
  static let pieceBytesMax: UInt64 = 512 << 10

  /// The copies, each with its expiry time and the number of callers that haven't released it yet.
  var list: [(snapshot: HeldSnapshot, until: UInt64, takers: Int)] = []
  var takers: [UInt64: TakenHandler] = [:]
  var readers: [UInt64: PieceHandler] = [:]
  private var lastNumber: UInt64 = 0

  var isFull: Bool { list.count + takers.count >= Self.countMax }

  mutating func nextNumber() -> UInt64 {
    lastNumber += 1
    return lastNumber
  }

  /// Removes and returns the copies that have expired.
  mutating func takeIdle(at now: UInt64) -> [HeldSnapshot] {
    let idle = list.filter { $0.until <= now }.map(\.snapshot)
    list.removeAll { $0.until <= now }
    return idle
  }
}

extension DiskQueue {
  /// Writes a copy of the state in the background and makes the store hold it. Calls the handler on the loop.
  func hold(
    _ write: @escaping @Sendable (SnapshotDraft) throws(StoreError) -> Snapshot,
    then handler: @escaping @Sendable (Result<Snapshot, HoldFailure>) -> Void
  ) {
    use { store in
      store.beginSnapshot()
    } then: { [self] draft in
      guard case .success(let draft) = draft else {
        return handler(.failure(.store(.failed("the store is closed"))))
      }
      inBulk(draft, write) { [self] written in
        use { store throws(StoreError) -> Result<Snapshot, HoldFailure> in
          if draft.hasMachineFailed, case .failure(let error) = written {
            try draft.discard()
            return .failure(.machine(error))
          }
          let snapshot = try written.get()
          try store.hold(snapshot, draft)
          return .success(snapshot)
        } then: { result in
          handler(result.mapError(HoldFailure.store).flatMap { $0 })
        }
      }
    }
  }
}

extension ReplicaHost {
  /// Takes a copy of the state and holds it.
  ///
  /// - Parameter isLabelled: Whether the copy begins with a ``SnapshotLabel``.
  func holdSnapshot(isLabelled: Bool = false, then handler: @escaping HeldSnapshots.TakenHandler) {
    loop.preconditionOnLoop()
    guard !isDraining, running?.driver.isWithdrawn == false, let cluster = identity.cluster else {
      return handler(.failure(.notExecuted(isStopped || isDraining ? .stopping : .notReady)))
    }
    // A copy that doesn't fit would stop the node.
    guard withDriver({ $0.hasRoom(forCopies: 1) }) ?? true else {
      return handler(.failure(.notExecuted(.diskFull)))
    }
    let isWhole = !isMachineBusy && running?.driver.applier.isBetweenEntries == true
    guard isWhole || !isMachineBusy && running?.driver.core.applyingThrough == nil else {
      return whenMachineIsFree { [self] in holdSnapshot(isLabelled: isLabelled, then: handler) }
    }
    guard isWhole, !held.isFull, let state = withDriver({ $0.frozenState() }) ?? nil else {
      return handler(.failure(.notExecuted(.busy)))
    }
    let number = held.nextNumber()
    held.takers[number] = handler
    let label = isLabelled ? running.map { SnapshotLabel(of: $0.driver.applier).encoded() } : nil
    disk.hold { [write = state.write] draft throws(StoreError) in
      if let label { try draft.add(label) }
      return try write(draft)
    } then: { [weak self] in
      self?.didHold($0, of: cluster, number)
    }
  }

  private func didHold(_ result: Result<Snapshot, HoldFailure>, of cluster: ClusterID, _ number: UInt64) {
    guard let handler = held.takers.removeValue(forKey: number) else { return }
    guard !isStopped else { return handler(.failure(.notExecuted(.stopping))) }
    switch result {
    case .failure(.machine(let error)):
      observers.checks.send(
        CheckNotice(kind: .backupFailed, description: "the state cannot be copied: \(error)"))
      handler(.failure(.notExecuted(.unreadable)))
    case .failure(.store(let error)):
      handler(.failure(.notExecuted(.stopping)))
      fail(error)
    case .success(let snapshot):
      let copy = HeldSnapshot(
        id: snapshot.fingerprint, bytes: snapshot.bytes, last: snapshot.last, cluster: cluster)
      // Identical copies are held only once.
      let former = held.list.first { $0.snapshot.id == copy.id }
      if former != nil { release(copy) }
      held.list.removeAll { $0.snapshot.id == copy.id }
      held.list.append(
        (copy, loop.milliseconds + HeldSnapshots.idleMilliseconds, (former?.takers ?? 0) + 1))
      releaseIdle()
      handler(.success(copy))
    }
  }

  /// Reads a chunk of a held copy, up to the size limit. Returns nil if there is no such copy.
  func readHeld(_ id: UInt64, from offset: UInt64, then handler: @escaping HeldSnapshots.PieceHandler) {
    loop.preconditionOnLoop()
    guard !isDraining else { return handler(.failure(.notExecuted(.stopping))) }
    guard running?.driver.isWithdrawn != true else { return handler(.failure(.notExecuted(.notReady))) }
    guard let place = held.list.firstIndex(where: { $0.snapshot.id == id }) else {
      return handler(.success(nil))
    }
    held.list[place].until = loop.milliseconds + HeldSnapshots.idleMilliseconds
    let bytes = held.list[place].snapshot.bytes
    guard offset < bytes else { return handler(.success([])) }
    let count = Int(min(HeldSnapshots.pieceBytesMax, bytes - offset))
    let number = held.nextNumber()
    held.readers[number] = handler
    disk.use { store throws(StoreError) in
      try store.read(fingerprint: id, offset: offset, count: count)
    } then: { [weak self] in
      self?.didRead($0, number)
    }
  }

  private func didRead(_ result: Result<Bytes?, StoreError>, _ number: UInt64) {
    guard let handler = held.readers.removeValue(forKey: number) else { return }
    switch result {
    case .success(let piece): handler(.success(piece))
    case .failure(let error):
      handler(.failure(.notExecuted(.stopping)))
      if !isStopped { fail(error) }
    }
  }

  /// Releases a copy unless another caller still uses it.
  func releaseHeld(_ id: UInt64) {
    loop.preconditionOnLoop()
    guard !isStopped, let place = held.list.firstIndex(where: { $0.snapshot.id == id }) else { return }
    held.list[place].takers -= 1
    if held.list[place].takers == 0 { release(held.list.remove(at: place).snapshot) }
  }

  /// Releases expired copies and schedules the next check.
  private func releaseIdle() {
    guard !isStopped else { return }
    for copy in held.takeIdle(at: loop.milliseconds) { release(copy) }
    heldTimer?.cancel()
    heldTimer = held.list.map(\.until).min().map { next in
      loop.schedule(at: next) { [weak self] in self?.releaseIdle() }
    }
  }

  private func release(_ copy: HeldSnapshot) {
    let id = copy.id
    disk.use { store throws(StoreError) in
      try store.release(fingerprint: id)
      return true
    } then: { [weak self] result in
      guard let self, !isStopped, case .failure(let error) = result else { return }
      fail(error)
    }
  }
}
