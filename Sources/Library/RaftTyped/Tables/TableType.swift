import RaftCore
import Synchronization

/// What the code that isn't generic must know about the keys and rows of a table. There is one for each type of table.
@usableFromInline
final class TableType: Sendable {
  /// Only accessed by key, never iterated.
  private static let known = Mutex<[ObjectIdentifier: TableType]>([:])

  let keys: KeyLayout
  let row: any (Decodable & Sendable).Type
  /// The size of a row in memory, without the strings and collections that it refers to.
  let rowStride: Int
  let encode: @Sendable (TableObject, inout ByteWriter, _ spare: inout CodableByteEncoder?) throws -> Void
  /// Decodes a row that an earlier version of its type may have written.
  let decode: @Sendable (inout ByteReader, inout SharedDecodingState?) throws(MalformedBytes) -> TableObject
  /// Encodes a key of a type that has a fault. Such a table keeps its rows in no useful order, so that the initial state can be
  /// made, and the replica can name the fault.
  private let unorderedKey: @Sendable (UnsafeRawPointer) -> RowKey

  private init<Key, Row>(_: Table<Key, Row>.Type) {
    unorderedKey = { start in
      var writer = ByteWriter()
      CodableValueCodec.write(start.assumingMemoryBound(to: Key.self).pointee, into: &writer)
      // A key loses its trailing zeros.
      return RowKey(writer.bytes + [1])
    }
    (keys, row, rowStride) = (KeyLayout(of: Key.self), Row.self, MemoryLayout<Row>.stride)
    encode = { box, writer, spare in
      try CodableByteEncoder.write(
        unsafeDowncast(box, to: RowBox<Row>.self).row, into: &writer, reusing: &spare)
    }
    decode = { reader, attempt throws(MalformedBytes) in
      let row = try CodableValueCodec.read(Row.self, from: &reader, in: &attempt)
      try attempt?.expectDefaults()
      return RowBox(row)
    }
  }

  static func of<Key, Row>(_ type: Table<Key, Row>.Type) -> TableType {
    known.withLock { known in
      let found = known[ObjectIdentifier(type)] ?? TableType(type)
      known[ObjectIdentifier(type)] = found
      return found
    }
  }

  /// Whether this process has made any table.
  static var isUsed: Bool { known.withLock { !$0.isEmpty } }

  /// Returns a key, or the lowest one that begins with a part, from the first `size` bytes of its memory.
  @usableFromInline
  func key(at start: UnsafeRawPointer, size: Int) -> RowKey {
    keys.fault == nil ? keys.encode(start, size: size).key : unorderedKey(start)
  }

  /// Returns the lowest key above all that begin with the same; nil if there is none.
  func key(after start: UnsafeRawPointer, size: Int) -> RowKey? { keys.encode(start, size: size).end }

  func preconditionOrdered() {
    if let fault = keys.fault { preconditionFailure("this Table has no ranges: \(fault)") }
  }

  func encoded(_ row: TableObject) throws -> Bytes {
    var (writer, spare) = (ByteWriter(capacity: 64), CodableByteEncoder?.none)
    try encode(row, &writer, &spare)
    return writer.bytes
  }

  /// Returns the error for a row that can't be decoded.
  func fault(_ error: MalformedBytes, in table: String, at key: RowKey) -> String {
    "this code can't read the row \(keys.describe(key)) of the table '\(table)': \(error.reason)"
  }
}
