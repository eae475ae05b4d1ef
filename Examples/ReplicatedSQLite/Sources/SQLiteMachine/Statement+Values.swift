import GRDB
import GRDBSQLite
import RaftServer

// Counter-example to GRDB's own values: they make a `String` of text, which mends invalid bytes. A replica that is
// restored from a snapshot would differ from its source.
extension Statement {
  var argumentCount: Int { Int(sqlite3_bind_parameter_count(sqliteStatement)) }

  /// Runs the statement, and passes on each row.
  func run(_ arguments: [Value] = [], _ visit: ([Value]) throws -> Void = { _ in }) throws {
    defer { sqlite3_reset(sqliteStatement) }
    for (place, value) in zip(Int32(1)..., arguments) { try check(bind(value, at: place)) }
    while try check(sqlite3_step(sqliteStatement)) == SQLITE_ROW {
      try visit((0..<sqlite3_column_count(sqliteStatement)).map(value))
    }
  }

  @discardableResult
  private func check(_ code: Int32) throws -> Int32 {
    if code == SQLITE_OK || code == SQLITE_ROW || code == SQLITE_DONE { return code }
    let message = String(cString: sqlite3_errmsg(sqlite3_db_handle(sqliteStatement)))
    throw DatabaseError(resultCode: ResultCode(rawValue: code), message: message)
  }

  private func bind(_ value: Value, at place: Int32) -> Int32 {
    func copy(_ bytes: Bytes) -> UnsafePointer<CChar> {
      let memory = UnsafeMutablePointer<CChar>.allocate(capacity: bytes.count + 1)
      UnsafeMutableRawPointer(memory).copyMemory(from: bytes, byteCount: bytes.count)
      return UnsafePointer(memory)
    }
    return switch value {
    case .null: sqlite3_bind_null(sqliteStatement, place)
    case .integer(let number): sqlite3_bind_int64(sqliteStatement, place, Int64(number))
    case .real(let number): sqlite3_bind_double(sqliteStatement, place, number)
    case .text(let bytes):
      sqlite3_bind_text(sqliteStatement, place, copy(bytes), Int32(clamping: bytes.count)) {
        $0?.deallocate()
      }
    case .blob(let bytes):
      sqlite3_bind_blob(sqliteStatement, place, copy(bytes), Int32(clamping: bytes.count)) {
        $0?.deallocate()
      }
    }
  }

  private func value(at column: Int32) -> Value {
    func bytes() -> Bytes {
      let start = sqlite3_column_blob(sqliteStatement, column)
      return Bytes(
        UnsafeRawBufferPointer(start: start, count: Int(sqlite3_column_bytes(sqliteStatement, column))))
    }
    return switch sqlite3_column_type(sqliteStatement, column) {
    case SQLITE_INTEGER: .integer(Int(sqlite3_column_int64(sqliteStatement, column)))
    case SQLITE_FLOAT: .real(sqlite3_column_double(sqliteStatement, column))
    case SQLITE_TEXT: .text(bytes())
    case SQLITE_BLOB: .blob(bytes())
    default: .null
    }
  }
}
