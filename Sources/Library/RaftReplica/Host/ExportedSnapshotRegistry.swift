import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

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
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class ExportedSnapshotRegistry: @unchecked Sendable {
  typealias TakenHandler = (Result<HeldSnapshot, ReplicaError>) -> Void
  typealias ChunkHandler = (Result<Bytes?, ReplicaError>) -> Void

  /// The maximum number of copies held or being taken at a time. Each may be as large as the data.
  private static let countMax = 2
  /// The time after which an unused copy is released.
  private static let idleMilliseconds: UInt64 = 60_000
  /// The maximum number of bytes per read.
  private static let chunkBytesMax: UInt64 = 512 << 10

  /// The copies, each with its expiry time and the number of callers that haven't released it yet.
  private var list: [(snapshot: HeldSnapshot, until: UInt64, takers: Int)] = []
  private var takers: [UInt64: TakenHandler] = [:]
  private var readers: [UInt64: ChunkHandler] = [:]
  private var lastNumber: UInt64 = 0
  private var timer: LoopTimer?
  private var isStopped = false
  private let disk: DiskQueue
  private let loop: EventLoop
  private let notices: ObserverBroadcaster<CheckNotice>
  var whenStoreFails: (StoreError) -> Void = { _ in }

  init(_ disk: DiskQueue, loop: EventLoop, notices: ObserverBroadcaster<CheckNotice>) {
    (self.disk, self.loop, self.notices) = (disk, loop, notices)
  }

  var isFull: Bool { list.count + takers.count >= Self.countMax }

  func stop() {
    isStopped = true
    timer?.cancel()
  }

  /// Writes a copy of a state behind an optional label, and holds it.
  func hold(
    _ state: FrozenStateMachineView, of cluster: ClusterID, label: Bytes?,
    then handler: @escaping TakenHandler
  ) {
    lastNumber += 1
    let number = lastNumber
    takers[number] = handler
    let work = FrozenStateWork()
    disk.hold(reading: state.view, as: work) { [write = state.write] draft throws(StoreError) in
      if let label { try draft.add(label) }
      return try write(draft)
    } then: { [weak self] in
      self?.didHold($0, of: cluster, number, wasCancelled: work.isCancelled)
    }
  }

  private func didHold(
    _ result: Result<Snapshot, SnapshotCaptureFailure>, of cluster: ClusterID, _ number: UInt64,
    wasCancelled: Bool
  ) {
    guard let handler = takers.removeValue(forKey: number) else { return }
    guard !isStopped else { return handler(.failure(.notExecuted(.stopping))) }
    switch result {
    case .failure(.machine) where wasCancelled:
      let text = "a snapshot for a backup or export was cancelled, because a write needed its memory"
      notices.send(CheckNotice(kind: .warning, description: text))
      handler(.failure(.notExecuted(.busy)))
    case .failure(.machine(let error)):
      notices.send(CheckNotice(kind: .backupFailed, description: "the state cannot be copied: \(error)"))
      handler(.failure(.notExecuted(.unreadable)))
    case .failure(.store(let error)) where error.isDroppedSnapshot: handler(.failure(.notExecuted(.diskFull)))
    case .failure(.store(let error)):
      handler(.failure(.notExecuted(.stopping)))
      whenStoreFails(error)
    case .success(let snapshot):
      let copy = HeldSnapshot(
        id: snapshot.fingerprint, bytes: snapshot.bytes, last: snapshot.last, cluster: cluster)
      // Identical copies are held only once.
      let former = list.first { $0.snapshot.id == copy.id }
      if former != nil { release(copy) }
      list.removeAll { $0.snapshot.id == copy.id }
      list.append((copy, loop.milliseconds + Self.idleMilliseconds, (former?.takers ?? 0) + 1))
      releaseIdle()
      handler(.success(copy))
    }
  }

  /// Reads a chunk of a held copy, up to the size limit. Returns nil if there is no such copy.
  func read(_ id: UInt64, from offset: UInt64, then handler: @escaping ChunkHandler) {
    guard let place = list.firstIndex(where: { $0.snapshot.id == id }) else { return handler(.success(nil)) }
    list[place].until = loop.milliseconds + Self.idleMilliseconds
    let bytes = list[place].snapshot.bytes
    guard offset < bytes else { return handler(.success([])) }
    let count = Int(min(Self.chunkBytesMax, bytes - offset))
    lastNumber += 1
    let number = lastNumber
    readers[number] = handler
    disk.use { store throws(StoreError) in
      try store.read(fingerprint: id, offset: offset, count: count)
    } then: { [weak self] in
      self?.didRead($0, number)
    }
  }

  private func didRead(_ result: Result<Bytes?, StoreError>, _ number: UInt64) {
    guard let handler = readers.removeValue(forKey: number) else { return }
    switch result {
    case .success(let piece): handler(.success(piece))
    case .failure(let error):
      handler(.failure(.notExecuted(.stopping)))
      if !isStopped { whenStoreFails(error) }
    }
  }

  /// Releases a copy unless another caller still uses it.
  func release(_ id: UInt64) {
    loop.preconditionOnLoop()
    guard !isStopped, let place = list.firstIndex(where: { $0.snapshot.id == id }) else { return }
    list[place].takers -= 1
    if list[place].takers == 0 { release(list.remove(at: place).snapshot) }
  }

  /// Releases expired copies and schedules the next check.
  private func releaseIdle() {
    guard !isStopped else { return }
    let now = loop.milliseconds
    let idle = list.filter { $0.until <= now }
    list.removeAll { $0.until <= now }
    for copy in idle { release(copy.snapshot) }
    timer?.cancel()
    timer = list.map(\.until).min().map { next in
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
      whenStoreFails(error)
    }
  }
}
