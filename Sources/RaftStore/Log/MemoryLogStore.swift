import RaftCore
import RaftSystem

/// An in-memory store for the log and snapshots. Its contents last only as long as the process. A node that
/// uses it is a new incarnation at every start, so its successor isn't bound by anything it acknowledged.
public struct MemoryLogStore: LogStore, SnapshotStore, Sendable {
  private var known: NodeIdentity?
  private var isBootstrapped = false
  private var hardState = HardState.initial
  private var base = EntryID.zero
  private var baseConfiguration: IndexedConfiguration?
  private var commitIndex = LogIndex.zero
  private var log: [Entry<Bytes>] = []
  /// The number of entries at the front of `log` that are already compacted.
  private var head = 0
  /// The snapshots, newest last.
  private var snapshots: [(snapshot: Snapshot, bytes: MemorySnapshot)] = []
  /// The snapshots held for callers that asked for a copy.
  private var held: [(snapshot: Snapshot, bytes: MemorySnapshot)] = []
  private var reception: (progress: SnapshotReceiveProgress, bytes: MemorySnapshot)?
  private let budget: MemoryBudget

  /// Creates an empty store.
  public init() { self.init(within: .shared) }

  /// Creates an empty store whose snapshots must fit into a budget.
  package init(within budget: MemoryBudget) { self.budget = budget }

  private var lastIndex: LogIndex { base.index.advanced(by: log.count - head) }

  /// Returns the node's identity, or nil if none has been stored.
  public func identity() -> NodeIdentity? { known }

  /// Stores the node's identity.
  public mutating func setIdentity(_ identity: NodeIdentity) { known = identity }

  /// Returns the contents of the store, or nil if it has no log yet.
  public func recover() -> RecoveredState<Bytes>? {
    guard isBootstrapped else { return nil }
    let snapshot = snapshots.last { $0.snapshot.last.index >= base.index }?.snapshot
    let applied = max(base.index, snapshot?.last.index ?? .zero)
    return RecoveredState(
      hardState: hardState, base: base, baseConfiguration: baseConfiguration, entries: Array(log[head...]),
      commitIndex: max(commitIndex, applied), appliedIndex: applied, snapshot: snapshot)
  }

  /// Creates the log.
  ///
  /// - Throws: ``StoreError/notEmpty`` if there is one already.
  public mutating func found(_ state: RecoveredState<Bytes>) throws(StoreError) {
    guard !isBootstrapped else { throw .notEmpty }
    isBootstrapped = true
    hardState = state.hardState
    base = state.base
    baseConfiguration = state.baseConfiguration
    commitIndex = state.commitIndex
    log = state.entries
  }

  /// Applies a write and proves it at once.
  ///
  /// - Throws: ``StoreError`` if the write does not fit the log.
  public mutating func persist(
    _ write: consuming PendingWrite, entries: ArraySlice<Entry<Bytes>>, installing snapshot: Snapshot?
  ) throws(StoreError) -> DurableWrite {
    do {
      try checkFit(write, entries, installing: snapshot, base: base.index, last: lastIndex)
      if let snapshot { try install(snapshot) }
    } catch {
      write.abandon()
      throw error
    }
    hardState = write.hardState
    commitIndex = max(commitIndex, min(write.commitIndex, write.through))
    log.removeLast(write.after.distance(to: lastIndex))
    for entry in entries { log.append(entry) }
    return write.assumeDurable()
  }

  private mutating func install(_ snapshot: Snapshot) throws(StoreError) {
    guard let received = reception, received.progress.fingerprint == snapshot.fingerprint,
      received.progress.isComplete
    else { throw .failed("the snapshot to be installed was not received completely") }
    reception = nil
    snapshots.append((snapshot, received.bytes))
    log = []
    head = 0
    base = snapshot.last
    baseConfiguration = snapshot.configuration
    commitIndex = max(commitIndex, snapshot.last.index)
  }

  /// Discards the log through `index`.
  ///
  /// - Throws: ``StoreError/gap(last:first:)`` if the log ends before `index`.
  public mutating func compact(through index: LogIndex) throws(StoreError) {
    guard index > base.index else { return }
    guard index <= lastIndex else { throw .gap(last: lastIndex, first: index) }
    let count = base.index.distance(to: index)
    for entry in log[head..<(head + count)] {
      guard case .configuration(let configuration) = entry.content else { continue }
      baseConfiguration = IndexedConfiguration(index: entry.id.index, configuration: configuration)
    }
    base = log[head + count - 1].id
    // Payloads are freed at once. Their empty slots are removed once there are many.
    for position in head..<(head + count) { log[position].content = .empty }
    head += count
    if head > 1024, head > log.count / 2 {
      log.removeFirst(head)
      head = 0
    }
  }

  /// Returns the entries `(after, through]`, or nil if the store does not hold all of them.
  public func entries(after: LogIndex, through: LogIndex) -> ArraySlice<Entry<Bytes>>? {
    guard after >= base.index, through <= lastIndex, after <= through else { return nil }
    let start = head + base.index.distance(to: after)
    return log[start..<(start + after.distance(to: through))]
  }
}

// MARK: - Snapshots

extension MemoryLogStore {
  /// False, because an in-memory node never restarts from its store.
  public var keepsLogBehindSnapshot: Bool { false }

  /// Begins a snapshot.
  public func beginSnapshot() -> SnapshotDraft {
    let content = MemorySnapshot(within: budget)
    return SnapshotDraft(generation: 0, content: content) { _, bytes in content.appendOrGiveUp(bytes) }
  }

  /// Keeps a snapshot.
  public mutating func save(_ snapshot: Snapshot, _ draft: SnapshotDraft) {
    let bytes = draft.content ?? MemorySnapshot(within: budget)
    // A snapshot that was installed in the meantime reaches further, and remains the node's own.
    guard snapshot.last.index > snapshots.last?.snapshot.last.index ?? .zero else { return }
    snapshots.append((snapshot, bytes))
    bytes.offer()
  }

  /// Holds a snapshot until it is released.
  public mutating func hold(_ snapshot: Snapshot, _ draft: SnapshotDraft) {
    held.append((snapshot, draft.content ?? MemorySnapshot(within: budget)))
    draft.content?.offer()
  }

  /// Releases one held snapshot with this fingerprint.
  public mutating func release(fingerprint: UInt64) {
    if let place = held.firstIndex(where: { $0.snapshot.fingerprint == fingerprint }) {
      held.remove(at: place)
    }
  }

  /// Stores a chunk of a snapshot.
  public mutating func receive(_ piece: InstallSnapshot, bytes: Bytes) -> Bool {
    if piece.offset == 0 {
      // This store cannot give a state machine the files of a database. The leader will find that out too.
      reception =
        DirectorySnapshotReceiver.isMeant(by: bytes)
        ? nil : (SnapshotReceiveProgress(piece), MemorySnapshot(within: budget))
    }
    guard reception?.progress.continues(with: piece, bytes) == true, reception?.bytes.hasRoomToGrow == true
    else {
      reception = nil
      return false
    }
    reception?.progress.add(bytes)
    // Copies of a store are independent.
    if var current = reception.take() {
      if !isKnownUniquelyReferenced(&current.bytes) { current.bytes = current.bytes.copy() }
      current.bytes.append(bytes)
      reception = current
    }
    guard let progress = reception?.progress, progress.isComplete, !progress.isSound else { return true }
    reception = nil
    return false
  }

  /// Discards the received part of a snapshot.
  public mutating func discardReceived(fingerprint: UInt64) {
    if reception?.progress.fingerprint == fingerprint { reception = nil }
  }

  /// Returns the bytes `[offset, offset + count)` of a snapshot, or nil if there is no such snapshot or it is
  /// shorter.
  public func read(fingerprint: UInt64, offset: UInt64, count: Int) -> Bytes? {
    let saved = (snapshots + held).last { $0.snapshot.fingerprint == fingerprint }?.bytes
    let bytes = saved ?? (reception?.progress.fingerprint == fingerprint ? reception?.bytes : nil)
    return bytes?.read(count, from: offset)
  }

  /// Frees the start of a received snapshot that is being installed. Otherwise, the node would hold its data twice.
  /// The snapshot can't be sent afterwards, which is safe because ``keepsLogBehindSnapshot`` makes the node withdraw it.
  package func discardInstalled(fingerprint: UInt64, upTo offset: UInt64) {
    if reception?.progress.fingerprint == fingerprint { reception?.bytes.discard(upTo: offset) }
  }

  /// Discards a snapshot that will no longer be sent to other nodes.
  public mutating func withdraw(fingerprint: UInt64) {
    snapshots.removeAll { $0.snapshot.fingerprint == fingerprint }
  }

  /// Discards every snapshot except the newest and those with one of these fingerprints.
  public mutating func retain(fingerprints: [UInt64]) {
    guard let newest = snapshots.last?.snapshot.fingerprint else { return }
    snapshots.removeAll {
      $0.snapshot.fingerprint != newest && !fingerprints.contains($0.snapshot.fingerprint)
    }
  }
}
