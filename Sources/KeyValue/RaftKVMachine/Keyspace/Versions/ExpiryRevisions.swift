import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The revisions at which the log's time has passed the expiries of keys that aren't removed yet.
///
/// Clients stop seeing a key at that revision. Counter-example to the revision of the removal: a thousand keys expire together,
/// a client finds one of them absent, and a read at that revision would later return its value.
///
/// Layout: for each step of the time, its start, its end and its revision (8 bytes each, little-endian).
enum ExpiryRevisions {
  static var key: Bytes { StoredTable.versions.prefix }
  private static var stepBytes: Int { 24 }
  /// The most steps that are kept. A new value needs a new feature level.
  private static var stepsMax: Int { 128 }

  static func isReadable(_ value: Bytes) -> Bool {
    value.count % stepBytes == 0 && value.count <= stepsMax * stepBytes
  }

  /// Notes that the running command has advanced the time.
  static func noteStep(from former: UInt64, in store: inout Keyspace) {
    guard let earliest = store.overdueExpiry else { return }
    let steps = store.backend.get(key) ?? []
    let first = stride(from: 0, to: steps.count, by: stepBytes).first {
      steps.littleEndian(at: $0 + 8) >= earliest
    }
    var kept = Bytes(steps[(first ?? steps.count)...])
    guard kept.count < stepsMax * stepBytes else { return }
    for number in [former, store.time, store.revision] { kept.append(littleEndian: number) }
    store.backend.put(kept, for: key)
  }

  /// Returns the first revision at which a key with an expiry was absent; nil if that is unknown.
  static func revision(passing expiry: UInt64, in backend: borrowing NodeBackend) -> UInt64? {
    let steps = backend.get(key) ?? []
    return stride(from: 0, to: steps.count, by: stepBytes)
      .first { steps.littleEndian(at: $0) < expiry && expiry <= steps.littleEndian(at: $0 + 8) }
      .map { steps.littleEndian(at: $0 + 16) }
  }
}
