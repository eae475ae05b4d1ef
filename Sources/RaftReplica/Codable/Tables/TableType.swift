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
  let encode: @Sendable (TableObject, inout ByteWriter) throws -> Void
  /// Decodes a row that an earlier version of its type may have written.
  let decode: @Sendable (inout ByteReader, inout SharedDecodingState?) throws(MalformedBytes) -> TableObject

  private init<Key, Row>(_: Table<Key, Row>.Type) {
    (keys, row, rowStride) = (KeyLayout(of: Key.self), Row.self, MemoryLayout<Row>.stride)
    encode = { box, writer in
      try CodableByteEncoder.write(unsafeDowncast(box, to: RowBox<Row>.self).row, into: &writer)
    }
    decode = { reader, attempt throws(MalformedBytes) in
      RowBox(try CodableValueCodec.read(Row.self, from: &reader, in: &attempt))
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
  func key(at start: UnsafeRawPointer, size: Int) -> RowKey { builder(start, size).key }

  /// Returns the lowest key above all that begin with the same; nil if there is none.
  func key(after start: UnsafeRawPointer, size: Int) -> RowKey? { builder(start, size).end }

  private func builder(_ start: UnsafeRawPointer, _ size: Int) -> RowKey.Builder {
    if let fault = keys.fault { preconditionFailure("a Table can't be used: \(fault)") }
    return keys.encode(start, size: size)
  }

  func encoded(_ row: TableObject) throws -> Bytes {
    var writer = ByteWriter(capacity: 64)
    try encode(row, &writer)
    return writer.bytes
  }

  /// Returns the error for a row that can't be decoded.
  func fault(_ error: MalformedBytes, in table: String, at key: RowKey) -> String {
    "this code can't read the row \(keys.describe(key)) of the table '\(table)': \(error.reason)"
  }
}
