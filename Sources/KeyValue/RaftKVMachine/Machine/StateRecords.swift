import RaftCore
import RaftDigest
import RaftJSON
import RaftStateMachine
import RaftStore
import RaftText

/// The digests of consecutive stored records. Keys and digests are in hexadecimal, which keeps their order.
package struct RecordDigestPage: Hashable, Sendable, JSONRecord {
  /// The digest of all records of the page.
  package var digest = ""
  /// The stored key of the first record after the page; nil at the end of the state.
  package var next: String?
  /// The stored keys of the records, if they were asked for.
  package var keys: [String] = []
  /// The digest of each record in ``keys``.
  package var digests: [String] = []

  package init() {}

  package mutating func pass(_ fields: inout JSONFields) {
    fields.pass("digest", &digest)
    fields.pass("next", &next)
    fields.pass("records", &keys)
    fields.pass("digests", &digests)
  }
}

/// The thing that a stored record belongs to, in the terms of users.
package struct RecordOwnerDescription: Hashable, Sendable {
  /// The name of the record's table.
  package var table: String
  package var namespace: Bytes?
  /// The client's key, or the name of a user, script, library or function.
  package var name: Bytes?
  /// The first stored key after the owner's records in this table.
  package var end: Bytes
}

extension KeyValueMachine {
  /// Returns the records from a stored key on, for a comparison with another replica. Equal records give equal
  /// pages. This isn't metered, so call it on a frozen machine.
  ///
  /// - Parameter isListed: Whether the page lists its records. It then has fewer of them.
  package func records(from lower: Bytes, isListed: Bool) -> RecordDigestPage {
    let (countMax, bytesMax) = isListed ? (1_000, 1 << 20) : (20_000, 16 << 20)
    var (page, digests, bytes) = (RecordDigestPage(), Bytes(), 0)
    keyspace.backend.scan(from: lower, to: nil) { key, value in
      guard digests.count < countMax * SHA256Digest.bytes, bytes < bytesMax else {
        page.next = key.hexadecimalText
        return false
      }
      let digest = SHA256Digest.of(SHA256Digest.of(value) + key)
      digests += digest
      bytes += key.count + value.count
      if isListed {
        page.keys.append(key.hexadecimalText)
        page.digests.append(digest.hexadecimalText)
      }
      return true
    }
    page.digest = SHA256Digest.of(digests).hexadecimalText
    return page
  }

  /// Returns the owner of a stored record. For a member of a collection, this reads all keys of its namespace.
  package func owner(of record: Bytes) -> RecordOwnerDescription {
    let table = StoredTable(of: record)
    let rest = Bytes(record.dropFirst(StoredTable.prefixBytes))
    var owner = RecordOwnerDescription(table: table.map { "\($0)" } ?? "unknown", end: record + [0])
    switch table {
    case .values, .expiries:
      let stored = table == .values ? record : StoredTable.values.prefix + rest.dropFirst(8)
      if let (namespace, key) = KeyLayout.split(stored) { (owner.namespace, owner.name) = (namespace, key) }
    case .members:
      guard let (namespace, member) = KeyLayout.splitNamespace(record), member.count >= 8 else { break }
      let id: UInt64 = Bytes(member).bigEndian(at: 0)
      (owner.namespace, owner.name) = (namespace, key(ofCollection: id, in: namespace))
      owner.end = StoredCollection.prefix(of: id, in: namespace).afterAllWithPrefix ?? owner.end
    case .keyCounts, .namespaces: owner.namespace = rest
    case .garbageQueues, .versions: owner.namespace = KeyLayout.splitNamespace(record)?.namespace
    case .users, .scripts, .libraries, .functions: owner.name = rest
    case .namespaceCode:
      guard let (namespace, shared) = CodeScope.split(record) else { break }
      (owner.namespace, owner.name) = (namespace, Bytes(shared.dropFirst(StoredTable.prefixBytes)))
    default: break
    }
    return owner
  }

  /// Returns the key that holds a collection; nil if it was deleted.
  private func key(ofCollection id: UInt64, in namespace: Bytes) -> Bytes? {
    let range = KeyLayout.range(of: namespace)
    var found: Bytes?
    keyspace.backend.scan(from: range.lower, to: range.upper, upTo: StoredValue.headRange.count) {
      stored, value in
      if value.bytes.lend({ KeyRecordMetadata($0).collection }) == id { found = KeyLayout.split(stored)?.key }
      return found == nil
    }
    return found
  }
}
