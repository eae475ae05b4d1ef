import RaftCore

/// Storage for a node's log and hard state. Only one method writes: it consumes the core's token and returns
/// the proof. Nothing can be acknowledged any other way.
public protocol LogStore: Sendable {
  /// Returns the node's identity, or nil if none has been stored.
  ///
  /// - Throws: ``StoreError`` if the stored identity cannot be read.
  func identity() throws(StoreError) -> NodeIdentity?

  /// Stores the node's identity as durably as a write.
  ///
  /// - Throws: ``StoreError``. The node must then stop.
  mutating func setIdentity(_ identity: NodeIdentity) throws(StoreError)

  /// Returns the contents of the store, or nil if it has no log yet. Call this once, before anything else.
  ///
  /// - Throws: ``StoreError`` if the contents cannot be read or contradict each other.
  mutating func recover() throws(StoreError) -> RecoveredState<Bytes>?

  /// Creates the log.
  ///
  /// - Throws: ``StoreError/notEmpty`` if there is one already.
  mutating func found(_ state: RecoveredState<Bytes>) throws(StoreError)

  /// Makes a write durable, atomically. If the write installs a snapshot, that replaces the whole log. The
  /// hard state is replaced, the log is truncated after `write.after`, and `entries` are appended. A store on
  /// stable storage syncs before it makes the proof.
  ///
  /// - Parameters:
  ///   - write: The core's write.
  ///   - entries: The entries `(write.after, write.through]`.
  ///   - snapshot: The fully received snapshot that `write.installs` refers to, or nil if it refers to none.
  /// - Returns: The proof.
  /// - Throws: ``StoreError``. The node must then stop, because the contents of the device are unknown.
  mutating func persist(
    _ write: consuming PendingWrite, entries: ArraySlice<Entry<Bytes>>, installing snapshot: Snapshot?
  ) throws(StoreError) -> DurableWrite

  /// Discards the log through `index`, which the state machine reflects. This need not be durable.
  mutating func compact(through index: LogIndex) throws(StoreError)

  /// Records that the log again holds everything that `RecoveredState.mayLackEntries` said it might have
  /// lost. Does nothing by default.
  mutating func didRegain() throws(StoreError)

  /// Whether writes are on the device before they are proved durable. True by default.
  var isSynced: Bool { get }

  /// Syncs writes that were proved durable without a sync. Does nothing by default.
  mutating func sync() throws(StoreError)

  /// Syncs as ``sync()`` does, before the store is closed. Does nothing by default.
  mutating func finish() throws(StoreError)

  /// Returns the entries `(after, through]`, or nil if the store does not hold all of them.
  func entries(after: LogIndex, through: LogIndex) throws(StoreError) -> ArraySlice<Entry<Bytes>>?
}

extension LogStore {
  public mutating func didRegain() throws(StoreError) {}

  /// True.
  public var isSynced: Bool { true }

  public mutating func sync() throws(StoreError) {}

  public mutating func finish() throws(StoreError) {}

  /// Persists a write that installs no snapshot.
  public mutating func persist(
    _ write: consuming PendingWrite, entries: ArraySlice<Entry<Bytes>>
  ) throws(StoreError) -> DurableWrite {
    try persist(write, entries: entries, installing: nil)
  }
}

/// Checks a write against the log it is for. Every store calls this before it changes anything.
func checkFit(
  _ write: borrowing PendingWrite, _ entries: ArraySlice<Entry<Bytes>>, installing snapshot: Snapshot?,
  base: LogIndex, last: LogIndex
) throws(StoreError) {
  guard write.installs == snapshot?.last else {
    throw .failed("a write must come with a snapshot if, and only if, it installs one")
  }
  let base = snapshot?.last.index ?? base
  let last = snapshot?.last.index ?? last
  guard write.after >= base else { throw .compacted(base: base, after: write.after) }
  guard write.after <= last else { throw .gap(last: last, first: write.after.next) }
  let isComplete =
    entries.count == write.after.distance(to: write.through) && write.through >= write.after
    && (entries.first.map { $0.id.index == write.after.next } ?? true)
    && (entries.last.map { $0.id.index == write.through } ?? true)
  guard isComplete else {
    throw .incomplete(after: write.after, through: write.through, entries: entries.count)
  }
}
