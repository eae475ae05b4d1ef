import RaftCore
import RaftStore
import RaftTransport

extension FrameKind {
  /// A ``LogHistoryHandshake``.
  package static let history = FrameKind(rawValue: 44)
}

/// A node's knowledge of its history, as in its file `HISTORY`.
struct StoredLogHistory: Hashable, Sendable {
  var fingerprints = CommittedTermSpans()
  /// The index of the conflict for which the node has stopped serving; nil if it hasn't.
  var stoppedAt: LogIndex?
}

extension StoredLogHistory: ByteCodable {
  /// Continues a stored record with a recovered log. A damaged record counts as none, because the peers still have their proof.
  init(_ stored: Bytes?, continuedBy log: RecoveredState<Bytes>, in store: some LogStore) {
    self = stored.flatMap { try? Self(decoding: $0) } ?? Self()
    let base = log.base.index
    // A log that wasn't synced may be shorter than the record says.
    fingerprints.forget(after: base)
    let end = base.advanced(by: log.entries.count)
    fingerprints.extend(from: base, through: min(max(log.commitIndex, log.appliedIndex, base), end)) {
      $0 == base ? log.base.term : log.entries[base.distance(to: $0) - 1].id.term
    } entry: {
      $0 > log.unloadedIndex
        ? log.entries[base.distance(to: $0) - 1]
        : (try? store.entries(after: $0.previous, through: $0))?.first
    }
  }

  func encode(into writer: inout ByteWriter) {
    fingerprints.encode(into: &writer)
    (stoppedAt?.rawValue).encode(into: &writer)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    fingerprints = try CommittedTermSpans(from: &reader)
    stoppedAt = try UInt64?(from: &reader).map { LogIndex($0) }
  }
}

/// A node's message about its history. It is the first frame on a link, so it arrives before any entry or vote.
struct LogHistoryHandshake: Hashable, Sendable {
  var record: StoredLogHistory
  /// The number of voters in the sender's configuration; 0 if the sender isn't one of them.
  var voters: Int
  /// A committed entry of the receiver that the sender hasn't written, although it leads that entry's term.
  var denied: EntryID?
}

extension LogHistoryHandshake: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    record.encode(into: &writer)
    writer.write(UInt8(clamping: voters))
    denied.encode(into: &writer)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    record = try StoredLogHistory(from: &reader)
    voters = Int(try reader.readUInt8())
    denied = try EntryID?(from: &reader)
  }
}
