import RaftCore

/// A snapshot that is being written. The writing thread can differ from the one that uses the store.
///
/// `@unchecked Sendable` because only one thread uses it at a time, first to write it and then to save it.
public final class SnapshotDraft: @unchecked Sendable {
  /// The generation that the snapshot will have in its store.
  let generation: UInt64
  private let put: (UInt64, Bytes) throws(StoreError) -> Void
  private var running = SnapshotFingerprint()
  /// The number of bytes written so far.
  public private(set) var bytes: UInt64 = 0

  /// Returns whether writing should end with an error because the node is stopping. Called before every
  /// chunk.
  public var isBroken: @Sendable () -> Bool = { false }
  /// Called on the writing thread after every chunk, with the number of bytes so far.
  package var didAdd: (UInt64) -> Void = { _ in }
  /// Whether ``isBroken`` has ended the writing.
  package private(set) var wasInterrupted = false
  /// The written bytes, if they stay in memory.
  let content: MemorySnapshot?
  /// Whether the store has dropped those bytes for lack of memory.
  package var isGivenUp: Bool { content?.isGivenUp ?? false }
  /// Whether the writing then ends with an error, which is no failure of the store.
  package var stopsIfGivenUp = false
  /// Whether the state machine has failed to write its state, while the store is sound.
  package var hasMachineFailed = false
  /// Removes the chunks of a draft that will not be finished.
  package internal(set) var discard: () throws(StoreError) -> Void = {}

  init(
    generation: UInt64, content: MemorySnapshot? = nil,
    put: @escaping (UInt64, Bytes) throws(StoreError) -> Void
  ) {
    self.generation = generation
    self.content = content
    self.put = put
  }

  /// Creates a draft for a custom store. `put` is called for each chunk, with the chunk's offset.
  public convenience init(put: @escaping (UInt64, Bytes) throws(StoreError) -> Void) {
    self.init(generation: 0, put: put)
  }

  /// The fingerprint of the bytes written so far.
  public var fingerprint: UInt64 { running.value }

  /// Appends the next chunk.
  ///
  /// - Throws: ``StoreError``. The node must then stop.
  public func add(_ piece: Bytes) throws(StoreError) {
    guard !piece.isEmpty else { return }
    wasInterrupted = isBroken()
    guard !wasInterrupted else { throw .failed("the node is stopping") }
    guard !stopsIfGivenUp || !isGivenUp else { throw .failed("the snapshot does not fit into memory") }
    try put(bytes, piece)
    running.add(piece)
    bytes += UInt64(piece.count)
    didAdd(bytes)
  }
}
