import RaftCore
import RaftStore

/// The database of a ``CodableMachine``. Commands change only the tables in memory. A flush takes those changes, and its own
/// thread encodes them, so a row that changes again and again is encoded once.
///
/// It is `@unchecked Sendable` because, like its state, it is used by one thread at a time.
final class TableDatabase: @unchecked Sendable {
  /// The first bytes of the keys.
  enum Record: UInt8 {
    /// The state without the rows of its tables.
    case fields
    /// A ``TableRecord``, under the name of its table.
    case table
    case row
  }

  /// What the database says about one table.
  struct TableRecord: ByteCodable {
    var keyFormat: String
    /// The ``TableSlot/rowFormat`` of the code that has written or checked all rows; empty while they are being rewritten.
    var rowFormat: Bytes
    var count: Int
    var isDictionary: Bool
    var spellings = KeySpellings()

    static func key(of table: String) -> Bytes { [Record.table.rawValue] + table.utf8 }

    func encode(into writer: inout ByteWriter) {
      writer.write(keyFormat)
      writer.write(rowFormat)
      writer.write(UInt64(count))
      writer.write(isDictionary)
      spellings.encode(into: &writer)
    }
  }

  let access: DatabaseAccess
  let slots: [TableSlot]
  let rowFormats: [Bytes]
  /// The size of the files at the last flush.
  private(set) var bytes: Int
  /// For each table, the ``TableRows/origin`` of rows that differ from the database only by their recent changes.
  private var origins: [TableObject]
  /// For each table, the average size of some encoded rows, and the key of the last of them.
  private var samples: [(bytes: Int, key: RowKey?)]
  private var commands = 0

  var state: MachineState { access.state }

  init(in state: MachineState, for slots: [TableSlot]) {
    (access, self.slots, rowFormats) = (DatabaseAccess(state), slots, slots.map(\.rowFormat))
    (origins, samples) = (slots.map { _ in TableObject() }, slots.map { _ in (0, nil) })
    bytes = state.estimatedBytes
    state.needsLateChanges = true
  }

  /// Returns the rows of a table that are on the device now.
  func storedRows(_ position: Int) throws(StoreError) -> StoredRows {
    StoredRows(of: slots[position], in: try state.deviceView(), access)
  }

  /// Gives a table the rows that are on the device now.
  func attach<State>(_ position: Int, count: Int, to machine: inout State) throws(StoreError) {
    slots[position].set(
      TableRows(try storedRows(position), count: count, origin: origins[position]), in: &machine)
  }

  /// Tells the state how much memory the changes take, so that it is flushed in time. Call this after each command.
  func measureChanges(in machine: UnsafeMutableRawPointer) {
    commands &+= 1
    var (size, records) = (0, 0)
    for position in slots.indices {
      let rows = slots[position].storage(in: machine).pointee.rows
      if samples[position].bytes == 0 || commands % 32 == 0 { sample(rows, into: &samples[position]) }
      // An entry and the header of its object.
      size += rows.recent.count * (64 + rows.type.rowStride + samples[position].bytes)
      records += rows.recent.count
    }
    state.lateSize = (size, records)
  }

  private func sample(_ rows: TableRows, into sample: inout (bytes: Int, key: RowKey?)) {
    guard let key = rows.latestKey, key != sample.key, let row = rows.recent.find(key) ?? nil,
      let size = try? rows.type.encoded(row).count + key.byteCount
    else { return }
    sample = (sample.bytes == 0 ? size : (7 * sample.bytes + size) / 8, key)
  }

  /// Hands the changes of the tables, and all other fields, to the next flush.
  ///
  /// - Parameter fields: The state without its rows, as a copy that later commands don't change.
  func prepareFlush<State: CodableStateMachine>(of machine: inout State, fields: State, isDictionary: [Bool])
  {
    var parts: [TableChanges] = []
    for (position, slot) in slots.enumerated() {
      let rows = slot.table(in: machine).rows
      // A command may have assigned another table to the field.
      let isKnown = rows.origin === origins[position]
      let record = TableRecord(
        keyFormat: slot.type.keys.format, rowFormat: rowFormats[position], count: rows.count,
        isDictionary: isDictionary[position], spellings: slot.table(in: machine).spellings)
      parts.append(TableChanges(name: slot.name, record: record, rows: rows, isWhole: !isKnown))
      // The device has all earlier flushes, unless one still runs.
      let stored = isKnown && !state.isSealed ? try? storedRows(position) : nil
      origins[position] = TableObject()
      slot.set(rows.sealed(above: stored, origin: origins[position]), in: &machine)
    }
    bytes = state.estimatedBytes
    state.lateChanges = { [parts] writer throws(StoreError) in
      do {
        var encoded = SnapshotWriter()
        encoded.countsChunks = false
        try CodableSnapshotEncoder.write(fields, into: &encoded)
        writer.set(encoded.writer.bytes, for: [Record.fields.rawValue])
        for part in parts { try part.write(into: &writer) }
      } catch {
        throw error as? StoreError
          ?? .failed(FatalFailureCause.machine.label("the state of \(State.self) can't be encoded: \(error)"))
      }
    }
  }

  /// One table's share of a flush.
  private struct TableChanges: Sendable {
    let name: String
    let record: TableRecord
    let rows: TableRows
    /// Whether the rows replace all that the database has.
    let isWhole: Bool

    func write(into writer: inout LateChangeWriter) throws {
      let records = RowRecords(of: name)
      writer.set(record.encoded(), for: TableRecord.key(of: name))
      if isWhole {
        writer.remove(from: records.start, to: records.end)
        var scan = RowScan(TableStorage(rows))
        while let (key, row) = try scan.next() {
          writer.set(try rows.type.encoded(row), for: records.key(key))
        }
        return
      }
      var cursor = RowTree.Cursor(rows.recent, from: .lowest)
      while let change = cursor.current {
        writer.set(try change.value.map(rows.type.encoded), for: records.key(change.key))
        cursor.advance()
      }
    }
  }
}

extension TableDatabase.TableRecord {
  init(from reader: inout ByteReader) throws(MalformedBytes) {
    (keyFormat, rowFormat) = (try reader.readString(), try reader.readBytes())
    (count, isDictionary) = (Int(clamping: try reader.readUInt64()), try reader.readBool())
    spellings = try KeySpellings(from: &reader)
  }
}
