// One replica of the README's counter, for `make bench`. It uses only the public API, as an embedder does.
//
//   raftbench-counter FOLDER ADDRESS PEER...
//
// It answers each line of its input with a line of JSON, and ends when its input does:
//
//   leads                 whether this replica is the leader
//   run TASKS SECONDS     that many tasks each add 1 again and again; how often they did, and in what time

import Foundation
import RaftServer

struct Counter: CodableStateMachine {
  var value = 0

  mutating func apply(_ amount: Int, at context: ApplyContext) -> Int {
    value += amount
    return value
  }
}

func end(_ message: String) -> Never {
  FileHandle.standardError.write(Data("raftbench-counter: \(message)\n".utf8))
  exit(1)
}

/// Returns the number of commands that the tasks have run.
func add(to replica: CodableReplica<Counter>, tasks: Int, until deadline: ContinuousClock.Instant)
  async throws -> Int
{
  try await withThrowingTaskGroup(of: Int.self) { group in
    for _ in 0..<tasks {
      group.addTask {
        var count = 0
        while ContinuousClock.now < deadline {
          try await replica.propose(1)
          count += 1
        }
        return count
      }
    }
    return try await group.reduce(0, +)
  }
}

func answer(_ line: String, of replica: CodableReplica<Counter>) async throws -> String {
  let words = line.split(separator: " ")
  if words == ["leads"] { return "\(replica.isLeader)" }
  guard words.count == 3, words[0] == "run", let tasks = Int(words[1]), let seconds = Double(words[2]),
    (1...100_000).contains(tasks), (0...3_600).contains(seconds)
  else { end("'\(line)' is neither 'leads' nor 'run TASKS SECONDS'") }

  let before: Int = try await replica.read { $0.value }
  let start = ContinuousClock.now
  let count = try await add(to: replica, tasks: tasks, until: start + .seconds(seconds))
  let elapsed = start.duration(to: .now) / .seconds(1)
  let after: Int = try await replica.read { $0.value }
  guard after == before + count else { end("\(count) commands took the counter from \(before) to \(after)") }
  return #"{"succeeded": \#(count), "seconds": \#(elapsed)}"#
}

let arguments = Array(CommandLine.arguments.dropFirst())
guard arguments.count >= 2 else { end("usage: raftbench-counter FOLDER ADDRESS PEER...") }
do {
  let replica = try await Replica.start(
    Counter(), at: arguments[1], peers: Array(arguments[2...]), store: .folder(arguments[0]))
  try await replica.ready()
  while let line = readLine() {
    FileHandle.standardOutput.write(Data((try await answer(line, of: replica) + "\n").utf8))
  }
  await replica.stop()
} catch {
  end("\(error)")
}
