import RaftServer
import RaftTransport

/// Measures `avg_ttl` when a client asks for it. The first step of a survey runs at once, and the others on a timer.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class AverageLifetimes: @unchecked Sendable {
  private static let stepMilliseconds: UInt64 = 20
  /// The number of records that earn a millisecond of rest, so that surveys take the same small share of time at any size.
  private static let recordsPerMillisecond = 4

  private var survey: LifetimeSurvey?
  /// The result of the last complete survey.
  private var averages: [UInt64]?
  private var restsUntil: UInt64 = 0
  /// The number of keys with an expiry when the last survey began.
  private var surveyedCount = 0

  /// Returns the average remaining lifetime in each numbered database, in milliseconds.
  ///
  /// - Parameter count: The number of keys with an expiry.
  func current(of replica: KeyValueReplica, count: Int) -> [UInt64] {
    if count > 2 * surveyedCount || surveyedCount > 2 * count { (averages, restsUntil) = (nil, 0) }
    if survey == nil, replica.loop.milliseconds >= restsUntil {
      (survey, surveyedCount) = (LifetimeSurvey(at: replica.proposalTime), count)
      step(replica)
    }
    return averages ?? survey?.averages ?? []
  }

  private func step(_ replica: KeyValueReplica) {
    guard var walk = survey.take() else { return }
    let isComplete = replica.inspectMachine {
      walk.step(in: $0.keyspace)
      return walk.isComplete
    }
    if isComplete == true {
      averages = walk.averages
      restsUntil = replica.loop.milliseconds + UInt64(walk.visited / Self.recordsPerMillisecond)
    } else if isComplete == false || replica.isMachineBusy {
      survey = walk
      replica.loop.schedule(after: Self.stepMilliseconds) { [self, weak replica] in
        if let replica { step(replica) }
      }
    }
  }
}
