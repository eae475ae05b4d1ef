import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// What a namespace knows about the versions of all its keys.
///
/// Layout: the horizon's revision and time, ``flushes``, ``sweptFlushes``, ``oldestRevision`` and ``sweepTime`` (8 bytes each,
/// little-endian), ``hasGaps`` (1 byte), and the ``cursor``.
struct NamespaceVersionState: Equatable {
  private static var fixedBytes: Int { 49 }

  /// The moment since which every key without a ``VersionList`` has been as it is now.
  var horizon: VersionMoment
  /// The number of flushes so far, and that at the start of the sweep.
  var flushes: UInt64 = 0
  var sweptFlushes: UInt64 = 0
  /// A lower bound for the revisions in the queue of keys. A database would otherwise scan the tombstones of all earlier ones.
  var oldestRevision: UInt64 = 0
  /// The time at which the next sweep begins; the highest number for none.
  var sweepTime = UInt64.max
  /// Whether the namespace's limit has left a key without a copy of its current value.
  var hasGaps = false
  /// The stored key with which the ``VersionSweeper`` goes on; empty between sweeps.
  var cursor: Bytes = []

  init(horizon: VersionMoment) { self.horizon = horizon }

  init?(_ bytes: Bytes) {
    guard bytes.count >= Self.fixedBytes else { return nil }
    horizon = VersionMoment(revision: bytes.littleEndian(at: 0), time: bytes.littleEndian(at: 8))
    (flushes, sweptFlushes) = (bytes.littleEndian(at: 16), bytes.littleEndian(at: 24))
    (oldestRevision, sweepTime) = (bytes.littleEndian(at: 32), bytes.littleEndian(at: 40))
    (hasGaps, cursor) = (bytes[48] != 0, Bytes(bytes[Self.fixedBytes...]))
  }

  /// Reads the state. A namespace that has none knows nothing of its past.
  init(of namespace: Bytes, in store: borrowing Keyspace) {
    let stored = store.backend.get(VersionLayout.key(.state, of: namespace)).flatMap { Self($0) }
    self = stored ?? Self(horizon: store.versionMoment)
    if stored == nil { hasGaps = true }
  }

  /// Changes the state, and stores it if it differs.
  static func update(of namespace: Bytes, in store: inout Keyspace, _ change: (inout Self) -> Void) {
    let former = Self(of: namespace, in: store)
    var state = former
    change(&state)
    if state != former { store.backend.put(state.encoded, for: VersionLayout.key(.state, of: namespace)) }
  }

  private var encoded: Bytes {
    Bytes(upTo: Self.fixedBytes + cursor.count) {
      for number in [horizon.revision, horizon.time, flushes, sweptFlushes, oldestRevision, sweepTime] {
        $0.append(littleEndian: number)
      }
      $0.append(hasGaps ? 1 : 0)
      $0.append(cursor)
    }
  }

  /// Whether a key may exist that has no ``VersionList``.
  var mayLackLists: Bool { hasGaps || StoredTable(of: cursor) == .values }

  /// Notes that a change at some moment has left no trace.
  mutating func forget(through moment: VersionMoment) {
    horizon = VersionMoment(
      revision: max(horizon.revision, moment.revision), time: max(horizon.time, moment.time))
  }

  /// Starts a sweep. It first copies the current values, if any may lack a copy and `copies` is true.
  mutating func beginSweep(of namespace: Bytes, copies: Bool) {
    (sweptFlushes, sweepTime) = (flushes, .max)
    guard copies, mayLackLists else {
      cursor = VersionLayout.key(.lists, of: namespace)
      return
    }
    (cursor, hasGaps) = (KeyLayout.range(of: namespace).lower, false)
  }
}
