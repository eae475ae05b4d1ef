import RaftCore
import RaftStore

import struct RaftSystem.ByteArrayBuilder

/// The traces of removed keys. They tell a transaction that a key, which was absent when it was watched, has come and
/// gone since.
///
/// A trace for each key would grow without bound, so keys share 1,024 slots. A slot has the hash and the last version
/// of the latest key removed there, and the highest version of all before it (8 bytes each, little-endian). A
/// transaction therefore ends in vain only if another key of its slot has come and gone, and a third has gone too.
///
/// From feature level 10, large flushes of namespaces have 1,024 such slots of their own, with the revision as the version.
enum KeyTombstones {
  private static let slotCount: UInt64 = 1_024
  /// The record with the revision of the last flush that was too large to note each key.
  private static var flush: Bytes { StoredTable.removals.prefix }

  /// Returns the highest version that a key may have had when it was removed, and the same for all other keys of its slot.
  private static func versions(of hash: UInt64, in slot: BorrowedBytes) -> (own: UInt64, others: UInt64) {
    guard slot.count == 24 else { return (0, 0) }
    let (latest, earlier) = (slot.littleEndian(at: 8), slot.littleEndian(at: 16))
    return slot.littleEndian(at: 0) == hash
      ? (max(latest, earlier), earlier) : (earlier, max(latest, earlier))
  }

  /// Lends the stored key of a key's slot to `body`, together with the key's hash.
  @inline(__always)
  private static func lendSlot(
    of key: some ByteString, isNamespace: Bool, to body: (BorrowedBytes, _ hash: UInt64) -> Void
  ) {
    let hash = key.lend { ByteHash.hash(borrowed: $0, seed: 0) }
    let slot = UInt16(hash % slotCount + (isNamespace ? slotCount : 0))
    StoredTable.removals.lendKey(upTo: 2, { $0.append(bigEndian: slot) }, to: { body($0, hash) })
  }

  /// Notes the removal of a stored key with this version, or the flush of a namespace.
  static func note(
    _ key: some ByteString, isNamespace: Bool = false, version: UInt64, in backend: inout NodeBackend
  ) {
    lendSlot(of: key, isNamespace: isNamespace) { stored, hash in
      var others: UInt64 = 0
      backend.seek(stored) { slot, _ in others = versions(of: hash, in: slot).others }
      BorrowedBytes.lend(upTo: 24) {
        $0.append(littleEndian: hash)
        $0.append(littleEndian: version)
        $0.append(littleEndian: others)
      } to: {
        backend.put($0, for: stored, isAbsent: false)
      }
    }
  }

  /// Notes that all stored keys of a range are about to be removed. They are in one namespace, unless that is nil.
  static func note(
    from lower: Bytes, to upper: Bytes, of namespace: Bytes?, at revision: UInt64,
    in backend: inout NodeBackend
  ) {
    var (keys, bytes, isFew): ([(Bytes, UInt64)], Int, Bool) = ([], 0, true)
    backend.scan(from: lower, to: upper, upTo: StoredValue.headRange.count) { key, value in
      keys.append((key, StoredValue.Header(value.bytes)?.version ?? 0))
      bytes += key.count + value.total
      isFew = keys.count <= 100 && bytes <= 1 << 20
      return isFew
    }
    if !isFew, let namespace { return note(namespace, isNamespace: true, version: revision, in: &backend) }
    guard isFew else { return backend.put(number: revision, for: flush) }
    for (key, version) in keys { note(key, version: version, in: &backend) }
  }

  /// Whether a stored key may have been written after a revision, and then removed.
  static func mayContain(_ key: Bytes, of namespace: Bytes, after revision: UInt64, in backend: NodeBackend)
    -> Bool
  {
    var latest = backend.number(at: flush)
    for (name, isNamespace) in [(key, false), (namespace, true)] {
      lendSlot(of: name, isNamespace: isNamespace) { stored, hash in
        backend.lend(stored) { slot, _ in latest = max(latest, versions(of: hash, in: slot).own) }
      }
    }
    return latest > revision
  }

  /// Whether a pair of a snapshot belongs to this table.
  static func isReadable(_ key: Bytes, _ value: Bytes) -> Bool {
    key == flush ? value.count == 8 : key.count == flush.count + 2 && value.count == 24
  }
}
