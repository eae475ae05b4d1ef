import RaftCore
import RaftKV
import RaftStore

/// The model of a namespace's size: it adds up all stored pairs anew, and shares no code with the counting.
package enum NamespaceRecount {
  private static let tableBytes = StoredTable.values.prefix.count

  /// Throws if the recorded size of a namespace differs from that of its pairs.
  package static func check(_ machine: KeyValueMachine) throws(FuzzFailure) {
    let backend = machine.keyspace.backend
    // Until the sweep after a flush has ended, the index has records that belong to no key.
    let isIndexExact = backend.get(StoredTable.expiries.prefix) == nil
    for record in machine.keyspace.figures.namespaces {
      let start = Bytes(KeyLayout.range(of: record.name).lower.dropFirst(tableBytes))
      func isMeasured(_ stored: Bytes) -> Bool { record.cursor.map(stored.lexicographicallyPrecedes) ?? true }
      var (values, members, index, expiring) = (0, 0, 0, 0)
      for table in [StoredTable.values, .members] {
        let prefix = table.prefix + start
        backend.scan(from: prefix, to: prefix.dropLast() + [2], upTo: 64) { stored, value in
          guard isMeasured(stored) else { return false }
          if table == .values {
            values += stored.count + value.total
          } else {
            members += stored.count + value.total
          }
          // The third byte of a value has its flags.
          if table == .values { expiring += Int(value.bytes[2] & 1) }
          return true
        }
      }
      backend.scan(from: StoredTable.expiries.prefix, to: StoredTable.keyCounts.prefix) { key, _ in
        let rest = key.dropFirst(tableBytes + 8)
        if rest.starts(with: start), isMeasured(StoredTable.values.prefix + rest) { index += key.count }
        return true
      }
      let usage = record.usage
      let counted = [usage.valueBytes, usage.memberBytes, usage.expiring, usage.indexBytes]
      let found = [values, members, expiring, isIndexExact ? index : min(index, usage.indexBytes)]
      guard counted != found else { continue }
      let name = String(decoding: record.name, as: UTF8.self)
      throw FuzzFailure(
        reason:
          "namespace \(name) counts \(counted) for values, members, expiring keys and index, but has \(found)"
      )
    }
  }
}
