import Foundation
import RaftServer
import RaftSimulation
import SQLiteMachine
import Testing

private let scratch = FileManager.default.temporaryDirectory.path

private let schema = """
  CREATE TABLE IF NOT EXISTS a (id INTEGER PRIMARY KEY AUTOINCREMENT, n UNIQUE, at DEFAULT CURRENT_TIMESTAMP, twice AS (2 * n));
  CREATE TABLE IF NOT EXISTS "b ""b" (x);
  CREATE TRIGGER IF NOT EXISTS t AFTER INSERT ON a BEGIN INSERT INTO "b ""b" VALUES (randomblob(3)); END;
  CREATE TABLE IF NOT EXISTS c (k PRIMARY KEY, v) WITHOUT ROWID;
  """

/// Scripts whose effect would differ between replicas without the sandbox, or that a careless snapshot gets wrong.
private let scripts = [
  "INSERT INTO a (n) VALUES (random() % 9) RETURNING *",
  "INSERT OR ROLLBACK INTO a (n) VALUES (1)",
  "DELETE FROM a WHERE id = (SELECT max(id) FROM a)",
  #"DELETE FROM "b ""b" WHERE random() % 2 RETURNING rowid"#,
  "REPLACE INTO c (k, v) VALUES (1, julianday('now')), (2, last_insert_rowid())",
  "REPLACE INTO c (k, v) VALUES (3, CAST(x'ff0041' AS TEXT)), (4, x''), (5, '')",
  "SELECT k, hex(v), typeof(v) FROM c",
]

private func draw(_ random: inout RandomSource) -> Script {
  Script(schema + scripts[Int.random(in: scripts.indices, using: &random)])
}

@Test func conforms() {
  let faults = DurableMachineConformance().faults(in: scratch, opening: SQLiteMachine.init, commands: draw)
  #expect(faults == [])
}

@Test(arguments: 1...3 as ClosedRange<UInt64>) func survivesCrashes(seed: UInt64) {
  let plan = SimulationPlan(seed: seed, profile: .disk, nodes: 3, ticks: 2_000)
  let machine = DurableMachine { try SQLiteMachine(folder: $0) }
  let report = Simulation(of: machine, in: scratch, plan: plan) { _, random in .write(draw(&random)) }
    .invariant("a script that fails changes no row") { step in
      guard step.outcome.error != nil else { return .holds }
      let query = Script("SELECT * FROM a")
      return .expected(step.before.read(query).rows, actual: step.after.read(query).rows)
    }
    .run()
  #expect(report.violations == [])
}

@Test func sandbox() throws {
  let folder = "\(scratch)/\(UUID())"
  try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
  defer { try? FileManager.default.removeItem(atPath: folder) }
  let machine = try SQLiteMachine(folder: folder)
  func apply(_ sql: String) throws -> Reply {
    try machine.apply(Script(sql), at: ApplyContext(revision: 1, time: 86_400_000))
  }
  try machine.begin()
  for sql in [schema, "", "ALTER TABLE c ADD w CHECK (w > 0)", "ALTER TABLE c RENAME w TO z"] + scripts {
    #expect(try apply(sql).error == nil, "\(sql)")
  }
  let refused = [
    "COMMIT", "RELEASE script", "PRAGMA synchronous = OFF", "ATTACH ':memory:' AS m", "VACUUM", "ANALYZE",
    "nonsense",
    "CREATE TEMP TABLE x (y)", "CREATE TABLE temp.x (y)", "DROP TABLE RAFT_RECORDS",
    "SELECT count(*) FROM raft_records",
    "SELECT total_changes()", "SELECT ?", "INSERT INTO a (id) VALUES (9223372036854775807), (NULL)",
    "UPDATE sqlite_sequence SET seq = 9223372036854775807", "ALTER TABLE c RENAME TO Pragma_table_list",
    "CREATE TABLE s AS SELECT 'oops' AS a; ALTER TABLE s ADD b AS (json_extract(a, '$.x'))",
    "CREATE TABLE s (a INT) STRICT; INSERT INTO s VALUES (1); ALTER TABLE s ADD b INT DEFAULT 'x'",
    "CREATE TABLE s (\((1...2_000).map { "c\($0)" }.joined(separator: ", ")))",
  ]
  for sql in refused { #expect(try apply("DELETE FROM c; " + sql).error != nil, "\(sql)") }
  #expect(try apply("SELECT unixepoch(), count(*) FROM c").rows == [[.integer(86_400), .integer(5)]])
  try machine.commit()
  #expect(machine.read(Script("DELETE FROM c")).error == "a query can't write")
}
