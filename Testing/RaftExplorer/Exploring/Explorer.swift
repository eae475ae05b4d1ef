import RaftCore

/// Visits every state that a small cluster of shipped cores can reach. The search is breadth-first, so it
/// finds the first broken rule by one of the shortest paths.
///
/// This world has no clock. Timeouts fire at any time, and so do all other steps. A state consists of the
/// cores, their disks, the messages in transit and the remaining budget of the ``ExplorationPlan``. States
/// that differ only in clocks are equal.
///
/// In every state, the explorer checks these rules:
///
/// - No two nodes have led the same term.
/// - A leader has all entries committed before its term.
/// - No two nodes consider different entries committed.
/// - If two logs share an entry, they agree on everything before it.
/// - No read is older than what was committed when the client asked for it.
package struct Explorer {
  /// The results of an exploration.
  package struct Report: Sendable, CustomStringConvertible {
    /// The number of distinct states.
    package var states = 0
    /// The number of steps between states, including steps to known states.
    package var transitions = 0
    /// The length of the longest of all shortest paths to a state.
    package var depth = 0
    /// Whether the explorer visited every reachable state.
    package var isExhausted = false
    /// The broken rule, and a shortest path to it with one line per step.
    package var violation: (rule: String, steps: [String])?
    /// The numbers in one line, followed by the broken rule and the path to it, if any.
    package var description: String {
      var lines = ["\(states) states, \(transitions) transitions, depth \(depth)"]
      if let violation {
        lines.append("broken after \(violation.steps.count) steps: \(violation.rule)")
        lines += violation.steps.enumerated().map { "  \($0 + 1). \($1)" }
      } else {
        lines.append(
          isExhausted ? "every reachable state was visited, and none breaks a rule" : "not exhausted")
      }
      return lines.joined(separator: "\n")
    }
  }

  private let plan: ExplorationPlan

  /// Creates an explorer for `plan`.
  package init(_ plan: ExplorationPlan) { self.plan = plan }

  /// Visits all states, until a rule is broken or the maximum number of states is reached.
  ///
  /// - Parameter progress: Called after each depth with the results so far.
  /// - Throws: `ConfigurationError` or `RecoveryError` if the plan doesn't describe a valid cluster.
  package func run(progress: (Report) -> Void = { _ in }) throws -> Report {
    var search = try StateSpaceSearch(plan)
    return try search.run(progress)
  }
}
