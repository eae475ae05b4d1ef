import RaftServer
import RaftTransport

/// Measures `avg_ttl` when a client asks for it. While steps are quick, the first one of a survey runs at once, so that a few
/// keys have a current figure. Counter-example to always doing that: the table of expiries lies beside a value of 64 MiB,
/// and each INFO loads that value on the loop.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class AverageTTLEstimator: @unchecked Sendable {
  /// The minimum pause between steps, in milliseconds and as a multiple of the last step.
  private static let stepMilliseconds: UInt64 = 20
  private static let pauseFactor: UInt64 = 20
  /// The number of records that earn a millisecond of rest, so that surveys take the same small share of time at any size.
  private static let recordsPerMillisecond = 4

  private var survey: AverageTTLScan?
  /// The result of the last complete survey.
  private var averages: [UInt64]?
  /// The duration of the slowest step of the last survey, in milliseconds.
  private var slowestStep: UInt64 = 0
  private var restsUntil: UInt64 = 0
  /// The number of keys with an expiry when the last survey began.
  private var surveyedCount = 0

  /// Returns the average remaining lifetime in each numbered database, in milliseconds.
  ///
  /// - Parameter count: The number of keys with an expiry.
  func current(of replica: KeyValueReplica, count: Int) -> [UInt64] {
    if count > 2 * surveyedCount || surveyedCount > 2 * count { (averages, restsUntil) = (nil, 0) }
    if survey == nil, replica.loop.milliseconds >= restsUntil {
      (survey, surveyedCount) = (AverageTTLScan(at: replica.proposalTime), count)
      begin(on: replica)
    }
    return averages ?? survey?.averages ?? []
  }

  private func begin(on replica: KeyValueReplica) {
    let isQuick = exchange(&slowestStep, with: 0) < Self.stepMilliseconds && !replica.readAhead.isOn
    guard isQuick, !replica.isMachineBusy, var walk = survey else { return stepSoon(on: replica) }
    let start = replica.loop.milliseconds
    let hasRun = replica.inspectMachine {
      walk.step(in: $0.keyspace)
      return true
    }
    take(hasRun == nil ? nil : walk, since: start, on: replica)
  }

  private func stepSoon(on replica: KeyValueReplica) {
    guard let walk = survey else { return }
    let start = replica.loop.milliseconds
    replica.inspectMachineSoon { machine -> AverageTTLScan in
      var walk = walk
      walk.step(in: machine.keyspace)
      return walk
    } then: { [self, weak replica] walk in
      if let replica { take(walk, since: start, on: replica) }
    }
  }

  /// Handles the end of a step; nil ends the survey without a result.
  private func take(_ walk: AverageTTLScan?, since start: UInt64, on replica: KeyValueReplica) {
    survey = walk
    guard let walk else { return }
    let now = replica.loop.milliseconds
    slowestStep = max(slowestStep, now - start)
    let pause = Self.pauseFactor * (now - start)
    if walk.isComplete {
      (survey, averages) = (nil, walk.averages)
      restsUntil = now + max(pause, UInt64(walk.visited / Self.recordsPerMillisecond))
    } else {
      replica.loop.schedule(after: max(pause, Self.stepMilliseconds)) { [self, weak replica] in
        if let replica { stepSoon(on: replica) }
      }
    }
  }
}
