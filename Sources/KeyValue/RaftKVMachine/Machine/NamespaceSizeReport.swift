import RaftCore
import RaftStore

/// The stored size of a namespace, for operators.
///
/// Most namespaces have no ``NamespaceRecord``, because that would cost every write a lookup. Small ones are
/// therefore read, and the large ones divide the rest of the totals in proportion to samples.
package struct NamespaceSizeReport: Hashable, Sendable {
  package let name: Bytes
  package let keys: Int
  package let bytes: Int
  package let isExact: Bool

  /// The maximum number of namespaces that are listed besides the numbered ones and those with a record.
  package static var countMax: Int { 256 }

  /// The call of a query for the sizes. It has the form of an ``InternalOperationCall``, but never enters the log.
  package static let call = KeyValueCall(namespace: [], arguments: [[0, 255] as Bytes])

  /// Reads the reply to ``call``.
  package static func list(in reply: Reply) -> [NamespaceSizeReport] {
    guard case .array(let rows) = reply else { return [] }
    return rows.compactMap { row in
      guard case .array(let cells) = row, cells.count == 4, case .bulk(let name) = cells[0],
        case .integer(let keys) = cells[1], case .integer(let bytes) = cells[2]
      else { return nil }
      return NamespaceSizeReport(
        name: name, keys: Int(keys), bytes: Int(bytes), isExact: cells[3] == .boolean(true))
    }
  }

  /// Answers ``call``.
  static func reply(from store: Keyspace) -> Reply {
    var names = NamespaceKeyCounts.names(limit: countMax, in: store.backend)
    let (isComplete, first) = (names.count < countMax, Set(names))
    let numbered = (0..<NumberedDatabases.count).compactMap { NumberedDatabases.namespace(of: $0) }
    names += numbered.filter {
      !first.contains($0) && store.namespaces[$0] == nil && store.count(namespace: $0) > 0
    }
    names += store.namespaces.records.filter { !$0.settings.isEmpty || $0.isOwned || $0.usage.valueBytes > 0 }
      .map(\.name).filter { !first.contains($0) }
    let listed = Set(names)
    names += CodeScope.namespacesWithFunctions(limit: countMax, in: store.backend).filter {
      !listed.contains($0)
    }
    let keys = names.map { store.count(namespace: $0) }
    var (values, members, indexes, budget) = (
      [TableSizeEstimate](), [TableSizeEstimate](), [TableSizeEstimate](), 128 << 20
    )
    for (name, count) in zip(names, keys) {
      let parts = measure(name, keys: count, in: store, &budget)
      values.append(parts.values)
      members.append(parts.members)
      indexes.append(parts.index)
    }
    if isComplete {
      fit(&values, to: store.counts.valueBytes)
      fit(&members, to: store.counts.bytes - store.counts.valueBytes)
    }
    return .array(
      names.indices.map { place in
        let bytes =
          min(max(values[place].bytes + members[place].bytes + indexes[place].bytes, 0), 1e18)
          .rounded() + Double(CodeScope.usage(of: names[place], in: store.backend).codeBytes)
        return .array([
          .bulk(names[place]), .integer(Int64(keys[place])), .integer(Int64(bytes)),
          .boolean(values[place].isExact && members[place].isExact && indexes[place].isExact),
        ])
      })
  }

  /// The records of one namespace in one table.
  private struct TableSizeEstimate {
    var bytes = 0.0
    var sampled = 0.0
    var isExact = true
  }

  private static func measure(_ name: Bytes, keys: Int, in store: Keyspace, _ budget: inout Int) -> (
    values: TableSizeEstimate, members: TableSizeEstimate, index: TableSizeEstimate
  ) {
    if let record = store.namespaces[name], record.isMeasured, case let usage = record.usage {
      let parts = [usage.valueBytes, usage.memberBytes &+ usage.versionBytes, usage.indexBytes].map {
        TableSizeEstimate(bytes: Double($0))
      }
      return (parts[0], parts[1], parts[2])
    }
    var (memberCount, index) = (0.0, TableSizeEstimate())
    var values = sample(.values, of: name, in: store, &budget) { stored, record in
      record.lend { record in
        let summary = KeyRecordMetadata(record)
        if summary.due != nil { index.bytes += Double(ExpiryIndex.recordBytes(of: stored)) }
        guard summary.collection != nil, let start = summary.header?.length, record.count >= start + 16
        else { return }
        guard summary.singlePageBytes == 0 else {
          memberCount += 1
          return
        }
        let count: UInt64 = record.littleEndian(at: start + 8)
        memberCount += Double(count) / Double(summary.header?.isPaged == true ? PagedValueHead.pageBytes : 1)
      }
    }
    let scale = Double(keys) / max(values.sampled, 1)
    values.bytes *= scale
    (index.bytes, index.isExact) = (index.bytes * scale, values.isExact || index.bytes == 0)
    if let counted = store.counts.bytes(of: name, keys: keys) {
      values = TableSizeEstimate(bytes: Double(counted))
    }
    var members = sample(.members, of: name, in: store, &budget) { _, _ in }
    if !members.isExact { members.bytes *= max(memberCount * scale / max(members.sampled, 1), 1) }
    members.bytes += Double(store.namespaces[name]?.usage.versionBytes ?? 0)
    return (values, members, index)
  }

  /// Reads the first records of a namespace. A store loads each one whole, so long ones end the sample early.
  private static func sample(
    _ table: StoredTable, of name: Bytes, in store: Keyspace, _ budget: inout Int,
    _ visit: (Bytes, Bytes) -> Void
  ) -> TableSizeEstimate {
    guard budget > 0 else { return TableSizeEstimate(bytes: 1, isExact: false) }
    let range = KeyLayout.range(of: name, in: table)
    var part = TableSizeEstimate()
    store.backend.scan(from: range.lower, to: range.upper, upTo: StoredValue.headRange.count) {
      stored, value in
      visit(stored, value.bytes)
      part.bytes += Double(stored.count + value.total)
      part.sampled += 1
      part.isExact = part.sampled < 256 && part.bytes < 200_000
      return part.isExact
    }
    budget -= Int(part.bytes)
    return part
  }

  /// Scales the estimates so that all parts add up to a total.
  private static func fit(_ parts: inout [TableSizeEstimate], to total: Int) {
    var (rest, estimated) = (Double(total), 0.0)
    for part in parts { if part.isExact { rest -= part.bytes } else { estimated += part.bytes } }
    guard rest > 0, estimated > 0 else { return }
    for place in parts.indices where !parts[place].isExact { parts[place].bytes *= rest / estimated }
  }
}
