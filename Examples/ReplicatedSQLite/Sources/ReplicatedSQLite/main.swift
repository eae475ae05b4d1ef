// A replicated SQLite database. It reads one request per line, and prints one reply per line. Events go to standard error.
//
//   swift run ReplicatedSQLite data-1 127.0.0.1:5001 127.0.0.1:5002 127.0.0.1:5003   # and likewise the other two
//   {"op": "execute", "sql": "CREATE TABLE notes (text, at DEFAULT CURRENT_TIMESTAMP)"}
//   {"op": "execute", "sql": "INSERT INTO notes (text) VALUES (?) RETURNING rowid", "arguments": ["hello"]}
//   {"op": "query", "sql": "SELECT * FROM notes"}
//   raftnode status --ip 127.0.0.1:5001

import Foundation
import RaftServer
import SQLiteMachine

func log(_ text: String) { try? FileHandle.standardError.write(contentsOf: Data("\(text)\n".utf8)) }

func start(in folder: String, at me: String, among all: [String]) async throws -> SQLiteReplica {
  var options = ReplicaOptions()
  options.servesOperators = true
  let machine = DurableMachine { try SQLiteMachine(folder: $0) }
  return try await Replica.start(machine, at: me, peers: all, store: .folder(folder), options: options)
}

func serve(_ replica: SQLiteReplica) async {
  let (lines, input) = AsyncStream.makeStream(of: String.self)
  Thread.detachNewThread {
    while let line = readLine() { input.yield(line) }
    input.finish()
  }
  for await line in lines {
    try? FileHandle.standardOutput.write(contentsOf: await Request.answer(line, on: replica) + [10])
  }
  await replica.stop()
}

let arguments = CommandLine.arguments
guard arguments.count >= 3 else {
  log("usage: ReplicatedSQLite FOLDER OWN-ADDRESS [PEER-ADDRESS ...]")
  exit(64)
}
// SQL's 'localtime' must mean the same on every replica.
setenv("TZ", "UTC", 1)

do {
  let replica = try await start(in: arguments[1], at: arguments[2], among: Array(arguments[2...]))
  Task { await serve(replica) }
  Task { for await notice in replica.checkNotices { log("\(notice)") } }
  var status: Int32 = 0
  for await event in replica.events {
    log("\(event)")
    if case .storeFailed = event { status = 74 }
  }
  exit(status)
} catch {
  log("\(error)")
  exit(74)
}
