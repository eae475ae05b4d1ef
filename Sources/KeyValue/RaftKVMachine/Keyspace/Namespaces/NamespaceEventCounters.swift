import RaftCore

/// The evictions, expiries and rejections in each namespace since this replica started. No result depends on them.
package struct NamespaceEventCounters: Hashable, Sendable {
  package struct Counts: Hashable, Sendable {
    package internal(set) var evicted: UInt64 = 0
    /// The number of writes that the namespace's own limit has rejected.
    package internal(set) var rejected: UInt64 = 0
    /// The number of keys that have expired while the namespace had an owner.
    package internal(set) var expired: UInt64 = 0
  }

  private var byName: [Bytes: Counts] = [:]

  package subscript(namespace: Bytes) -> Counts { byName[namespace] ?? Counts() }

  mutating func forget(_ namespace: Bytes) { byName[namespace] = nil }

  mutating func note(evictions count: UInt64, in namespace: Bytes, hasRecord: Bool) {
    // A cluster may have millions of small namespaces.
    guard count > 0, byName.count < (hasRecord ? 4 : 1) * NamespaceTable.countMax || byName[namespace] != nil
    else { return }
    byName[namespace, default: Counts()].evicted &+= count
  }

  mutating func note(expiryIn namespace: Bytes) {
    guard byName.count < 4 * NamespaceTable.countMax || byName[namespace] != nil else { return }
    byName[namespace, default: Counts()].expired &+= 1
  }

  mutating func note(rejectionIn namespace: Bytes) {
    guard byName.count < 4 * NamespaceTable.countMax || byName[namespace] != nil else { return }
    byName[namespace, default: Counts()].rejected &+= 1
  }
}
