/// Reduces a failing run to fewer faults, clients, hosts and ticks, as long as the same checker still reports
/// a violation.
public struct Shrinker {
  /// The result of shrinking.
  public struct Result: Sendable {
    /// The smallest failing plan found.
    public var plan: SimulationPlan
    /// The report of that plan's run.
    public var report: SimulationReport
    /// The number of runs tried.
    public var runs: Int
  }

  private let run: (SimulationPlan) -> SimulationReport
  private let runsMax: Int
  private var best: Result

  /// Creates a shrinker for a failing run.
  ///
  /// - Parameters:
  ///   - plan: The plan that fails.
  ///   - report: The report of its run.
  ///   - runsMax: The maximum number of runs to try.
  ///   - run: Runs a plan.
  public init(
    _ plan: SimulationPlan, _ report: SimulationReport, runsMax: Int = 400,
    run: @escaping (SimulationPlan) -> SimulationReport
  ) {
    self.run = run
    self.runsMax = runsMax
    best = Result(plan: plan, report: report, runs: 0)
  }

  /// Shrinks the plan as far as the number of runs allows.
  ///
  /// - Parameter progress: Called after each run with the smallest plan so far.
  public mutating func shrink(progress: (Result) -> Void = { _ in }) -> Result {
    var start = best.plan
    start.schedule = best.plan.faults
    attempt(start, progress)
    cutTime(progress)
    dropFaults(progress)
    for change in Self.simplifications {
      var plan = best.plan
      change(&plan)
      if plan != best.plan { attempt(plan, progress) }
    }
    cutTime(progress)
    dropFaults(progress)
    return best
  }

  private static let simplifications: [@Sendable (inout SimulationPlan) -> Void] = [
    { $0.profile.lossPerMille = 0 },
    { $0.profile.duplicatePerMille = 0 },
    { $0.profile.delayTicksMax = 1 },
    { $0.profile.diskTicksMax = 1 },
    { $0.nodes = min($0.nodes, 3) },
    { $0.clients = 1 },
    { $0.clients = max(1, $0.clients / 2) },
  ]

  /// Drops everything after the violation, and tries to end the run even earlier.
  private mutating func cutTime(_ progress: (Result) -> Void) {
    var plan = best.plan
    plan.ticks = min(plan.ticks, best.report.ticks + 1)
    plan.schedule?.removeAll { $0.tick > plan.ticks }
    if plan != best.plan { attempt(plan, progress) }
  }

  /// Removes parts of the schedule, starting with halves, then quarters, and so on down to single faults.
  private mutating func dropFaults(_ progress: (Result) -> Void) {
    var size = max(1, (best.plan.schedule?.count ?? 0) / 2)
    while best.runs < runsMax {
      var start = 0
      var hasShrunk = false
      while let schedule = best.plan.schedule, start < schedule.count, best.runs < runsMax {
        var plan = best.plan
        plan.schedule?.removeSubrange(start..<min(schedule.count, start + size))
        if attempt(plan, progress) { hasShrunk = true } else { start += size }
      }
      if size == 1, !hasShrunk { return }
      if !hasShrunk || size > 1 { size = max(1, size / 2) }
    }
  }

  /// Runs a plan, and keeps it as the best one if it also fails. Returns whether it failed.
  @discardableResult
  private mutating func attempt(_ plan: SimulationPlan, _ progress: (Result) -> Void) -> Bool {
    guard best.runs < runsMax else { return false }
    best.runs += 1
    let report = run(plan)
    let fails = report.checker == best.report.checker && !report.checker.isEmpty
    if fails {
      best.plan = plan
      best.report = report
    }
    progress(best)
    return fails
  }
}
