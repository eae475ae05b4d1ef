import RaftCore
import RaftStore
import RaftTransport

/// A replica's state after one entry, which later entries don't affect. One thread at a time may read it.
package struct FrozenStateMachineView: Sendable {
  /// The last entry that it reflects.
  package let last: EntryID
  /// The state machine.
  package let machine: any StateMachine
  /// The view from which the machine reads; nil if it is in memory.
  let view: MachineStateView?
  /// Writes the state as a snapshot.
  let write: @Sendable (SnapshotDraft) throws(StoreError) -> Snapshot
  /// Writes the state as it is hashed.
  private let writeComparable: @Sendable (SnapshotDraft) throws(StoreError) -> Snapshot

  /// Freezes an applier that is between two entries. Returns nil if its state can't be read.
  init?<Machine>(_ applier: Applier<Machine>, _ configuration: IndexedConfiguration) {
    guard let (frozen, view) = applier.frozen() else { return nil }
    last = frozen.last
    machine = frozen.machine
    self.view = view
    write = { draft throws(StoreError) in try frozen.write(to: draft, configuration, reading: view) }
    writeComparable = { draft throws(StoreError) in
      try frozen.comparable.write(to: draft, configuration, reading: view)
    }
  }

  /// Returns the SHA-256 digest of the state's snapshot.
  ///
  /// Counter-example to the snapshot's fingerprint, a CRC: all values of one length that end in their own CRC
  /// have the same effect on it.
  ///
  /// - Parameter pace: Receives the number of bytes hashed so far, after each chunk. It may wait, or throw.
  func digest(pace: @escaping (UInt64) throws(StoreError) -> Void = { _ in }) throws(StoreError) -> Bytes {
    let running = IncrementalSHA256()
    _ = try writeComparable(
      SnapshotDraft { offset, bytes throws(StoreError) in
        running.add(bytes)
        try pace(offset + UInt64(bytes.count))
      })
    return running.finish()
  }
}

/// The place outside of its store where a node keeps what checks have found. Its methods may block.
package protocol ConsistencyCheckResultStorage: Sendable {
  /// Replaces the record that the node starts from, durably.
  func keep(_ record: Bytes) throws(StoreError)

  /// Stores a state that is about to be replaced, durably. Returns the name of its place.
  func setAside(_ state: FrozenStateMachineView) throws(StoreError) -> String

  /// The same place for a node that repairs itself. That may happen again and again, so its states must not pile up.
  var forSelfRepair: Self { get }
}

extension ConsistencyCheckResultStorage {
  package var forSelfRepair: Self { self }
}

/// The work that checks and repairs need from the store, or from a thread in the background.
package enum ConsistencyCheckWorkItem: Sendable {
  /// Computes the digest of a state.
  case digest(FrozenStateMachineView)
  /// Stores the node's record.
  case record(Bytes, any ConsistencyCheckResultStorage)
  /// Writes a copy of a state for another node's repair, and holds it.
  case copy(FrozenStateMachineView)
  /// Reads a chunk of that copy.
  case read(Snapshot, offset: UInt64, count: Int)
  /// Releases that copy.
  case release(Snapshot)

  /// The result of a task.
  package enum Outcome: Sendable {
    case digest(EntryID, Bytes)
    case copied(Snapshot)
    /// The copy didn't fit on the disk.
    case droppedCopy
    /// The chunk at an offset; nil if the store has lost the copy.
    case read(Snapshot, offset: UInt64, Bytes?)
    case done
  }

  /// Whether the task reads a whole state.
  var isBulk: Bool {
    switch self {
    case .digest, .copy: true
    case .record, .read, .release: false
    }
  }

  /// Performs the task.
  ///
  /// - Throws: `StoreError`. The node must then stop.
  func perform(on store: inout some SnapshotStore) throws(StoreError) -> Outcome {
    switch self {
    case .digest(let state): return .digest(state.last, try state.digest())
    case .record(let record, let shelf): try shelf.keep(record)
    case .copy(let state):
      let draft = store.beginSnapshot()
      let snapshot = try state.write(draft)
      try store.hold(snapshot, draft)
      return .copied(snapshot)
    case .read(let snapshot, let offset, let count):
      return .read(
        snapshot, offset: offset,
        try store.read(fingerprint: snapshot.fingerprint, offset: offset, count: count))
    case .release(let snapshot): try store.release(fingerprint: snapshot.fingerprint)
    }
    return .done
  }
}
