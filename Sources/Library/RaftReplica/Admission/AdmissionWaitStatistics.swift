import RaftCore

/// The sums of the ``AdmissionController``'s waits and rejections, by reason.
struct AdmissionWaitStatistics: Sendable {
  private var sums = AdmissionWaitTotals.initial
  /// The reason for which a request was last seen to wait long, and the time of that.
  private(set) var latestLongWait: (reason: AdmissionWaitReason, time: Ticks)?

  mutating func add(_ milliseconds: UInt64, to reason: AdmissionWaitReason) {
    sums[Self.position(of: reason)].milliseconds &+= milliseconds
  }

  mutating func countRejection(for reason: AdmissionWaitReason) {
    sums[Self.position(of: reason)].rejected &+= 1
  }

  /// Of several reasons at one time, the later one in ``AdmissionWaitReason`` stays, because it is more likely the others' cause.
  mutating func noteLongWait(for reason: AdmissionWaitReason, at now: Ticks) {
    if let latest = latestLongWait, latest.time == now,
      Self.position(of: latest.reason) >= Self.position(of: reason)
    {
      return
    }
    latestLongWait = (reason, now)
  }

  /// Returns the sums together with the numbers of the requests that wait now.
  func figures(waiting counts: [(reason: AdmissionWaitReason, count: Int)]) -> [AdmissionWaitTotals] {
    counts.reduce(into: sums) { $0[Self.position(of: $1.reason)].waiting += $1.count }
  }

  private static func position(of reason: AdmissionWaitReason) -> Int {
    AdmissionWaitReason.allCases.firstIndex(of: reason) ?? 0
  }
}
