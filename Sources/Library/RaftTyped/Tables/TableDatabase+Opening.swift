import RaftCore
import RaftStore

// The start of a replica whose database an earlier build may have written.

extension TableDatabase {
  /// Returns the stored fields; nil if the database is new.
  func readFields() throws -> CodedBytes? {
    guard let bytes = state.get([Record.fields.rawValue]) else {
      guard state.isEmpty else { throw StoreError.corrupt("the database belongs to another state machine") }
      return nil
    }
    var reader = SnapshotReader(bytes)
    return try TableSnapshot.readFields(from: &reader).fields
  }

  /// Checks some tables, and then gives them their rows. If it refuses one, it has changed nothing.
  func open<State>(_ positions: [Int], of tables: inout MachineTables, in machine: inout State) throws {
    var records: [(position: Int, record: TableRecord, isOutdated: Bool)] = []
    for position in positions {
      let record = try TableRecord(decoding: state.get(TableRecord.key(of: slots[position].name)) ?? [])
      if record.isDictionary { try tables.markAsDictionary(position, of: State.self) }
      if record.count > 0 { try slots[position].expect(keyFormat: record.keyFormat) }
      var isOutdated = false
      if record.rowFormat != rowFormats[position] {
        try forEachOutdatedRow(position) { _, _ in isOutdated = true }
      }
      records.append((position, record, isOutdated))
    }
    for (position, record, isOutdated) in records {
      if isOutdated { try rewrite(position, record) }
      try attach(position, count: record.count, to: &machine)
      withUnsafeMutablePointer(to: &machine) {
        slots[position].storage(in: $0).pointee.spellings = record.spellings
      }
    }
    removeUnknownTables()
    withUnsafeMutablePointer(to: &machine) { tables.settle(in: $0) }
  }

  /// Decodes all rows of a table, and visits those that this build encodes in another way.
  private func forEachOutdatedRow(_ position: Int, _ visit: (RowKey, Bytes) -> Void) throws {
    let rows = try storedRows(position)
    var (cursor, attempt) = (StoredRows.Cursor(rows, from: .lowest, to: nil), SharedDecodingState?.none)
    while let key = try cursor.currentKey() {
      let bytes = try rows.type.encoded(try rows.decode(cursor.bytes, at: key, in: &attempt))
      if bytes != cursor.bytes { visit(key, bytes) }
      cursor.advance()
    }
  }

  /// Stores the rows as this build encodes them, as a snapshot does for a table in memory. Counter-example to leaving them: one
  /// release removes a field, and a later one adds it again. It is nil in memory, and has its old value here.
  private func rewrite(_ position: Int, _ record: TableRecord) throws {
    var (record, name) = (record, slots[position].name)
    let rows = RowRecords(of: name)
    // After a crash, any build checks the rows again.
    record.rowFormat = []
    state.put(record.encoded(), for: TableRecord.key(of: name))
    try forEachOutdatedRow(position) { key, bytes in
      state.put(bytes, for: rows.key(key))
      state.spillIfFull()
    }
    record.rowFormat = rowFormats[position]
    state.put(record.encoded(), for: TableRecord.key(of: name))
    try state.flush()
  }

  /// Drops the tables that the machine no longer has, like any removed field. It takes effect with the next flush.
  private func removeUnknownTables() {
    var names: [String] = []
    state.scan(from: [Record.table.rawValue], to: [Record.row.rawValue]) { key, _ in
      names.append(String(decoding: key.dropFirst(), as: UTF8.self))
      return true
    }
    for name in names where !slots.contains(where: { $0.name == name }) {
      state.delete(TableRecord.key(of: name))
      state.delete(from: RowRecords(of: name).start, to: RowRecords(of: name).end)
    }
  }
}
