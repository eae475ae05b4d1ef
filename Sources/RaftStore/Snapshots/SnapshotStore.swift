import RaftChecksum
import RaftCore
import RaftSystem

/// Storage for snapshots of a node's state machine, both those the node takes and the one it receives.
///
/// The newest snapshot that was saved or installed is the node's own. After a crash, the state machine starts
/// from it. Other snapshots are kept only while they are being sent.
public protocol SnapshotStore {
  /// Whether the log may be discarded only as far as a saved snapshot reaches. If a node can restart, its
  /// store rebuilds the state machine from the snapshot and the log that follows it.
  var keepsLogBehindSnapshot: Bool { get }

  /// Begins a snapshot of this node's state machine.
  mutating func beginSnapshot() -> SnapshotDraft

  /// Makes a completely written snapshot take effect. If the node starts from it after a crash, it is durable
  /// when this method returns. If the node keeps its state elsewhere (``openState()``), the snapshot is kept
  /// for other nodes.
  ///
  /// - Parameters:
  ///   - snapshot: The snapshot. Its fingerprint and size are those of the draft.
  ///   - draft: The draft that holds its bytes.
  /// - Throws: ``StoreError``. The node must then stop.
  mutating func save(_ snapshot: Snapshot, _ draft: SnapshotDraft) throws(StoreError)

  /// Keeps a snapshot that consists of the files of a state, for other nodes.
  ///
  /// - Throws: ``StoreError``. The node must then stop.
  mutating func keep(_ snapshot: Snapshot, _ files: SnapshotFolder) throws(StoreError)

  /// Returns the state of the state machine as found on the device, or nil if this store keeps only
  /// snapshots. Call this once, after ``LogStore/recover()``.
  ///
  /// - Throws: ``StoreError``.
  mutating func openState() throws(StoreError) -> MachineState?

  /// Returns an empty state, or nil if this store keeps only snapshots. The new state replaces the current
  /// one when the next snapshot is installed.
  ///
  /// - Throws: ``StoreError``. The node must then stop.
  mutating func newState() throws(StoreError) -> MachineState?

  /// Returns a state that holds a completely received snapshot. It replaces the current state when the
  /// snapshot is installed. Returns nil if the snapshot is a stream of values, which belongs in a
  /// ``newState()``.
  ///
  /// - Throws: ``StoreError``. The node must then stop.
  mutating func receivedState(_ snapshot: Snapshot) throws(StoreError) -> MachineState?

  /// Stores a chunk of a snapshot sent by another node. It need not be durable yet. A chunk at offset 0
  /// starts over.
  ///
  /// - Returns: False if this was the last chunk and the snapshot does not match its fingerprint, or if the
  ///   chunk does not continue the received part. In both cases, the received part is discarded.
  /// - Throws: ``StoreError``. The node must then stop.
  mutating func receive(_ piece: InstallSnapshot, bytes: Bytes) throws(StoreError) -> Bool

  /// Discards the received part of a snapshot, if there is one.
  mutating func discardReceived(fingerprint: UInt64) throws(StoreError)

  /// Returns the bytes `[offset, offset + count)` of a saved or received snapshot, or nil if there is no such
  /// snapshot or it is shorter.
  ///
  /// - Throws: ``StoreError/corrupt(_:)`` if they are damaged.
  func read(fingerprint: UInt64, offset: UInt64, count: Int) throws(StoreError) -> Bytes?

  /// Discards every snapshot except the node's own, those with one of these fingerprints, and those that are
  /// held.
  mutating func retain(fingerprints: [UInt64]) throws(StoreError)

  /// Discards a snapshot that will no longer be sent to other nodes, unless the node starts from it after a
  /// crash.
  ///
  /// - Throws: ``StoreError``. The node must then stop.
  mutating func withdraw(fingerprint: UInt64) throws(StoreError)

  /// Holds a completely written snapshot until it is released, only to be read. It need not be durable.
  ///
  /// - Throws: ``StoreError``. The node must then stop.
  mutating func hold(_ snapshot: Snapshot, _ draft: SnapshotDraft) throws(StoreError)

  /// Releases one held snapshot with this fingerprint.
  ///
  /// - Throws: ``StoreError``. The node must then stop.
  mutating func release(fingerprint: UInt64) throws(StoreError)
}

extension SnapshotStore {
  /// Saves a snapshot that is in memory.
  ///
  /// - Throws: ``StoreError``. The node must then stop.
  public mutating func save(_ snapshot: Snapshot, bytes: Bytes) throws(StoreError) {
    let draft = beginSnapshot()
    try draft.add(bytes)
    try save(snapshot, draft)
  }

  /// Saves the snapshot as one of the node's own.
  public mutating func hold(_ snapshot: Snapshot, _ draft: SnapshotDraft) throws(StoreError) {
    try save(snapshot, draft)
  }

  /// Does nothing. The saved snapshot is discarded when it is no longer retained.
  public mutating func release(fingerprint: UInt64) throws(StoreError) {}

  /// Throws, because the store has no files.
  public mutating func keep(_ snapshot: Snapshot, _ files: SnapshotFolder) throws(StoreError) {
    throw .failed("this store keeps no files")
  }

  /// Returns nil, because the store receives only streams of values.
  public mutating func receivedState(_ snapshot: Snapshot) throws(StoreError) -> MachineState? { nil }

  /// Does nothing. The snapshot is discarded when it is no longer retained.
  public mutating func withdraw(fingerprint: UInt64) throws(StoreError) {}

  /// Returns nil, because the store keeps only snapshots.
  public mutating func openState() throws(StoreError) -> MachineState? { nil }

  /// Returns nil, because the store keeps only snapshots.
  public mutating func newState() throws(StoreError) -> MachineState? { nil }
}

/// An identifier for the bytes of a snapshot, made of their count and their checksum. State machines that
/// write equal states as equal bytes get equal fingerprints, so a new leader can continue a transfer that
/// another one began.
public struct SnapshotFingerprint: Hashable, Sendable {
  private var count: UInt64 = 0
  private var checksum: UInt32 = 0

  /// Creates the fingerprint of zero bytes.
  public init() {}

  /// Creates the fingerprint of `bytes`.
  public init(of bytes: Bytes) { add(bytes) }

  /// Adds the next bytes.
  public mutating func add(_ bytes: Bytes) {
    checksum = FastChecksum.crc32c(bytes, in: 0..<bytes.count, seed: checksum)
    count += UInt64(bytes.count)
  }

  /// The fingerprint as sent in the protocol.
  public var value: UInt64 { (count & 0xFFFF_FFFF) << 32 | UInt64(checksum) }
}

/// The progress of receiving a snapshot.
struct SnapshotReceiveProgress: Sendable {
  let fingerprint: UInt64
  let bytes: UInt64
  private(set) var received: UInt64 = 0
  private var running = SnapshotFingerprint()

  init(_ piece: InstallSnapshot) {
    fingerprint = piece.fingerprint
    bytes = piece.bytes
  }

  /// Whether `piece` is the next chunk.
  func continues(with piece: InstallSnapshot, _ content: Bytes) -> Bool {
    piece.fingerprint == fingerprint && piece.bytes == bytes && piece.offset == received
      && content.count == Int(piece.count) && piece.end <= bytes
  }

  mutating func add(_ content: Bytes) {
    received += UInt64(content.count)
    running.add(content)
  }

  /// Whether the last byte has arrived.
  var isComplete: Bool { received == bytes }
  /// Whether the received bytes match the announcement.
  var isSound: Bool { running.value == fingerprint }
}
