import RaftCore
import RaftStore

// The state in snapshots, and in a database.

extension CodableMachine {
  public func snapshot(into writer: inout SnapshotWriter) {
    var (fields, apart) = (tables.withoutRows(state, keepsDictionaries: true), [TableSlot]())
    do {
      for (position, slot) in tables.slots.enumerated() where !tables.isDictionary[position] {
        let table = slot.table(in: state)
        guard table.count > 0 else { continue }
        if writer.keepsInitialRowsInFields, table.count <= tables.initialCounts[position] {
          slot.set(
            TableRows(slot.type, marker: try TableSnapshot.marker(holding: table, named: slot.name)),
            in: &fields)
        } else {
          apart.append(slot)
        }
      }
      if !apart.isEmpty { writer.write(TableSnapshot.mark) }
      try CodableSnapshotEncoder.write(fields, into: &writer)
      if !apart.isEmpty { writer.write(UInt64(apart.count)) }
      for slot in apart { try TableSnapshot.write(slot.table(in: state), named: slot.name, into: &writer) }
    } catch let error as StoreError {
      writer.fail("\(error)")
    } catch {
      writer.fail("the state of \(State.self) can't be encoded: \(error)")
    }
  }

  public mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    let (fields, count) = try TableSnapshot.readFields(from: &reader)
    var unread = try restoreFields(from: fields)
    for position in unread {
      guard var inner = TableSnapshot.rows(inMarker: try fields.leaf(at: tables.slots[position].path)) else {
        continue
      }
      try restoreRows(of: position, after: TableSnapshot.Heading(from: &inner), from: &inner)
      unread.removeAll { $0 == position }
    }
    for _ in 0..<count {
      let heading = try TableSnapshot.Heading(from: &reader)
      guard let place = unread.firstIndex(where: { tables.slots[$0].name == heading.name }) else {
        // The machine no longer has this field.
        try TableSnapshot.readRows(from: &reader) { _, _ in }
        continue
      }
      try restoreRows(of: unread.remove(at: place), after: heading, from: &reader)
    }
  }

  /// Replaces the state, and returns the positions of the tables whose rows are stored apart.
  private mutating func restoreFields(from fields: CodedBytes) throws(MalformedBytes) -> [Int] {
    var attempt: SharedDecodingState? = SharedDecodingState()
    let defaults = try? CodableValueTree(encoding: tables.withoutRows(state))
    var restored = try CodableValueCodec.decode(
      State.self, from: fields, at: 0, defaults: defaults, in: &attempt)
    // Counter-example to accepting whatever decodes: all fields of this machine are optional. It reads another
    // machine's state as empty, and its next snapshot loses that state for good.
    if attempt?.knowsAnyField != true, !fields.names.isEmpty {
      let names = fields.names.prefix(10).joined(separator: ", ")
      throw MalformedBytes(
        "the data belongs to another state machine, because \(State.self) has none of its fields (\(names))",
        offset: 0)
    }
    try attempt?.expectDefaults()
    let apart = try tables.adopt(&restored, from: fields, initial: state)
    state = restored
    return apart
  }

  /// Decodes each row, also for a database, so that no command meets one that this build can't read.
  private mutating func restoreRows(
    of position: Int, after heading: TableSnapshot.Heading, from reader: inout SnapshotReader
  ) throws(MalformedBytes) {
    let (slot, target) = (tables.slots[position], database?.state)
    try slot.expect(keyFormat: heading.keyFormat)
    let (rows, records) = (TableRows(slot.type), RowRecords(of: slot.name))
    var attempt: SharedDecodingState?
    try TableSnapshot.readRows(from: &reader) { key, encoded throws(MalformedBytes) in
      var encoded = encoded
      do {
        let row = try slot.type.decode(&encoded, &attempt)
        rows.addToCount(1)
        guard let target else { return rows.apply(RowEntry(key: key, value: row)) }
        target.put(try slot.type.encoded(row), for: records.key(key))
      } catch {
        let cause = error as? MalformedBytes ?? MalformedBytes("\(error)", offset: 0)
        throw MalformedBytes(slot.type.fault(cause, in: slot.name, at: key), offset: 0)
      }
    }
    guard let database else { return slot.set(rows, in: &state) }
    database.state.spill()
    do throws(StoreError) { try database.attach(position, count: rows.count, to: &state) } catch {
      throw MalformedBytes("\(error)", offset: 0)
    }
  }
}

extension CodableMachine {
  package var hasTables: Bool { !tables.slots.isEmpty }

  package mutating func attach(to stored: MachineState) {
    let database = TableDatabase(in: stored, for: tables.slots)
    self.database = database
    do {
      guard let fields = try database.readFields() else { return }
      let apart = try restoreFields(from: fields)
      try database.open(apart, of: &tables, in: &state)
    } catch {
      let reason = (error as? MalformedBytes)?.reason ?? "\(error)"
      stored.fail(error as? StoreError ?? .failed(FatalFailureCause.machine.label(reason)))
    }
  }

  package mutating func prepareFlush() {
    database?.prepareFlush(
      of: &state, fields: tables.withoutRows(unshared().state), isDictionary: tables.isDictionary)
  }
}
