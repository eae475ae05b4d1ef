/// Runs a ``RequestPlan`` on three shipped drivers, with every choice of nodes and moments for its events.
///
/// Unlike ``Explorer``, it covers batches, their numbers, resending, and answers. In return, it doesn't try every
/// order of messages. Frames arrive and disk writes finish in the order in which they began, unless an event
/// interferes. Election timeouts come from fixed seeds.
///
/// For a few ticks after an event, the next one may happen between any two of those steps, except while no node
/// makes progress. After each event, a copy of the cluster recovers from all faults. Its members must then answer
/// every request that no crash has ended.
package struct RequestExplorer {
  /// The results of an exploration.
  package struct Report: Sendable, CustomStringConvertible {
    /// The number of runs that were checked to their end.
    package var runs = 0
    /// The number of those runs in which all events of the plan happened.
    package var completeRuns = 0
    /// The broken rule, and the events that led to it.
    package var violation: (rule: String, steps: [String])?

    /// The numbers in one line, followed by the broken rule and the events that led to it, if any.
    package var description: String {
      guard let violation else {
        return "\(runs) runs, \(completeRuns) with all events, and none breaks a rule"
      }
      let steps = violation.steps.enumerated().map { "\n  \($0 + 1). \($1)" }
      return "broken in run \(runs): \(violation.rule)\(steps.joined())"
    }
  }

  private let plan: RequestPlan

  /// Creates an explorer for `plan`.
  package init(_ plan: RequestPlan) { self.plan = plan }

  /// Tries all runs, until one breaks a rule.
  ///
  /// - Throws: An error of the core or the store if the cluster can't start.
  package func run() throws -> Report {
    var report = Report()
    explore(plan.events[...], from: try ExploredDriverCluster(plan), into: &report)
    return report
  }

  private func explore(
    _ events: ArraySlice<RequestPlan.Event>, from start: ExploredDriverCluster, into report: inout Report
  ) {
    var world = start
    report.runs += 1
    do {
      try world.recover()
      guard let event = events.first else {
        report.completeRuns += 1
        return
      }
      world = start
      repeat {
        let before = world
        for target in before.targets(of: event) {
          try world.perform(event, at: target)
          explore(events.dropFirst(), from: world, into: &report)
          guard report.violation == nil else { return }
          world = before
        }
      } while try world.advanceToNextChoice()
    } catch {
      report.violation = ("\(error)", world.story)
    }
  }
}
