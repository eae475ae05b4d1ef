/// A broken invariant, with the shortest run that the simulator found to break it.
public struct BrokenInvariant: Hashable, Sendable, CustomStringConvertible {
  /// The name of the invariant.
  public var name: String
  /// The seed that reproduces the whole run.
  public var seed: UInt64
  /// The value that the invariant expected at the end of the shortest run.
  public var expected: String
  /// The value that it found there.
  public var actual: String
  /// The commands that lead from the initial state to the violation, each with its outcome.
  public var shortestRun: [String]
  /// The number of commands that had run in the simulated cluster when the invariant broke.
  public var commandsInWholeRun: Int
  /// The state before the last command of the shortest run; empty for a machine in its own files.
  public var before: String
  /// The state after that command.
  public var after: String

  /// All of these facts, on several lines.
  public var description: String {
    var lines = [
      "\"\(name)\" is broken with seed \(seed)", "  expected: \(expected)", "  actual:   \(actual)",
    ]
    if !shortestRun.isEmpty {
      lines.append("  shortest run, \(shortestRun.count) of \(commandsInWholeRun) commands:")
      lines += shortestRun.enumerated().map { "    \($0 + 1). \($1)" }
    }
    if !shortestRun.isEmpty, !(before + after).isEmpty {
      lines += ["  before the last command: \(before)", "  after the last command:  \(after)"]
    }
    return lines.joined(separator: "\n")
  }
}
