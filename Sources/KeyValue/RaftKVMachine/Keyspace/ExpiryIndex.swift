import RaftCore
import RaftStore

import struct RaftSystem.ByteArrayBuilder

/// The keys that expire, with the earliest expiry first. It's derived from the values.
///
/// A key in ``StoredTable/expiries`` is the expiry (8 bytes, big-endian), followed by the stored key of the value
/// without its group and table. The values are empty. If a field of a hash expires before its key, the index has
/// that time instead. After a flush, it also has ``ExpiryIndexCleanupCursor`` for a while.
struct ExpiryIndex: Sendable {
  /// A lower bound for the next expiry. It only avoids scans, and doesn't affect when keys are removed.
  private var nothingExpiresBefore: UInt64 = 0
  /// False only if there are no ``ExpiryIndexCleanupCursor``.
  var mayBeStale = false

  /// The lowest key that a record of a value can have.
  static let start = StoredTable.expiries.prefix + [0]

  /// Returns the time under which the index lists a stored value, given its start; nil if it isn't listed.
  static func time(of record: Bytes) -> UInt64? { record.lend { KeyRecordMetadata($0).due } }

  /// Returns the size of the record that lists a stored key.
  @inline(__always)
  static func recordBytes(of stored: some ByteString) -> Int { stored.count &+ 8 }

  /// Returns the key in the index for the stored key of a value.
  static func key(at expiry: UInt64, of stored: Bytes) -> Bytes {
    var key: Bytes = []
    lendKey(at: expiry, of: stored) { key = $0.array }
    return key
  }

  @inline(__always)
  private static func lendKey(at expiry: UInt64, of stored: some ByteString, to body: (BorrowedBytes) -> Void)
  {
    StoredTable.expiries.lendKey(upTo: 8 + stored.count - StoredTable.prefixBytes) { key in
      key.append(bigEndian: expiry)
      stored.lend { key.append(string: $0.part(from: StoredTable.prefixBytes)) }
    } to: {
      body($0)
    }
  }

  /// Visits the expiry and the stored key of each value, earliest first, until `visit` returns false.
  static func scan(
    _ backend: NodeBackend, from lower: Bytes = ExpiryIndex.start,
    _ visit: (_ expiry: UInt64, _ stored: Bytes) -> Bool
  ) {
    let start = StoredTable.prefixBytes
    backend.scan(from: lower, to: StoredTable.expiries.end) { key, _ in
      key.count >= start + 8
        && visit(key.bigEndian(at: start), StoredTable.values.prefix + key[(start + 8)...])
    }
  }

  mutating func add(_ stored: some ByteString, at expiry: UInt64, in backend: inout NodeBackend) {
    Self.lendKey(at: expiry, of: stored) { backend.put(BorrowedBytes.empty, for: $0, isAbsent: false) }
    nothingExpiresBefore = min(nothingExpiresBefore, expiry)
  }

  static func remove(_ stored: some ByteString, at expiry: UInt64, in backend: inout NodeBackend) {
    lendKey(at: expiry, of: stored) { backend.delete(borrowed: $0) }
  }

  /// Returns the earliest expiry, even if it has already passed.
  ///
  /// - Complexity: O(log n); O(1) if no key is known to expire.
  func earliest(in backend: NodeBackend) -> UInt64? {
    guard nothingExpiresBefore < .max else { return nil }
    var earliest: UInt64?
    Self.scan(backend) { expiry, _ in
      earliest = expiry
      return false
    }
    return earliest
  }

  /// Whether any key may have expired by a time.
  func mayHaveExpired(at time: UInt64) -> Bool { time >= nothingExpiresBefore }

  /// Returns up to `limit` keys that have expired by a time. The caller must remove them.
  mutating func takeExpired(at time: UInt64, limit: Int, in backend: NodeBackend) -> [(
    expiry: UInt64, stored: Bytes
  )] {
    var expired: [(expiry: UInt64, stored: Bytes)] = []
    var next = UInt64.max
    Self.scan(backend) { expiry, stored in
      guard expiry <= time, expired.count < limit else {
        next = expiry
        return false
      }
      expired.append((expiry, stored))
      return true
    }
    nothingExpiresBefore = next
    if expired.count > 1 { backend.store.state?.fetchSoon(expired.map(\.stored)) }
    return expired
  }

  /// Removes the expiry times of the `count` keys of a namespace, whose stored keys are in `range`. It scans
  /// either the index or the keys, whichever is shorter.
  ///
  /// - Returns: The size of the removed records.
  static func removeAll(
    in range: (lower: Bytes, upper: Bytes), keys count: Int, in backend: inout NodeBackend
  ) -> Int {
    var (keys, visited) = ([Bytes](), 0)
    scan(backend) { expiry, stored in
      visited += 1
      if stored.starts(with: range.lower) { keys.append(key(at: expiry, of: stored)) }
      return visited <= count
    }
    if visited > count {
      keys = []
      backend.scan(from: range.lower, to: range.upper, upTo: StoredValue.headRange.count) { stored, value in
        if let expiry = time(of: value.bytes) { keys.append(key(at: expiry, of: stored)) }
        return true
      }
    }
    for key in keys { backend.delete(key) }
    return keys.reduce(0) { $0 + $1.count }
  }
}
