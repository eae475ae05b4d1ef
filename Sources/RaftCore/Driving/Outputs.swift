/// The effects that the driver must carry out. The driver owns, drains and reuses this buffer, which doesn't
/// allocate once it is warm.
///
/// Messages can be sent immediately and in any order, and may be lost. None of them depends on a write in
/// flight.
public struct Outputs: Sendable {
  /// Messages for other nodes.
  public private(set) var messages: [Message] = []
  /// Results of ``RaftNode/readIndex(_:into:)``.
  public private(set) var reads: [ReadOutcome] = []
  /// Snapshot chunks to store, in order. Their bytes came with the message. After storing each one, call
  /// ``RaftNode/didStoreChunk(fingerprint:through:into:)``.
  public private(set) var chunks: [InstallSnapshot] = []
  /// Snapshots whose transfer has ended early. The driver can delete their stored chunks.
  ///
  /// A transfer ends early if a newer snapshot arrives, if the log catches up without it, if a chunk can't be
  /// stored or verified, or if this node becomes leader. Any call can cause this, including `advance` and
  /// `didPersist`. Chunks in ``chunks`` from the same call belong to a newer snapshot, so keep them.
  public private(set) var discardedSnapshots: [Snapshot] = []
  /// Decisions of the core, in order. Empty unless tracing is on.
  public private(set) var events: [TraceEvent] = []
  private let isTracing: Bool

  /// Creates an empty buffer.
  ///
  /// - Parameter isTracing: Whether to collect ``events``. They cost nothing if it is false.
  public init(isTracing: Bool = false) { self.isTracing = isTracing }

  @inlinable package var isEmpty: Bool {
    messages.isEmpty && reads.isEmpty && chunks.isEmpty && discardedSnapshots.isEmpty && events.isEmpty
  }

  /// Removes all outputs, keeping the storage.
  public mutating func removeAll() {
    // Most of these are usually empty, and checking is cheaper than clearing.
    if !messages.isEmpty { messages.removeAll(keepingCapacity: true) }
    if !reads.isEmpty { reads.removeAll(keepingCapacity: true) }
    if !chunks.isEmpty { chunks.removeAll(keepingCapacity: true) }
    if !discardedSnapshots.isEmpty { discardedSnapshots.removeAll(keepingCapacity: true) }
    if !events.isEmpty { events.removeAll(keepingCapacity: true) }
  }

  mutating func send(_ message: Message) { messages.append(message) }

  mutating func store(_ chunk: InstallSnapshot) { chunks.append(chunk) }

  mutating func discard(_ snapshot: Snapshot) { discardedSnapshots.append(snapshot) }

  mutating func answer(_ outcome: ReadOutcome) { reads.append(outcome) }

  mutating func trace(_ event: @autoclosure () -> TraceEvent) {
    if isTracing { events.append(event()) }
  }
}

/// The result of one read. Every read that reaches a leader gets exactly one.
public struct ReadOutcome: Hashable, BitwiseCopyable, Sendable {
  /// The read that this answers.
  public var id: ReadID
  /// The lowest applied index at which the read may be answered. Nil if the read was rejected because there
  /// is no leader, the leader lost its leadership, or too many reads are waiting.
  public var readIndex: LogIndex?
}
