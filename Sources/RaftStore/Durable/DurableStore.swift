import RaftCore
import Synchronization

/// The log, hard state and snapshots of one replica on stable storage, in two ordered stores.
///
/// The *consensus* store holds everything that the protocol promises. Every write to it is one batch and one
/// sync. The *data* store holds snapshots of the state machine in chunks, with a separate generation for each
/// snapshot. The stores are separate because copies of the data go to other nodes, and this node's vote and
/// log must never be part of them. A state machine that keeps its state in the node (``MachineState``) has
/// its own stores for that and starts from them. In that case, snapshots are only for other nodes.
///
/// A generation takes effect through the base record in the consensus store, which names both the generation
/// and the start of the log that follows it. Once the generation's chunks are on stable storage, the base
/// record is written in one batch with all related changes. A crash therefore always leaves either the old
/// snapshot with the old log, or the new snapshot with the new log.
public struct DurableStore<Backend: OrderedStore>: LogStore {
  var consensus: Backend
  var data: Backend
  /// The contents of the base record.
  var base = LogBaseRecord(base: .zero, baseConfiguration: nil, generation: 0, snapshot: nil, state: 0)
  var isBootstrapped = false
  var lastIndex = LogIndex.zero
  var commitIndex = LogIndex.zero
  /// The configurations in the log, in ascending order. With this list, discarding part of the log requires
  /// rereading only its last entry.
  var configurations: [IndexedConfiguration] = []
  var batch = WriteBatch()
  /// The first failure to change a store. After it, nothing is changed any more.
  let failure = FirstStoreFailure()

  // Snapshots besides the one that the base record names.
  /// Former snapshots that are kept because they are still being sent.
  var kept: [(generation: UInt64, snapshot: Snapshot)] = []
  /// Snapshots held for callers that asked for a copy.
  var held: [(generation: UInt64, snapshot: Snapshot)] = []
  /// Snapshots that consist of the files of a state.
  var folders: [(folder: SnapshotFolder, snapshot: Snapshot)] = []
  var reception: SnapshotReceiveState?
  var lastGeneration: UInt64 = 0
  /// The location of the state machine's states, or nil if it starts from snapshots.
  let states: (any StateHome)?
  /// The file that records the number of synced writes, or nil if there is none.
  let synced: (any SyncedWriteCount)?
  /// The mark that detects the loss of unsynced writes, or nil if there is none.
  let unsynced: UnsyncedWritesMarkerFile?
  /// The files of its directory; nil if it has none.
  package internal(set) var neededFiles: NeededFiles?
  /// The move of a volume into its final format; nil if none is due.
  package var conversion: VolumeConversion?
  /// The number of writes of term, vote and entries so far.
  var writes: UInt64 = 0
  /// The newest generation of a state.
  var lastState: UInt64 = 0
  /// The maximum number of bytes in a new chunk. Counter-example to the mebibyte that the format allows: each message
  /// of a transfer reads two whole chunks, so a leader reads twenty times what it sends.
  var chunkBytesMax = 1 << 17

  /// The term and vote as last written.
  var hardState = HardState.initial
  /// Whether entries are synced before they are proved durable. Terms, votes and snapshots always are. A node
  /// that forgot its vote could elect a second leader, which is worse than losing a write.
  public let isSynced: Bool

  /// Opens the stores. Call ``recover()`` next.
  ///
  /// - Parameters:
  ///   - consensus: The store for everything that the protocol promises.
  ///   - data: The store for snapshots.
  ///   - states: The location of the state machine's states, or nil if it starts from snapshots.
  ///   - isSynced: Whether entries are synced before they are proved durable. Use false only for disposable
  ///     data.
  public init(
    consensus: Backend, data: Backend, states: (any StateHome)? = nil, isSynced: Bool = true
  ) {
    self.init(consensus: consensus, data: data, states: states, isSynced: isSynced, synced: nil)
  }

  package init(
    consensus: Backend, data: Backend, states: (any StateHome)?, isSynced: Bool,
    synced: (any SyncedWriteCount)?,
    unsynced: UnsyncedWritesMarkerFile? = nil
  ) {
    self.synced = synced
    self.unsynced = unsynced
    self.consensus = consensus
    self.data = data
    self.states = states
    self.isSynced = isSynced
  }

  /// Creates the log.
  ///
  /// - Throws: ``StoreError/notEmpty`` if there is one already.
  public mutating func found(_ state: RecoveredState<Bytes>) throws(StoreError) {
    guard !isBootstrapped else { throw .notEmpty }
    base = LogBaseRecord(
      base: state.base, baseConfiguration: state.baseConfiguration, generation: 0, snapshot: nil,
      state: lastState)
    lastIndex = state.base.index.advanced(by: state.entries.count)
    commitIndex = state.commitIndex
    putBase()
    putState(state.hardState)
    for entry in state.entries { put(entry) }
    try commitBatch()
    synced?.note(writes)
    isBootstrapped = true
    try convertIfDue()
  }

  /// Makes a write durable with one batch and one sync.
  ///
  /// - Throws: ``StoreError``.
  public mutating func persist(
    _ write: consuming PendingWrite, entries: ArraySlice<Entry<Bytes>>, installing snapshot: Snapshot?
  ) throws(StoreError) -> DurableWrite {
    do {
      try checkFit(write, entries, installing: snapshot, base: base.base.index, last: lastIndex)
      if let snapshot { try install(snapshot) }
      if write.after < lastIndex {
        batch.deleteRange(from: ReplicaRecordKeys.entry(write.after.next), to: ReplicaRecordKeys.entriesEnd)
        configurations.removeAll { $0.index > write.after }
      }
      lastIndex = write.through
      commitIndex = max(commitIndex, min(write.commitIndex, write.through))
      putState(write.hardState)
      for entry in entries { put(entry) }
      // Configurations are essential. Counter-example: a node that forgets the other voters elects itself.
      let isEssential =
        isSynced || write.hardState != hardState || snapshot != nil
        || entries.contains { if case .configuration = $0.content { true } else { false } }
      hardState = write.hardState
      try commitBatch(isEssential: isEssential)
      if isEssential { synced?.note(writes) }
      if snapshot != nil { try states?.removeAll(but: base.state) }
      try convertIfDue()
    } catch {
      write.abandon()
      throw error
    }
    return write.assumeDurable()
  }

  /// Discards the log through `index`. This needs no sync, because batches become durable in order. If the
  /// log is longer again after a crash, no harm is done.
  ///
  /// - Throws: ``StoreError`` if the log ends before `index`, or the state machine could not be rebuilt.
  public mutating func compact(through index: LogIndex) throws(StoreError) {
    guard index > base.base.index else { return }
    guard index <= lastIndex else { throw .gap(last: lastIndex, first: index) }
    // Only the owner of a state knows how far it has been flushed.
    guard states != nil || index <= base.snapshot?.last.index ?? .zero else {
      throw .failed("the log cannot be compacted to entry \(index), which is beyond the last saved snapshot")
    }
    guard let last = try readEntries(from: index, to: index.next).first else {
      throw .corrupt("entry \(index) is missing from the log")
    }
    base.baseConfiguration = configurations.last { $0.index <= index } ?? base.baseConfiguration
    configurations.removeAll { $0.index <= index }
    base.base = last.id
    batch.deleteRange(from: ReplicaRecordKeys.entry(.zero), to: ReplicaRecordKeys.entry(index.next))
    putBase()
    try change { stores throws(StoreError) in try stores.consensus.apply(stores.batch) }
    batch.removeAll()
  }

  /// Records that the log has regained everything it may have lost.
  ///
  /// - Throws: ``StoreError`` if that cannot be recorded.
  public mutating func didRegain() throws(StoreError) {
    try change { stores throws(StoreError) in
      try stores.consensus.sync()
      try stores.unsynced?.renew()
    }
  }

  /// Writes everything to the device that is not there yet.
  ///
  /// - Throws: ``StoreError``.
  public mutating func sync() throws(StoreError) {
    guard !isSynced else { return }
    try change { stores throws(StoreError) in try stores.consensus.sync() }
    if isBootstrapped { synced?.note(writes) }
  }

  /// Syncs for the last time, before the store is closed.
  ///
  /// - Throws: ``StoreError`` if that fails. The next start then detects what is missing.
  public mutating func finish() throws(StoreError) {
    try sync()
    if !isSynced { try unsynced?.close() }
  }

  /// Returns the entries `(after, through]`, or nil if the store does not hold all of them.
  ///
  /// - Throws: ``StoreError`` if one of them is damaged.
  public func entries(after: LogIndex, through: LogIndex) throws(StoreError) -> ArraySlice<Entry<Bytes>>? {
    guard after >= base.base.index, through <= lastIndex, after <= through else { return nil }
    let entries = try readEntries(from: after.next, to: through.next)
    return entries.count == after.distance(to: through) ? entries[...] : nil
  }

  /// Converts the volume once the level is committed, because no version that lacks the format can run from then on.
  /// Counter-example to moving when the entry arrives: the next leader drops it, and the operator goes back.
  private mutating func convertIfDue() throws(StoreError) {
    guard let due = conversion, committedConfiguration?.level ?? 0 >= due.level else { return }
    try change { _ throws(StoreError) in try due.run() }
    conversion = nil
  }

  private var committedConfiguration: Configuration? {
    (configurations.last { $0.index <= commitIndex } ?? base.baseConfiguration)?.configuration
  }

  // MARK: - Records

  mutating func putState(_ hardState: HardState) {
    writes += 1
    let record = HardStateRecord(
      hardState: hardState, lastIndex: lastIndex, commitIndex: commitIndex, writes: writes)
    batch.put(
      ChecksummedValueFormat.write(ReplicaRecordKeys.state) { record.encode(into: &$0) },
      for: ReplicaRecordKeys.state)
  }

  mutating func putBase() {
    let record = base
    batch.put(
      ChecksummedValueFormat.write(ReplicaRecordKeys.base) { record.encode(into: &$0) },
      for: ReplicaRecordKeys.base)
  }

  /// Records the position of an entry if it holds a configuration.
  mutating func note(_ entry: Entry<Bytes>) {
    guard case .configuration(let configuration) = entry.content else { return }
    configurations.append(IndexedConfiguration(index: entry.id.index, configuration: configuration))
  }

  /// The maximum size of an entry without its payload.
  private static var entryBytes: Int { 32 }

  mutating func put(_ entry: Entry<Bytes>) {
    note(entry)
    let key = ReplicaRecordKeys.entry(entry.id.index)
    let capacity = Self.entryBytes + Int(entry.bytes)
    batch.put(ChecksummedValueFormat.write(key, capacity: capacity) { entry.encode(into: &$0) }, for: key)
  }

  /// Applies the gathered changes, and syncs them if they are essential.
  mutating func commitBatch(isEssential: Bool = true) throws(StoreError) {
    try change { stores throws(StoreError) in
      if isEssential {
        try stores.consensus.commit(stores.batch)
      } else {
        try stores.consensus.apply(stores.batch)
      }
      stores.batch.removeAll()
    }
  }

  /// Changes one of the stores, unless an earlier change has failed. If a sync fails and a later one
  /// succeeds, the later one proves nothing about the writes that the first was supposed to make durable
  /// (scenario 59).
  mutating func change(_ make: (inout Self) throws(StoreError) -> Void) throws(StoreError) {
    try expectNoFailure()
    do throws(StoreError) {
      try make(&self)
    } catch {
      failure.note(error)
      throw error
    }
  }

  func expectNoFailure() throws(StoreError) {
    if let failure = failure.error { throw failure }
  }
}

/// The first failure of a store. Either the store itself records it, or the code that writes a snapshot to it
/// elsewhere.
final class FirstStoreFailure: Sendable {
  private let first = Mutex<StoreError?>(nil)

  var error: StoreError? { first.withLock { $0 } }

  func note(_ error: StoreError) {
    first.withLock { first in
      if first == nil { first = error }
    }
  }
}

/// The value of ``ReplicaRecordKeys/state``.
struct HardStateRecord: ByteCodable {
  var hardState: HardState
  /// The index of the last entry. It reveals whether the end of the log is missing.
  var lastIndex: LogIndex
  /// The commit index known at the time.
  var commitIndex: LogIndex
  /// The number of times the record has been written.
  var writes: UInt64

  init(hardState: HardState, lastIndex: LogIndex, commitIndex: LogIndex, writes: UInt64) {
    self.writes = writes
    self.hardState = hardState
    self.lastIndex = lastIndex
    self.commitIndex = commitIndex
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(hardState: hardState)
    writer.write(lastIndex.rawValue)
    writer.write(commitIndex.rawValue)
    writer.write(writes)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    hardState = try reader.readHardState()
    lastIndex = LogIndex(try reader.readUInt64())
    commitIndex = LogIndex(try reader.readUInt64())
    writes = try reader.readUInt64()
  }

  /// Returns the record in a consensus store, or nil if it has none.
  static func read(in consensus: some OrderedView) throws(StoreError) -> HardStateRecord? {
    guard let stored = try consensus.get(ReplicaRecordKeys.state) else { return nil }
    return try ChecksummedValueFormat.read(ReplicaRecordKeys.state, stored, "the record of term and vote") {
      reader throws(MalformedBytes) in try HardStateRecord(from: &reader)
    }
  }
}

/// The value of ``ReplicaRecordKeys/base``.
struct LogBaseRecord: ByteCodable {
  /// The entry before the first retained one.
  var base: EntryID
  /// The configuration in force there, or nil while the log is complete.
  var baseConfiguration: IndexedConfiguration?
  /// The generation of the snapshot in the data store.
  var generation: UInt64
  /// The snapshot from which the state machine starts, or nil if it starts empty.
  var snapshot: Snapshot?
  /// The generation of the state from which the state machine starts, or 0 if it starts from snapshots.
  var state: UInt64

  init(
    base: EntryID, baseConfiguration: IndexedConfiguration?, generation: UInt64, snapshot: Snapshot?,
    state: UInt64
  ) {
    self.base = base
    self.baseConfiguration = baseConfiguration
    self.generation = generation
    self.snapshot = snapshot
    self.state = state
  }

  func encode(into writer: inout ByteWriter) {
    base.encode(into: &writer)
    baseConfiguration.encode(into: &writer)
    writer.write(generation)
    snapshot.encode(into: &writer)
    writer.write(state)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    base = try EntryID(from: &reader)
    baseConfiguration = try IndexedConfiguration?(from: &reader)
    generation = try reader.readUInt64()
    snapshot = try Snapshot?(from: &reader)
    state = try reader.readUInt64()
  }

  /// Returns the record in a consensus store, or nil if it has none.
  static func read(in consensus: some OrderedView) throws(StoreError) -> LogBaseRecord? {
    guard let stored = try consensus.get(ReplicaRecordKeys.base) else { return nil }
    return try ChecksummedValueFormat.read(
      ReplicaRecordKeys.base, stored, "the record of the log's first index"
    ) {
      reader throws(MalformedBytes) in try LogBaseRecord(from: &reader)
    }
  }
}
