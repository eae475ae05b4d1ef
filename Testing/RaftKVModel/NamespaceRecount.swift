import RaftCore
import RaftKVMachine
import RaftStore

/// The model of a namespace's size: it adds up all stored pairs anew, and shares no code with the counting.
package enum NamespaceRecount {
  private static let tableBytes = StoredTable.values.prefix.count

  /// Throws if the recorded size of a namespace differs from that of its pairs.
  package static func check(_ machine: KeyValueMachine) throws(FuzzFailure) {
    try checkGarbage(of: machine)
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
      // The first record of a namespace's versions doesn't count.
      let prefix = StoredTable.versions.prefix + start
      var versions = 0
      backend.scan(from: prefix + [1], to: prefix + [0xFF], upTo: 0) { stored, value in
        versions += stored.count + value.total
        return true
      }
      let usage = record.usage
      let counted = [
        usage.valueBytes, usage.memberBytes, usage.expiring, usage.indexBytes, usage.versionBytes,
      ]
      let found = [values, members, expiring, isIndexExact ? index : min(index, usage.indexBytes), versions]
      guard counted != found else { continue }
      let name = String(decoding: record.name, as: UTF8.self)
      throw FuzzFailure(
        reason:
          "namespace \(name) counts \(counted) for values, members, expiring keys, index and versions, but has \(found)"
      )
    }
  }

  /// Throws if a namespace's count of garbage differs from its queue, or if a record belongs to neither a key nor an item.
  private static func checkGarbage(of machine: KeyValueMachine) throws(FuzzFailure) {
    let backend = machine.keyspace.backend
    var (counts, items) = ([Bytes: UInt64](), [Bytes: UInt64]())
    // The collections of each namespace that are in use or queued, and the highest one of a flush.
    var (known, flushed) = ([Bytes: Set<UInt64>](), [Bytes: UInt64]())
    func note(item id: UInt64, _ value: Bytes, of start: Bytes) {
      if value == [1] { flushed[start] = max(flushed[start] ?? 0, id) }
      if value.isEmpty { known[start, default: []].insert(id) }
      if value.first == 2 { known[start, default: []].insert(number(value.dropFirst())) }
    }
    visit(.garbageQueues, in: backend) { start, rest, value in
      guard !rest.isEmpty else {
        counts[start] = number(Bytes(value.reversed())[...])
        return
      }
      items[start, default: 0] += 1
      note(item: number(rest), value, of: start)
    }
    guard counts == items else {
      throw FuzzFailure(reason: "the counts of garbage are \(counts), but the queues have \(items)")
    }
    backend.scan(from: StoredTable.garbage.prefix, to: StoredTable.latestCollection.prefix) { key, value in
      let start = Bytes(KeyLayout.range(of: Bytes(key.dropFirst(tableBytes + 8))).lower.dropFirst(tableBytes))
      note(item: number(key.dropFirst(tableBytes)), value, of: start)
      return true
    }
    // The payload of a value with further records begins with their number. Any other only adds a number too many.
    visit(.values, in: backend) { start, _, value in
      let headerBytes = value[2] & 1 == 0 ? 11 : 19
      known[start, default: []].insert(
        number(Bytes(value.dropFirst(headerBytes).prefix(8).reversed())[...]))
    }
    var lost: UInt64?
    visit(.members, in: backend) { start, rest, _ in
      if number(rest) > flushed[start] ?? 0, known[start]?.contains(number(rest)) != true {
        lost = number(rest)
      }
    }
    if let lost {
      throw FuzzFailure(
        reason: "the collection \(lost) has records, but neither a key nor an item of garbage")
    }
  }

  private static func number(_ bytes: ArraySlice<UInt8>) -> UInt64 {
    bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
  }

  /// Visits the escaped namespace, the rest of the key, and the start of the value of each pair in a table.
  private static func visit(
    _ table: StoredTable, in backend: NodeBackend, _ body: (Bytes, ArraySlice<UInt8>, Bytes) -> Void
  ) {
    backend.scan(from: table.prefix + [0], to: [0, 0, 0, 0, table.rawValue + 1], upTo: 64) { key, value in
      guard let end = (tableBytes + 1..<key.count).first(where: { key[$0 - 1] == 0 && key[$0] == 1 }) else {
        return true
      }
      body(Bytes(key[tableBytes...end]), key[(end + 1)...], value.bytes)
      return true
    }
  }
}
