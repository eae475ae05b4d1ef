import Dispatch
import RaftCore
import RaftStore
import RaftSystem
import RaftTransport
import Synchronization

/// A replica's store and the queue on which it runs. A store that waits for a device has its own queue, so
/// that a slow device doesn't hold up the loop. Any other store runs on the loop itself.
///
/// It is `@unchecked Sendable` because the store is used only on that queue, or only on the loop.
final class DiskQueue: @unchecked Sendable {
  typealias Store = any LogStore & SnapshotStore

  /// The snapshot of a node that stops, and the work that is possible once it is saved.
  struct LastSnapshot: Sendable {
    let task: NoncopyableBox<DiskTask>
    let cleanup: [DiskWorkItem]
  }

  /// Whether the store has its own queue.
  let isDetached: Bool
  /// Whether the log is on the device as soon as the store reports it as written.
  let isLogSynced: Bool
  private let loop: EventLoop
  /// The store, or an empty one once it is closed. An optional would have to be moved out and back for each task.
  private var store: Store
  private var isClosed = false
  private let queue = SerialWorker(label: "raftnode.disk")
  /// The queue for long-running tasks.
  private let bulkQueue = DispatchQueue(label: "raftnode.bulk", qos: .utility)
  /// The number of tasks that run or wait on that queue.
  private let bulkCount = Atomic(0)
  /// The queue for writing state changes. It is separate so that no longer task delays them, because they
  /// stay in memory until they are written.
  private let stateQueue = DispatchQueue(label: "raftnode.state", qos: .utility)
  /// The thread that reads states for checks; nil if they are off.
  let reader: StateHashingThread?
  /// Whether long-running tasks should be aborted.
  private let isClosing = Atomic(false)
  /// The bytes of all entries that were passed to the store's queue.
  private let loggedBytes = Atomic(0)
  /// The number of tasks whose handlers haven't run yet, and the action that waits until there are none.
  private var pendingCount = 0
  private var whenIdle: (() -> Void)?
  /// The time that it took to make entries durable.
  let syncDurations = Mutex(DurationHistogram())
  private(set) var syncs = RecentSyncLatencies()
  /// A moving average of the time from the beginning of a short write to its end. The disk counts as slow at first.
  private var usualNanoseconds = 2 * DiskQueue.brief.nanoseconds

  /// The limits of a write for which an otherwise idle loop may wait.
  private static var brief: (bytes: Int, nanoseconds: UInt64) { (16 << 10, 1_000_000) }

  /// Takes ownership of a store.
  init(_ store: Store, isDetached: Bool, loop: EventLoop, checks: StateCheckOptions?) {
    self.store = store
    reader = checks.map { StateHashingThread($0, beside: loop) }
    self.isDetached = isDetached
    isLogSynced = store.isSynced
    self.loop = loop
  }

  /// Performs a task on the loop.
  ///
  /// - Throws: `StoreError`. The node must then stop.
  func perform(_ task: consuming DiskTask) throws(StoreError) -> DiskResult {
    loop.preconditionOnLoop()
    precondition(!isDetached, "a store that waits for a device is used on its own queue")
    return try carryOut(task)
  }

  /// Performs a task after all those begun earlier. Calls the handler on the loop.
  func begin(
    _ task: consuming DiskTask,
    then handler: @escaping @Sendable (consuming Result<DiskResult, StoreError>) -> Void
  ) {
    let isSync = isLogSynced && task.onlyPersists
    let bytes = task.onlyPersists ? task.entries.reduce(0) { $0 + Int($1.bytes) } : Int.max
    let isShort = bytes <= Self.brief.bytes
    if bytes < .max { loggedBytes.add(bytes, ordering: .relaxed) }
    let (task, begin) = (NoncopyableBox(task), loop.nanoseconds)
    pendingCount += 1
    loop.offload(to: queue, isBrief: isShort && usualNanoseconds < Self.brief.nanoseconds) { [self] in
      guard let task = task.open() else { preconditionFailure("a job runs once") }
      let box = NoncopyableBox(result(of: task, isSync: isSync))
      let taken = loop.nanoseconds &- begin
      loop.async { [self] in
        // One long pause, as for a new segment, says little about the next write.
        if isShort { usualNanoseconds = (7 * usualNanoseconds + min(taken, 4 * Self.brief.nanoseconds)) / 8 }
        if bytes < .max { syncs.record(taken, bytes: bytes) }
        if let result = box.open() { handler(result) }
        didHandleTask()
      }
    }
  }

  private func result(of task: consuming DiskTask, isSync: Bool) -> Result<DiskResult, StoreError> {
    let begin = loop.nanoseconds
    do throws(StoreError) {
      let result = try carryOut(task)
      if isSync { syncDurations.withLock { $0.record(loop.nanoseconds &- begin) } }
      return .success(result)
    } catch {
      return .failure(error)
    }
  }

  /// Does work on a queue, and then calls the handler on the loop.
  private func run<Value: Sendable>(
    on queue: DispatchQueue, _ work: @escaping @Sendable () -> Value,
    then handler: @escaping @Sendable (Value) -> Void
  ) {
    loop.preconditionOnLoop()
    pendingCount += 1
    let count = queue === bulkQueue ? 1 : 0
    bulkCount.add(count, ordering: .relaxed)
    loop.offload(to: queue) { [self] in
      let value = work()
      bulkCount.subtract(count, ordering: .relaxed)
      pass(value, to: handler)
    }
  }

  private func pass<Value: Sendable>(_ value: Value, to handler: @escaping @Sendable (Value) -> Void) {
    loop.async { [self] in
      handler(value)
      didHandleTask()
    }
  }

  private func didHandleTask() {
    pendingCount -= 1
    if pendingCount == 0 { whenIdle.take()?() }
  }

  private func carryOut(_ task: consuming DiskTask) throws(StoreError) -> DiskResult {
    guard !isClosed else {
      task.abandon()
      throw .failed("the store is closed")
    }
    return try task.perform(on: &store)
  }

  /// Performs a long-running task, concurrently with other tasks. Calls the handler on the loop.
  ///
  /// - Parameter isAwaited: Whether a peer waits for a snapshot, which is then written at full speed.
  func beginBulk(
    _ task: consuming DiskTask, isAwaited: Bool,
    then handler: @escaping @Sendable (consuming Result<DiskResult, StoreError>) -> Void
  ) {
    switch consume task {
    case .flush(let state, let sealed, let index):
      // Queue this immediately, even if the log must be synced first. Counter-example to queueing it after
      // the sync: the node stops in the meantime. Later changes are then written before these, with a
      // progress record that covers both.
      run(on: stateQueue) { [self] in
        syncLog().flatMap { Result { () throws(StoreError) in try state.flush(sealed) } }
      } then: { result in
        handler(result.map { .flushed(state, through: index) })
      }
    case .copy(let state):
      run(on: bulkQueue) { [self] in
        Result { () throws(StoreError) in try DiskTask.copy(state) { isClosing.load(ordering: .relaxed) } }
      } then: { result in
        handler(result.map { .copied($0.0, $0.1) })
      }
    case .save(let applier, let view, let configuration):
      use { store in
        store.beginSnapshot()
      } then: { [self] draft in
        guard case .success(let draft) = draft else { return }
        draft.stopsIfGivenUp = true
        if isDetached, !isAwaited, loop.world == nil { throttle(draft) }
        inBulk(draft, reading: view, as: nil) { draft throws(StoreError) in
          try applier.write(to: draft, configuration, reading: view)
        } then: { [self] written in
          guard !draft.isGivenUp else { return handler(.success(.gaveUpSnapshot(after: Int(draft.bytes)))) }
          if case .failure(let error) = written, error.isDroppedSnapshot {
            return handler(.success(.droppedSnapshot))
          }
          use { store throws(StoreError) in
            let snapshot = try written.get()
            try store.save(snapshot, draft)
            return snapshot
          } then: { saved in
            handler(saved.map { .saved($0) })
          }
        }
      }
    case .persist(let write, _, _):
      write.abandon()
      preconditionFailure("a write is not done beside everything else")
    case .work(let work): beginCheck(work, then: handler)
    }
  }

  private func throttle(_ draft: SnapshotDraft) {
    var throttle = SnapshotThrottle(loggedBytes: loggedBytes.load(ordering: .relaxed), at: loop.nanoseconds)
    draft.didAdd = { [self] bytes in
      let pause = throttle.pause(
        afterWriting: Int(bytes), loggedBytes: loggedBytes.load(ordering: .relaxed), at: loop.nanoseconds)
      // It hurries if a backup waits behind it.
      if bulkCount.load(ordering: .relaxed) == 1 {
        FrozenStatePause.sleep(nanoseconds: pause, isInMemory: true, beside: loop)
      }
    }
  }

  private func beginCheck(
    _ work: DiskWorkItem,
    then handler: @escaping @Sendable (consuming Result<DiskResult, StoreError>) -> Void
  ) {
    switch work {
    case .check(.digest(let state)):
      reader?.digest(state) { [loop, last = state.last] result in
        loop.async { handler(result.map { .checked(.digest(last, $0)) }) }
      }
    case .check(.copy(let state)):
      hold(reading: state.view, state.write) { held in
        if case .failure(let failure) = held, failure.cause.isDroppedSnapshot {
          return handler(.success(.checked(.droppedCopy)))
        }
        handler(held.mapError(\.cause).map { .checked(.copied($0)) })
      }
    default: preconditionFailure("work that takes no time is not done beside everything else")
    }
  }

  /// Runs other work on the store. Calls the handler on the loop, or immediately if the store doesn't have
  /// its own queue.
  func use<Value: Sendable>(
    _ body: @escaping @Sendable (inout Store) throws(StoreError) -> Value,
    then handler: @escaping @Sendable (Result<Value, StoreError>) -> Void
  ) {
    if !isDetached { return handler(result(of: body)) }
    pendingCount += 1
    loop.offload(to: queue) { [self] in pass(result(of: body), to: handler) }
  }

  /// Writes a copy of the state in the background and makes the store hold it. Calls the handler on the loop.
  ///
  /// - Parameter work: The means to cancel the copy; nil if it must be completed.
  func hold(
    reading view: MachineStateView? = nil, as work: FrozenStateWork? = nil,
    _ write: @escaping @Sendable (SnapshotDraft) throws(StoreError) -> Snapshot,
    then handler: @escaping @Sendable (Result<Snapshot, SnapshotCaptureFailure>) -> Void
  ) {
    use { store in
      store.beginSnapshot()
    } then: { [self] draft in
      guard case .success(let draft) = draft else {
        return handler(.failure(.store(.failed("the store is closed"))))
      }
      inBulk(draft, reading: view, as: work, write) { [self] written in
        use { store throws(StoreError) -> Result<Snapshot, SnapshotCaptureFailure> in
          if draft.hasMachineFailed || draft.wasInterrupted && work?.isCancelled == true,
            case .failure(let error) = written
          {
            try draft.discard()
            return .failure(.machine(error))
          }
          let snapshot = try written.get()
          try store.hold(snapshot, draft)
          return .success(snapshot)
        } then: { result in
          handler(result.mapError(SnapshotCaptureFailure.store).flatMap { $0 })
        }
      }
    }
  }

  /// Drops a state in the background. The store doesn't close before that, because the state keeps the directory locked.
  func release(_ state: NoncopyableBox<MachineState?>) {
    run(on: bulkQueue, { _ = state.open() }, then: { _ in })
  }

  /// Writes a draft in the background. Calls the handler on the loop.
  private func inBulk<Value: Sendable>(
    _ draft: SnapshotDraft, reading view: MachineStateView?, as work: FrozenStateWork?,
    _ body: @escaping @Sendable (SnapshotDraft) throws(StoreError) -> Value,
    then handler: @escaping @Sendable (Result<Value, StoreError>) -> Void
  ) {
    draft.isBroken = { [self] in isClosing.load(ordering: .relaxed) || work?.isCancelled == true }
    let budget = loop.world == nil ? MemoryBudget.shared : nil
    let bufferBytes = view?.bufferBytes
    run(
      on: bulkQueue,
      {
        func write() -> Result<Value, StoreError> { Result { () throws(StoreError) in try body(draft) } }
        return budget?.scanning(work ?? FrozenStateWork(), bufferBytes: bufferBytes, write) ?? write()
      }, then: handler)
  }

  private func result<Value>(of body: (inout Store) throws(StoreError) -> Value) -> Result<Value, StoreError>
  {
    guard !isClosed else { return .failure(.failed("the store is closed")) }
    do throws(StoreError) {
      return .success(try body(&store))
    } catch {
      return .failure(error)
    }
  }

  /// Makes the log durable, because the state must never be ahead of it; see ``DiskTask/perform(on:)``. Call
  /// this on `stateQueue`.
  private func syncLog() -> Result<Void, StoreError> {
    guard isDetached, !isLogSynced else { return .success(()) }
    return queue.run { [self] in result { store throws(StoreError) in try store.sync() } }
  }

  /// Closes the store after all pending work, and calls the handler on the loop. First writes the remaining
  /// changes of `state`, or takes `snapshot`, so that the next start has nothing to reapply. The next start doesn't depend on it.
  func close(
    writing state: MachineState?, saving snapshot: LastSnapshot? = nil,
    then handler: @escaping @Sendable () -> Void
  ) {
    isClosing.store(true, ordering: .relaxed)
    // Counter-example to only queueing behind the pending work: a snapshot passes from queue to queue. Its draft
    // outlives the closed store, and the directory is still locked when the caller opens it again.
    guard pendingCount == 0 else {
      whenIdle = { [self] in close(writing: state, saving: snapshot, then: handler) }
      return
    }
    if let snapshot {
      return use { store throws(StoreError) in
        if let task = snapshot.task.open() { try task.perform(on: &store).abandon() }
        for work in snapshot.cleanup { try DiskTask.work(work).perform(on: &store).abandon() }
      } then: { [self] _ in
        close(writing: state, then: handler)
      }
    }
    // The changes of tables refer to the database too.
    let box = NoncopyableBox(state.map { ($0, $0.leftover()) })
    loop.offload(to: stateQueue) { [self] in
      // Release the state before the store closes, because callers may then reopen the directory.
      if let (state, rest) = box.open() ?? nil, case .success = syncLog() { try? state.flush(rest) }
      guard let reader else { return closeStore(then: handler) }
      reader.finish { [self] in closeStore(then: handler) }
    }
  }

  private func releaseStore() { (store, isClosed) = (MemoryLogStore(), true) }

  private func closeStore(then handler: @escaping @Sendable () -> Void) {
    loop.offload(to: bulkQueue) { [self] in
      guard isDetached else {
        return loop.async { [self] in
          releaseStore()
          handler()
        }
      }
      loop.offload(to: queue) { [self] in
        // If this fails, the next start detects what is missing.
        try? store.finish()
        releaseStore()
        loop.async(handler)
      }
    }
  }
}
