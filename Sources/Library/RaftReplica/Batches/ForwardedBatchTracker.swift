import RaftCore
import RaftTransport

extension FrameKind {
  /// A batch of client writes that a node sends to the leader.
  package static let batch = FrameKind(rawValue: 16)
}

/// A batch on its way to the leader.
struct ForwardedBatch: Sendable {
  /// The term that the batch is meant for. Leaders of other terms ignore it. Counter-example: a node sends a
  /// batch to L, which is deposed without noticing. The node learns that the batch is lost and sends it to
  /// the next leader, which commits it. L is elected again, reads the first copy from its socket, and appends
  /// it.
  var term: Term
  /// The index of the configuration that the node had applied when it started numbering; see ``ForwardedBatchTracker``.
  var since: LogIndex
  var payload: Bytes

  static func write(_ payload: Bytes, term: Term, since: LogIndex, into writer: inout ByteWriter) {
    writer.write(term.rawValue)
    writer.write(since.rawValue)
    writer.writeRaw(payload)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    term = Term(try reader.readUInt64())
    since = LogIndex(try reader.readUInt64())
    payload = try reader.readRaw(reader.remaining)
  }
}

/// The batches that a leader has accepted from other nodes in its term.
///
/// From each source, the leader accepts only the next number. It ignores duplicates and batches after a gap,
/// because the node resends whatever may be lost. Counter-example to skipping a number: the leader drops
/// batch 12 and accepts 13. When 12 arrives again, it looks like a duplicate and never runs.
///
/// A node that was removed and added again starts new numbers, based on a configuration no older than its
/// removal. The leader must not accept anything that the node sent earlier, because the node already counts
/// those writes as never executed.
struct ForwardedBatchTracker: Sendable {
  private struct Source: Sendable {
    var last: UInt64 = 0
    var heldBytes = 0
  }

  private var term = Term.zero
  /// Only accessed by key, never iterated.
  private var sources: [BatchOriginID: Source] = [:]
  private var members: [NodeID] = []
  private var configuredAt = LogIndex.zero
  private var removed: [(node: NodeID, at: LogIndex)] = []
  /// Accepted batches that can't be appended yet, in order.
  private(set) var held: [(source: BatchOriginID, payload: Bytes)] = []
  /// Entries whose nodes are waiting for them to be committed, in order.
  private var awaited: [(index: LogIndex, node: NodeID)] = []

  /// Starts over if the term has changed.
  mutating func begin(_ term: Term) {
    if term != self.term { self = ForwardedBatchTracker(term: term) }
  }

  init(term: Term = .zero) { self.term = term }

  var hasAwaiting: Bool { !awaited.isEmpty }

  func knowsConfiguration(at index: LogIndex) -> Bool { index == configuredAt && !members.isEmpty }

  /// Records the current members.
  mutating func note(_ configuration: IndexedConfiguration) {
    let now = configuration.configuration.members.map(\.id)
    for gone in members where !now.contains(gone) { removed.append((gone, configuration.index)) }
    (members, configuredAt) = (now, configuration.index)
  }

  /// Returns whether to append a batch, now or as soon as possible.
  ///
  /// - Parameter bytesMax: The maximum number of bytes to hold per source. A node never sends more.
  mutating func takes(
    _ source: BatchOriginID, _ number: UInt64, since: LogIndex, bytes: Int, bytesMax: Int
  ) -> Bool {
    guard members.contains(source.node),
      !removed.contains(where: { $0.node == source.node && $0.at > since })
    else { return false }
    let known = sources[source] ?? Source()
    guard number == known.last + 1, known.heldBytes + bytes <= bytesMax else { return false }
    sources[source] = Source(last: number, heldBytes: known.heldBytes)
    return true
  }

  mutating func hold(_ payload: Bytes, of source: BatchOriginID) {
    held.append((source, payload))
    sources[source]?.heldBytes += payload.count
  }

  /// Removes and returns the held batches, without those of nodes that were removed in the meantime.
  mutating func takeHeld() -> [(source: BatchOriginID, payload: Bytes)] {
    defer { held = [] }
    for (source, payload) in held { sources[source]?.heldBytes -= payload.count }
    return held.filter { members.contains($0.source.node) }
  }

  /// Records that a node is waiting for its batch to be committed.
  mutating func await(_ index: LogIndex, for node: NodeID) { awaited.append((index, node)) }

  /// Returns the nodes that are waiting for an entry up to `commitIndex`, without duplicates.
  mutating func takeAwaiting(_ commitIndex: LogIndex) -> [NodeID] {
    guard let first = awaited.first, first.index <= commitIndex else { return [] }
    let end = awaited.firstIndex { $0.index > commitIndex } ?? awaited.count
    var nodes: [NodeID] = []
    for (_, node) in awaited[..<end] where !nodes.contains(node) { nodes.append(node) }
    awaited.removeFirst(end)
    return nodes
  }
}
