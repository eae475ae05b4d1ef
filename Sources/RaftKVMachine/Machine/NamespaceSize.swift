import RaftCore
import RaftStore

/// The stored size of a namespace, for the status page.
///
/// A node counts only totals, because a count for each namespace would cost every write a lookup. Small namespaces are
/// therefore read, and the large ones divide the rest of the totals in proportion to samples.
package struct NamespaceSize: Hashable, Sendable {
  package let name: Bytes
  package let keys: Int
  package let bytes: Int
  package let isExact: Bool

  /// The maximum number of namespaces that are measured.
  package static var countMax: Int { 256 }

  /// The call of a query for the sizes. It has the form of a ``ReservedCall``, but never enters the log.
  package static let call = KeyValueCall(namespace: [], arguments: [[0, 255] as Bytes])

  /// Reads the reply to ``call``.
  package static func list(in reply: Reply) -> [NamespaceSize] {
    guard case .array(let rows) = reply else { return [] }
    return rows.compactMap { row in
      guard case .array(let cells) = row, cells.count == 4, case .bulk(let name) = cells[0],
        case .integer(let keys) = cells[1], case .integer(let bytes) = cells[2]
      else { return nil }
      return NamespaceSize(
        name: name, keys: Int(keys), bytes: Int(bytes), isExact: cells[3] == .boolean(true))
    }
  }

  /// Answers ``call``.
  static func reply(from store: Keyspace) -> Reply {
    let names = NamespaceCounts.names(limit: countMax, in: store.backend)
    let keys = names.map { store.count(namespace: $0) }
    var (values, members, budget) = ([Part](), [Part](), 128 << 20)
    for (name, count) in zip(names, keys) {
      let parts = measure(name, keys: count, in: store, &budget)
      values.append(parts.values)
      members.append(parts.members)
    }
    if names.count < countMax {
      fit(&values, to: store.counts.valueBytes)
      fit(&members, to: store.counts.bytes - store.counts.valueBytes)
    }
    return .array(
      names.indices.map { place in
        let bytes = min(max(values[place].bytes + members[place].bytes, 0), 1e18).rounded()
        return .array([
          .bulk(names[place]), .integer(Int64(keys[place])), .integer(Int64(bytes)),
          .boolean(values[place].isExact && members[place].isExact),
        ])
      })
  }

  /// The records of one namespace in one table.
  private struct Part {
    var bytes = 0.0
    var sampled = 0.0
    var isExact = true
  }

  private static func measure(_ name: Bytes, keys: Int, in store: Keyspace, _ budget: inout Int) -> (
    values: Part, members: Part
  ) {
    var memberCount = 0.0
    var values = sample(.values, of: name, in: store, &budget) { record in
      record.lend { record in
        let summary = RecordSummary(record)
        guard summary.collection != nil, let start = summary.header?.length, record.count >= start + 16
        else { return }
        let count: UInt64 = record.littleEndian(at: start + 8)
        memberCount += Double(count) / Double(summary.header?.isPaged == true ? PagedValue.pageBytes : 1)
      }
    }
    let scale = Double(keys) / max(values.sampled, 1)
    values.bytes *= scale
    if let counted = store.counts.bytes(of: name, keys: keys) { values = Part(bytes: Double(counted)) }
    var members = sample(.members, of: name, in: store, &budget) { _ in }
    if !members.isExact { members.bytes *= max(memberCount * scale / max(members.sampled, 1), 1) }
    return (values, members)
  }

  /// Reads the first records of a namespace. A store loads each one whole, so long ones end the sample early.
  private static func sample(
    _ table: StoredTable, of name: Bytes, in store: Keyspace, _ budget: inout Int, _ visit: (Bytes) -> Void
  ) -> Part {
    guard budget > 0 else { return Part(bytes: 1, isExact: false) }
    let range = KeyLayout.range(of: name)
    var part = Part()
    store.backend.scan(
      from: table.prefix + range.lower.dropFirst(StoredTable.prefixBytes),
      to: table.prefix + range.upper.dropFirst(StoredTable.prefixBytes), upTo: StoredValue.headRange.count
    ) { stored, value in
      visit(value.bytes)
      part.bytes += Double(stored.count + value.total)
      part.sampled += 1
      part.isExact = part.sampled < 256 && part.bytes < 200_000
      return part.isExact
    }
    budget -= Int(part.bytes)
    return part
  }

  /// Scales the estimates so that all parts add up to a total.
  private static func fit(_ parts: inout [Part], to total: Int) {
    var (rest, estimated) = (Double(total), 0.0)
    for part in parts { if part.isExact { rest -= part.bytes } else { estimated += part.bytes } }
    guard rest > 0, estimated > 0 else { return }
    for place in parts.indices where !parts[place].isExact { parts[place].bytes *= rest / estimated }
  }
}
