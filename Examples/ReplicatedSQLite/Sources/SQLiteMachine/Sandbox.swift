import Foundation
import GRDB
import GRDBSQLite
import RaftServer

/// The surroundings of a client's script, in which it has the same effect on every replica.
///
/// The time and the random numbers come from the log. Counter-example to rewriting the script's text: it misses
/// `DEFAULT CURRENT_TIMESTAMP`, and `random()` in a trigger.
///
/// It is `@unchecked Sendable` because only the thread that runs the script uses it.
final class Sandbox: @unchecked Sendable {
  @TaskLocal private static var current: Sandbox?

  /// The command's context; nil for a query.
  private let context: ApplyContext?
  private var random: RandomSource
  private var hasLargestRowID = false
  private var alteredTable: String?

  init(_ context: ApplyContext?) {
    self.context = context
    random = RandomSource(seed: context?.revision ?? .random(in: 0 ... .max))
  }

  func run(_ script: Script, in db: Database) throws -> Reply {
    sqlite3_set_last_insert_rowid(db.sqliteConnection, 0)
    sqlite3_update_hook(
      db.sqliteConnection, { _, _, _, _, row in if row == .max { Sandbox.current?.hasLargestRowID = true } },
      nil)
    // A snapshot reads the rowid as one more column.
    let columnsMax = sqlite3_limit(db.sqliteConnection, SQLITE_LIMIT_COLUMN, 1_999)
    defer { sqlite3_limit(db.sqliteConnection, SQLITE_LIMIT_COLUMN, columnsMax) }
    let result = Result { try Self.$current.withValue(self) { try rows(of: script, in: db) } }
    if hasLargestRowID {
      throw DatabaseError(message: "after the largest rowid, SQLite would draw random ones")
    }
    return Reply(rows: try result.get())
  }

  private func rows(of script: Script, in db: Database) throws -> [[Value]] {
    var (rows, arguments) = ([[Value]](), script.arguments[...])
    let statements = try db.allStatements(sql: script.sql)
    while let statement = try statements.next() {
      guard context != nil || statement.isReadonly else {
        throw DatabaseError(message: "a query can't write")
      }
      guard arguments.count >= statement.argumentCount else {
        throw DatabaseError(message: "too few arguments")
      }
      try statement.run(Array(arguments.prefix(statement.argumentCount))) { rows.append($0) }
      arguments.removeFirst(statement.argumentCount)
      if !statement.isReadonly { try expectUsable(db) }
    }
    guard arguments.isEmpty else { throw DatabaseError(message: "too many arguments") }
    return rows
  }

  /// Refuses a state that SQLite accepts, but in which a later command or snapshot would fail on every replica.
  private func expectUsable(_ db: Database) throws {
    // SQLite reports an exhausted counter as a full disk, and such names would hide functions that snapshots call.
    let faults = """
      SELECT 'AUTOINCREMENT is exhausted' FROM sqlite_sequence WHERE CAST(seq AS INTEGER) >= 1 << 62
      UNION ALL SELECT 'the name ' || name || ' is reserved' FROM sqlite_schema WHERE lower(name) GLOB 'pragma_*'
      """
    if let fault = try String.fetchOne(db.cachedStatement(sql: faults)) {
      throw DatabaseError(message: fault)
    }
    // A new column may be invalid in old rows, which a snapshot then couldn't insert.
    guard let table = alteredTable.take(),
      let quoted = try String.fetchOne(
        db, sql: #"SELECT printf('"%w"', name) FROM sqlite_schema WHERE name = ?"#, arguments: [table])
    else { return }
    try db.makeStatement(sql: "SELECT * FROM \(quoted)").run()
    let verdict = try String.fetchOne(db, sql: "PRAGMA quick_check(\(quoted))")
    guard verdict == "ok" else { throw DatabaseError(message: verdict) }
  }

  /// Replaces the clock of SQLite. Outside of commands, it still shows the real time.
  private static let clock: Void = {
    sqlite3_vfs_find(nil).pointee.xCurrentTimeInt64 = { _, result in
      let julian1970: Int64 = 210_866_760_000_000
      let logged = Sandbox.current?.context.map { Int64($0.timeOfDay) }
      result?.pointee = julian1970 + (logged ?? Int64(Date().timeIntervalSince1970 * 1_000))
      return SQLITE_OK
    }
  }()

  /// Prepares a connection for scripts.
  static func install(in db: Database) {
    _ = clock
    db.add(function: DatabaseFunction("random", argumentCount: 0) { _ in Int64(bitPattern: draw()) })
    db.add(
      function: DatabaseFunction("randomblob", argumentCount: 1) { values in
        guard case .int64(let count) = values[0].storage, (1...1 << 24).contains(count) else {
          throw DatabaseError(message: "randomblob() takes 1 to \(1 << 24) bytes")
        }
        return (0...count / 8).map { _ in draw().littleEndian }.withUnsafeBytes {
          Data($0.prefix(Int(count)))
        }
      })
    for name in ["changes", "total_changes", "sqlite_version", "sqlite_source_id"] {
      db.add(
        function: DatabaseFunction(name, argumentCount: 0) { _ in
          throw DatabaseError(message: "\(name)() differs between replicas")
        })
    }
    sqlite3_set_authorizer(
      db.sqliteConnection,
      { _, action, first, second, schema, _ in
        guard Sandbox.current != nil else { return SQLITE_OK }
        if action == SQLITE_ALTER_TABLE { Sandbox.current?.alteredTable = second.map { String(cString: $0) } }
        let names = [first, second, schema].map { $0.map { String(cString: $0).lowercased() } ?? "" }
        return Sandbox.allows(action, names) ? SQLITE_OK : SQLITE_DENY
      }, nil)
  }

  private static func draw() -> UInt64 { current?.random.next() ?? 0 }

  /// Refuses what ends the replica's transaction, belongs to one connection or file, or is in no snapshot.
  private static func allows(_ action: Int32, _ names: [String]) -> Bool {
    switch action {
    case SQLITE_TRANSACTION, SQLITE_SAVEPOINT, SQLITE_ATTACH, SQLITE_DETACH, SQLITE_ANALYZE,
      SQLITE_CREATE_VTABLE:
      false
    // ALTER TABLE runs the first of these.
    case SQLITE_PRAGMA: ["quick_check", "table_info"].contains(names[0])
    case SQLITE_INSERT where names[2] == "temp": false
    default: !names.contains(where: ["raft_records", "dbstat", "sqlite_stmt", "sqlite_dbpage"].contains)
    }
  }
}
