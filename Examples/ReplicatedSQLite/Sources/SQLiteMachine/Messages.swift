import RaftServer

/// A value of SQLite. Text stays bytes, because SQLite also stores text that isn't valid UTF-8.
public enum Value: Hashable, ByteCodable {
  case null
  case integer(Int)
  case real(Double)
  case text(Bytes)
  case blob(Bytes)

  public func encode(into writer: inout ByteWriter) {
    func write(_ tag: UInt8, _ content: some ByteCodable) {
      writer.write(tag)
      content.encode(into: &writer)
    }
    switch self {
    case .null: writer.write(0 as UInt8)
    case .integer(let number): write(1, number)
    case .real(let number): write(2, number.bitPattern)
    case .text(let bytes): write(3, bytes)
    case .blob(let bytes): write(4, bytes)
    }
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    switch try reader.readUInt8() {
    case 0: self = .null
    case 1: self = .integer(try Int(from: &reader))
    case 2: self = .real(Double(bitPattern: try reader.readUInt64()))
    case 3: self = .text(try reader.readBytes())
    case 4: self = .blob(try reader.readBytes())
    default: throw MalformedBytes("an unknown kind of value", offset: reader.offset)
    }
  }
}

/// One or more statements, which take effect together or not at all, and the values of their `?`s in order.
public struct Script: ByteCodable {
  let sql: String
  let arguments: [Value]

  public init(_ sql: String, _ arguments: [Value] = []) { (self.sql, self.arguments) = (sql, arguments) }

  public func encode(into writer: inout ByteWriter) {
    writer.write(sql)
    writer.write(row: arguments)
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    (sql, arguments) = (try reader.readString(), try reader.readRow())
  }
}

/// The rows that a script has returned, or the reason why it had no effect.
public struct Reply: Hashable, ByteCodable {
  public private(set) var rows: [[Value]]
  public let error: String?

  init(rows: [[Value]] = [], error: String? = nil) { (self.rows, self.error) = (rows, error) }

  public func encode(into writer: inout ByteWriter) {
    error.encode(into: &writer)
    writer.write(UInt64(rows.count))
    for row in rows { writer.write(row: row) }
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    (error, rows) = (try String?(from: &reader), [])
    for _ in 0..<(try reader.readUInt64()) { rows.append(try reader.readRow()) }
  }
}

extension ByteWriter {
  mutating func write(row: [Value]) {
    write(UInt32(row.count))
    for value in row { value.encode(into: &self) }
  }
}

extension ByteReader {
  mutating func readRow() throws(MalformedBytes) -> [Value] {
    var row: [Value] = []
    for _ in 0..<(try readUInt32()) { row.append(try Value(from: &self)) }
    return row
  }
}
