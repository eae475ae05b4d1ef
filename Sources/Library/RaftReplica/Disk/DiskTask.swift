import RaftCore
import RaftStore

/// A store's work besides writes and snapshots of the state machine.
package enum DiskWorkItem: Sendable {
  /// Takes a snapshot of the applier, as it is when the work begins.
  case save
  /// Makes the state durable, as it is when the work begins.
  case flush
  /// Keeps a snapshot that consists of the state's files.
  case keep(Snapshot, SnapshotFolder)
  /// Stores a chunk of a snapshot.
  case receive(InstallSnapshot, Bytes)
  /// Deletes the received part of a snapshot.
  case discard(fingerprint: UInt64)
  /// Reads the bytes that a message to a peer refers to.
  case read(Message)
  /// Reads entries for a peer that lags, or for a replay.
  case fetch(after: LogIndex, through: LogIndex)
  /// Removes the log up to an index.
  case compact(through: LogIndex)
  /// Deletes all snapshots except these and the node's own.
  case retain(fingerprints: [UInt64])
  /// Deletes a snapshot that no longer has to be sent to any node.
  case withdraw(fingerprint: UInt64)
  /// Records that the log has regained the entries that it may have lost.
  case didRegain
  /// Takes a step toward files without compacted entries, and without snapshots from before an entry.
  case erase(round: UInt64, olderThan: LogIndex)
  /// Copies the state for another node's repair, as it is when the work begins.
  case lend
  /// Performs work for a check or a repair.
  case check(ConsistencyCheckWorkItem)

  fileprivate var isBulk: Bool { if case .check(let task) = self { task.isBulk } else { false } }
}

/// A task for the store. Tasks run one after the other, in the order in which the driver created them, on any
/// thread. Their results return to the driver in the same order.
package enum DiskTask: ~Copyable, Sendable {
  /// A write of the core, with its entries and, if it installs a snapshot, the data for that.
  case persist(PendingWrite, entries: ArraySlice<Entry<Bytes>>, install: Installation?)
  /// Takes a snapshot of a copy of the applier, and saves it. If the copy reads from a view, the view reports
  /// errors.
  case save(any AnySnapshottableApplier, MachineStateView?, IndexedConfiguration)
  /// Copies the state's files for a snapshot.
  case copy(MachineState)
  /// Writes the changes of the state, which reflects everything up to an index, and makes it durable.
  case flush(MachineState, MachineState.ImmutableWriteBuffer, through: LogIndex)
  /// Any other work.
  case work(DiskWorkItem)

  /// A snapshot that replaces the state machine.
  package struct Installation: Sendable {
    package let snapshot: Snapshot
    /// An applier in its initial state.
    let blank: any AnySnapshottableApplier
    /// The current state, if it is in doubt and must be kept, and the place for it.
    let aside: (state: FrozenStateMachineView, shelf: any ConsistencyCheckResultStorage)?
  }

  /// The name of the task, for traces.
  package var name: String {
    switch self {
    case .persist(_, _, let install): install == nil ? "persist" : "install"
    case .save: "save"
    case .copy: "copy"
    case .flush: "flush"
    case .work(.keep): "keep"
    case .work(.didRegain): "regain"
    case .work(.withdraw): "withdraw"
    case .work(.flush): "flush"
    case .work(.save): "save"
    case .work(.receive): "receive"
    case .work(.discard): "discard"
    case .work(.read): "read"
    case .work(.fetch): "fetch"
    case .work(.compact): "compact"
    case .work(.retain): "retain"
    case .work(.erase): "erase"
    case .work(.lend): "lend"
    case .work(.check): "check"
    }
  }

  /// Whether the task is a write that installs no snapshot.
  var onlyPersists: Bool {
    switch self {
    case .persist(_, _, let install): install == nil
    default: false
    }
  }

  /// The entries that the task writes.
  package var entries: ArraySlice<Entry<Bytes>> {
    switch self {
    case .persist(_, let entries, _): entries
    default: []
    }
  }

  /// Whether the task takes long and can run in the background.
  package var isBulk: Bool {
    switch self {
    case .save: true
    case .copy: true
    case .flush: true
    case .persist: false
    case .work(let work): work.isBulk
    }
  }

  /// Performs the task.
  ///
  /// - Throws: `StoreError`. The node must then stop, and must not use the store again.
  package consuming func perform(
    on store: inout some LogStore & SnapshotStore
  ) throws(StoreError) -> DiskResult {
    switch consume self {
    case .persist(let write, let entries, let install):
      guard let install else { return .persisted(try store.persist(write, entries: entries), nil) }
      let applier: any AnySnapshottableApplier
      var place: String?
      do {
        if let aside = install.aside { place = try aside.shelf.setAside(aside.state) }
        applier = try install.blank.loading(install.snapshot, from: &store)
      } catch {
        write.abandon()
        throw error
      }
      let proof = try store.persist(write, entries: entries, installing: install.snapshot)
      return .persisted(proof, .init(snapshot: install.snapshot, applier: applier, aside: place))
    case .save(let applier, let view, let configuration):
      let draft = store.beginSnapshot()
      let snapshot = try applier.write(to: draft, configuration, reading: view)
      try store.save(snapshot, draft)
      return .saved(snapshot)
    case .copy(let state):
      let (files, last) = try Self.copy(state) { false }
      return .copied(files, last)
    case .flush(let state, let sealed, let index):
      // The state must never be ahead of the log. Counter-example: the log isn't synced, and the machine
      // crashes. The state is on the disk but the entries that led to it aren't, so the node can't start.
      try store.sync()
      try state.flush(sealed)
      return .flushed(state, through: index)
    case .work(let work):
      return try Self.perform(work, on: &store)
    }
  }

  /// Abandons the task, because the replica ends here.
  package consuming func abandon() {
    if case .persist(let write, _, _) = consume self { write.abandon() }
  }

  private static func perform(
    _ work: DiskWorkItem, on store: inout some LogStore & SnapshotStore
  ) throws(StoreError) -> DiskResult {
    switch work {
    case .save, .flush, .lend: break
    case .check(let task): return .checked(try task.perform(on: &store))
    case .keep(let snapshot, let files):
      try store.keep(snapshot, files)
      return .saved(snapshot)
    case .receive(let piece, let bytes):
      do throws(StoreError) {
        return .received(piece, isSound: try store.receive(piece, bytes: bytes))
      } catch {
        guard error.isDroppedSnapshot else { throw error }
        return .droppedReception(piece)
      }
    case .discard(let fingerprint): try store.discardReceived(fingerprint: fingerprint)
    case .read(let message):
      guard case .installSnapshot(let piece) = message.body else { return .done }
      let bytes = try store.read(
        fingerprint: piece.fingerprint, offset: piece.offset, count: Int(piece.count))
      return .read(message, bytes)
    case .fetch(let after, let through):
      return .fetched(try store.entries(after: after, through: through) ?? [])
    case .compact(let index): try store.compact(through: index)
    case .retain(let fingerprints): try store.retain(fingerprints: fingerprints)
    case .withdraw(let fingerprint): try store.withdraw(fingerprint: fingerprint)
    case .didRegain: try store.didRegain()
    case .erase(let round, let index):
      // No other store has files.
      let isDone = try (store as? DurableStore<RocksBackend>)?.eraseRemovedData(
        round: round, olderThan: index)
      return .erased(round: round, isDone: isDone ?? true)
    }
    return .done
  }

  /// Copies the files of a state. The last entry is read from the copy, never from the running applier, which
  /// keeps applying entries in the meantime.
  static func copy(
    _ state: MachineState, unless isBroken: () -> Bool
  ) throws(StoreError) -> (SnapshotFolder, EntryID) {
    guard let files = try state.copyFiles() else { throw .failed("the state has no files") }
    guard let last = try AppliedPositionRecord.lastEntry(of: try files.state()) else {
      throw .corrupt("a checkpoint of the state has no applied index")
    }
    try files.takeFingerprint(unless: isBroken)
    return (files, last)
  }
}

/// The result of a ``DiskTask``.
package enum DiskResult: ~Copyable, Sendable {
  /// A write is durable.
  case persisted(DurableWrite, Installed?)
  /// A snapshot was saved.
  case saved(Snapshot)
  /// A snapshot didn't fit into memory, after so many bytes.
  case gaveUpSnapshot(after: Int)
  /// A snapshot didn't fit on the disk, and its part was removed.
  case droppedSnapshot
  /// The same for the snapshot that a chunk belongs to.
  case droppedReception(InstallSnapshot)
  /// The state's files were copied, as of an entry.
  case copied(SnapshotFolder, EntryID)
  /// The state is durable up to an index.
  case flushed(MachineState, through: LogIndex)
  /// The result of storing a chunk. If it isn't sound, the received part of the snapshot was deleted.
  case received(InstallSnapshot, isSound: Bool)
  /// The bytes for a message; nil if the snapshot no longer exists.
  case read(Message, Bytes?)
  /// The entries for a peer or a replay; none if the log no longer holds all of them.
  case fetched(ArraySlice<Entry<Bytes>>)
  /// The result of work for a check or a repair.
  case checked(ConsistencyCheckWorkItem.Outcome)
  /// A step of erasing was taken.
  case erased(round: UInt64, isDone: Bool)
  /// The task is complete and has no further result.
  case done

  /// A snapshot that has replaced the state machine.
  package struct Installed: Sendable {
    let snapshot: Snapshot
    let applier: any AnySnapshottableApplier
    /// The place of the former state, if it was set aside.
    let aside: String?

    /// Whether the state machine keeps its state in the node's store.
    package var keepsState: Bool { applier.keepsState }
  }

  /// Abandons the result, because the replica ends here.
  package consuming func abandon() {
    if case .persisted(let proof, _) = consume self { proof.abandon() }
  }
}
