import GRDB
import RaftServer

/// A database as chunks. Each has a statement, and the rows of arguments to run it with.
///
/// Counter-example to copying the file: equal tables lie in different pages, so every check would find a difference.
enum Dump {
  private static let chunkBytes = 256 << 10

  static func write(_ db: Database, to write: (Bytes) throws -> Void) throws {
    func once(_ sql: String) throws { try write(Script(sql).encoded()) }
    func schema(_ column: String, where condition: String) throws -> [String] {
      let own = "name NOT GLOB 'sqlite_*' AND tbl_name <> 'raft_records'"
      return try String.fetchAll(
        db, sql: "SELECT \(column) FROM sqlite_schema WHERE \(own) AND \(condition) ORDER BY rowid")
    }
    try schema("sql", where: "type <> 'trigger'").forEach(once)
    for table in try schema("name", where: "type = 'table'") { try rows(of: table, db, write) }
    // Restoring the rows has changed the counters of AUTOINCREMENT, and would have fired the triggers.
    try once("DELETE FROM sqlite_sequence")
    try rows(of: "sqlite_sequence", db, write)
    try schema("sql", where: "type = 'trigger'").forEach(once)
  }

  private static func rows(of table: String, _ db: Database, _ write: (Bytes) throws -> Void) throws {
    func quoted(_ name: String) -> String { "\"\(name.replacing("\"", with: "\"\""))\"" }
    func columns(_ clause: String) throws -> [String] {
      try String.fetchAll(db, sql: "SELECT name FROM pragma_table_xinfo(?) \(clause)", arguments: [table])
        .map(quoted)
    }
    let hasRowID =
      try Bool.fetchOne(db, sql: "SELECT NOT wr FROM pragma_table_list(?)", arguments: [table]) == true
    let order = hasRowID ? ["_rowid_"] : try columns("WHERE pk ORDER BY pk")
    let names = try (hasRowID ? order : []) + columns("WHERE NOT hidden ORDER BY cid")
    let list = names.joined(separator: ", ")
    let insert =
      "INSERT INTO \(quoted(table)) (\(list)) VALUES (\(databaseQuestionMarks(count: names.count)))"
    var chunk = ByteWriter()
    try db.makeStatement(
      sql: "SELECT \(list) FROM \(quoted(table)) ORDER BY \(order.joined(separator: ", "))"
    ).run([]) { row in
      if chunk.count == 0 { chunk.write(insert) }
      chunk.write(row: row)
      guard chunk.count >= chunkBytes else { return }
      try write(chunk.bytes)
      chunk = ByteWriter()
    }
    if chunk.count > 0 { try write(chunk.bytes) }
  }

  static func restore(_ db: Database, from next: () throws -> Bytes?) throws {
    // A check that involves the time or chance may no longer hold.
    try db.execute(sql: "PRAGMA ignore_check_constraints = ON")
    while let chunk = try next() {
      var reader = ByteReader(chunk)
      let statement = try db.makeStatement(sql: try reader.readString())
      while reader.remaining > 0 { try statement.run(try reader.readRow()) }
    }
    try db.execute(sql: "PRAGMA ignore_check_constraints = OFF")
  }
}
