import RaftCore
import RaftStateMachine
import RaftStore

@testable import RaftKVMachine

/// Runs commands, written as a user would type them, on an in-memory store.
final class CommandBench {
  var keyspace = Keyspace(time: 1_700_000_000_000, revision: 1)
  var context = CommandContext()
  var namespace = Bytes("default".utf8)

  init(level: UInt8 = FeatureLevel.highest) { use(level: level) }

  func use(level: UInt8) { keyspace.rules = Rules(ApplyContext(revision: 0, time: 0, level: level)) }

  /// Runs a command whose words contain no spaces.
  func run(_ line: String) -> Reply {
    run(line.split(separator: " ").map { Bytes($0.utf8) })
  }

  /// Runs a command of any bytes, and advances the log.
  func run(_ words: [Bytes]) -> Reply {
    keyspace.revision += 1
    keyspace.meter = WorkMeter()
    return CommandInterpreter.execute(Words(words), namespace: namespace, in: context, on: &keyspace)
  }

  /// Advances the time.
  func wait(_ milliseconds: UInt64) { keyspace.time += milliseconds }
}

extension Reply {
  static func bulks(_ texts: String...) -> Reply { .array(texts.map { .bulk($0) }) }
  static var wrongType: Reply {
    .error("WRONGTYPE Operation against a key holding the wrong kind of value")
  }
}
