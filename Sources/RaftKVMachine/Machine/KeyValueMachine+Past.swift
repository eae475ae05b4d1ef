import RaftCore
import RaftRDB
import RaftServer
import RaftStore

// What operators read from a machine that was rebuilt from a backup, outside of any cluster.

/// A key with its whole value.
package struct SavedKey {
  package let namespace: Bytes
  package let name: Bytes
  fileprivate let header: StoredValue.Header?
  /// The argument for RESTORE.
  package let dump: Bytes

  /// The time of day at which the key expires.
  package let expiry: UInt64?
  /// Whether ordinary commands of Redis can create the value.
  package var isDivisible: Bool { header?.kind != .json && header?.kind != .bloomFilter }

  /// The fields, if the value is a hash whose fields expire. Redis can't read such a dump.
  package var expiringFields: [RDBItem]? { ExpiringHashDump.items(of: dump) }
}

extension KeyValueMachine {
  /// Returns a key's value as JSON text, whatever the users may read.
  package func json(of key: SavedKey) -> Bytes? {
    var copy = self
    guard case .value(let text) = copy.answer(.get(namespace: key.namespace, key: key.name)) else {
      return nil
    }
    return text
  }

  /// Visits the keys that haven't expired, in the order of their namespaces. No limit on work applies.
  package func visitKeys(in only: Bytes?, matching pattern: GlobPattern?, _ visit: (SavedKey) throws -> Void)
    throws
  {
    let prefix =
      only.map { KeyLayout.storedKey(namespace: $0, key: pattern?.prefix ?? []) } ?? StoredTable.values.prefix
    var (lower, view) = (prefix, keyspace)
    view.rules = keyspace.rules.forReads
    while true {
      var page: [(stored: Bytes, header: StoredValue.Header?)] = []
      keyspace.backend.scan(from: lower, to: prefix.afterAllWithPrefix, upTo: StoredValue.headRange.count) {
        page.append(($0, StoredValue.Header($1.bytes)))
        return page.count < 1_024
      }
      guard let last = page.last else { return }
      lower = last.stored + [0]
      for (stored, header) in page {
        guard let (namespace, key) = KeyLayout.split(stored), pattern?.matches(key) ?? true else { continue }
        view.meter = .offline
        switch CommandInterpreter.execute([Bytes("DUMP".utf8), key], namespace: namespace, on: &view) {
        case .bulk(let dump):
          let expiry = header?.expiry.map(keyspace.timeOffset.date)
          try visit(SavedKey(namespace: namespace, name: key, header: header, dump: dump, expiry: expiry))
        case .null: break
        case let reply: throw CommandError("\(RDBKey(key, in: 0).quoted) cannot be read: \(reply)")
        }
      }
    }
  }
}

extension KeyValueCall {
  /// The settings that the call changes.
  package var changedSettings: [ClusterSetting] {
    if case .set(let changes) = ReservedCall(self) { changes.map(\.setting) } else { [] }
  }
}
