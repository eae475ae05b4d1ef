import Foundation
import GRDB
import RaftServer
import Synchronization

/// A SQLite database whose commands and queries are SQL.
public final class SQLiteMachine: DurableStateMachine {
  /// The errors that a script causes on every replica. All others are trouble of this host.
  private static let scriptErrors: [ResultCode] = [
    .SQLITE_ERROR, .SQLITE_CONSTRAINT, .SQLITE_MISMATCH, .SQLITE_TOOBIG, .SQLITE_AUTH,
  ]

  private let queue: DatabaseQueue
  /// The scripts that have succeeded in the open transaction.
  private let batch = Mutex<[(Script, ApplyContext)]>([])

  public init(folder: String) throws {
    queue = try Self.connect(to: folder + "/db.sqlite", isReadOnly: false)
    try queue.inDatabase { db in
      Sandbox.install(in: db)
      try db.execute(
        sql: "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA journal_size_limit = \(16 << 20)"
      )
      guard try !db.tableExists("raft_records") else { return }
      // The first table only makes SQLite create sqlite_sequence, which every snapshot fills.
      try db.execute(
        sql: """
          BEGIN;
          CREATE TABLE counted (id INTEGER PRIMARY KEY AUTOINCREMENT);
          DROP TABLE counted;
          CREATE TABLE raft_records (key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;
          COMMIT
          """)
    }
  }

  private static func connect(to path: String, isReadOnly: Bool) throws -> DatabaseQueue {
    var configuration = Configuration()
    configuration.readonly = isReadOnly
    configuration.allowsUnsafeTransactions = true
    configuration.busyMode = .timeout(5)
    // A violated deferred key would fail the commit of a whole batch, on every replica.
    configuration.foreignKeysEnabled = false
    return try DatabaseQueue(path: path, configuration: configuration)
  }

  private func execute(_ sql: String, _ arguments: Value...) throws {
    try queue.inDatabase { try $0.cachedStatement(sql: sql).run(arguments) }
  }

  public func begin() throws { try execute("BEGIN IMMEDIATE") }

  public func setRecord(_ value: Bytes?, for key: Bytes) throws {
    guard let value else { return try execute("DELETE FROM raft_records WHERE key = ?", .blob(key)) }
    try execute("REPLACE INTO raft_records VALUES (?, ?)", .blob(key), .blob(value))
  }

  public func commit() throws {
    try execute("COMMIT")
    batch.withLock { $0 = [] }
  }

  public func records() throws -> [(key: Bytes, value: Bytes)] {
    try queue.inDatabase { db in
      try Row.fetchAll(db, sql: "SELECT key, value FROM raft_records").map {
        (Bytes($0[0] as Data), Bytes($0[1] as Data))
      }
    }
  }

  public func apply(_ script: Script, at context: ApplyContext) throws -> Reply {
    try queue.inDatabase { db in
      try db.execute(sql: "SAVEPOINT script")
      let reply: Reply
      do {
        reply = try Sandbox(context).run(script, in: db)
      } catch let error as DatabaseError where Self.scriptErrors.contains(error.resultCode) {
        try undoScript(in: db)
        return Reply(error: error.message ?? "\(error.resultCode)")
      }
      try db.execute(sql: "RELEASE script")
      batch.withLock { $0.append((script, context)) }
      return reply
    }
  }

  private func undoScript(in db: Database) throws {
    if db.isInsideTransaction { return try db.execute(sql: "ROLLBACK TO script; RELEASE script") }
    // `INSERT OR ROLLBACK` has also undone the scripts before it, which another replica may have committed already.
    try db.execute(sql: "BEGIN IMMEDIATE")
    for (script, context) in batch.withLock({ $0 }) { _ = try Sandbox(context).run(script, in: db) }
  }

  /// Syncs the write-ahead log. SQLite itself syncs the main file before it reuses that log.
  public func sync() throws {
    let log = try FileHandle(forWritingTo: URL(filePath: queue.path + "-wal"))
    try log.synchronize()
    try log.close()
  }

  public func read(_ script: Script) -> Reply {
    do {
      return try queue.inDatabase { try Sandbox(nil).run(script, in: $0) }
    } catch {
      return Reply(error: (error as? DatabaseError)?.message ?? "\(error)")
    }
  }

  public func freeze() throws -> @Sendable ((Bytes) throws -> Void) throws -> Void {
    let reader = try Self.connect(to: queue.path, isReadOnly: true)
    // A transaction sees the database as of its first read.
    try reader.inDatabase { try $0.execute(sql: "BEGIN; SELECT count(*) FROM sqlite_schema") }
    return { write in try reader.inDatabase { try Dump.write($0, to: write) } }
  }

  public func restore(from next: () throws -> Bytes?) throws {
    try queue.inDatabase { try Dump.restore($0, from: next) }
  }

  public var dataBytes: Int {
    let sql =
      "SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size"
    return (try? queue.inDatabase { try Int.fetchOne($0.cachedStatement(sql: sql)) }) ?? 0
  }
}
