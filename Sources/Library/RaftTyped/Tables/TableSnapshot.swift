import RaftCore
import RaftText

/// The rows of tables in a snapshot. They follow the other fields, one table after the other, and pass through memory in chunks.
///
/// A snapshot without such rows has the form of one without tables, so code from before the first table can read it.
enum TableSnapshot {
  /// The first number of a snapshot that has rows, where others have their number of chunks.
  static let mark = UInt64.max - 1
  private static let chunkBytes = 256 << 10

  /// Writes the rows of one table. Those from a database are encoded again too. Otherwise, a replica whose rows an earlier
  /// build has written would have other bytes for an equal state.
  static func write(_ table: TableStorage, named name: String, into writer: inout SnapshotWriter) throws {
    writer.write(name)
    writer.write(table.type.keys.format)
    var (scan, chunk, encode) = (RowScan(table), ByteWriter(), table.type.encode)
    var spare: CodableByteEncoder?
    while let (key, row) = try scan.next() {
      chunk.write(UInt32(key.byteCount))
      key.write(into: &chunk)
      let start = chunk.count
      chunk.write(UInt32(0))
      try encode(row, &chunk, &spare)
      chunk.overwrite(UInt32(chunk.count - start - 4), at: start)
      guard chunk.count >= chunkBytes else { continue }
      writer.write(chunk.bytes)
      chunk.bytes.removeAll(keepingCapacity: true)
      if writer.isAbandoned { throw CancellationError() }
    }
    if chunk.count > 0 { writer.write(chunk.bytes) }
    writer.write(Bytes())
  }

  /// Returns a marker with the rows of a table in it.
  static func marker(holding table: TableStorage, named name: String) throws -> String {
    var writer = SnapshotWriter()
    try write(table, named: name, into: &writer)
    return TableSlot.marker + writer.writer.bytes.hexadecimalText
  }

  /// Returns a reader for the heading and the rows in such a marker; nil for any other value.
  static func rows(inMarker value: CodableValueTree?) -> SnapshotReader? {
    guard case .string(let text)? = value, text != TableSlot.marker else { return nil }
    return SnapshotReader(Bytes(hexadecimal: text.dropFirst(TableSlot.marker.count)) ?? [])
  }

  /// The beginning of a table.
  struct Heading {
    let name: String
    let keyFormat: String

    init(from reader: inout SnapshotReader) throws(MalformedBytes) {
      (name, keyFormat) = (try reader.read(), try reader.read())
    }
  }

  /// Reads the rows that follow a heading.
  static func readRows(
    from reader: inout SnapshotReader, _ visit: (RowKey, ByteReader) throws(MalformedBytes) -> Void
  ) throws(MalformedBytes) {
    var previous: RowKey?
    while case let bytes = try reader.readShared(), !bytes.isEmpty {
      var chunk = ByteReader(bytes)
      while chunk.remaining > 0 {
        let key = RowKey(try chunk.readSlice(Int(try chunk.readUInt32())))
        guard previous.map({ $0 < key }) ?? true else {
          throw MalformedBytes("the rows of a table are out of order", offset: chunk.offset)
        }
        try visit(key, try chunk.readPart())
        previous = key
      }
    }
  }

  /// Reads the fields of a snapshot, and the number of tables that follow them.
  static func readFields(from reader: inout SnapshotReader, depth: Int = .max) throws(MalformedBytes)
    -> (fields: CodedBytes, tables: UInt64)
  {
    let first = try reader.read(UInt64.self)
    let fields = try CodableSnapshotEncoder.read(
      from: &reader, chunks: first == mark ? try reader.read() : first, depth: depth)
    return (fields, first == mark ? try reader.read() : 0)
  }

  /// Reads a whole snapshot as a tree, in which each table is a field with a field for each row.
  static func readTree(from reader: inout SnapshotReader, depth: Int) throws(MalformedBytes)
    -> CodableValueTree
  {
    let (coded, tables) = try readFields(from: &reader, depth: depth)
    let tree = try coded.tree
    guard case .fields(var fields) = tree else { return tree }
    for _ in 0..<tables {
      let heading = try Heading(from: &reader)
      let keys = KeyLayout(format: heading.keyFormat)
      var rows: [CodableValueTree.Field] = []
      try readRows(from: &reader) { key, row throws(MalformedBytes) in
        var row = row
        rows.append(.init(keys.describe(key), try CodableValueTree(from: &row, depth: depth)))
      }
      fields.append(.init(heading.name, .fields(rows)))
    }
    return .fields(fields)
  }
}
