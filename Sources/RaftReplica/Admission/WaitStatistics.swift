import RaftCore

/// The sums of the ``AdmissionController``'s waits and rejections, by reason.
struct WaitStatistics: Sendable {
  private var sums = WaitTotals.initial
  /// The reason for which a request was last seen to wait long, and the time of that.
  private(set) var latestLongWait: (reason: WaitReason, time: Ticks)?

  mutating func add(_ milliseconds: UInt64, to reason: WaitReason) {
    sums[Self.position(of: reason)].milliseconds &+= milliseconds
  }

  mutating func countRejection(for reason: WaitReason) { sums[Self.position(of: reason)].rejected &+= 1 }

  /// Of several reasons at one time, the later one in ``WaitReason`` stays, because it is more likely the others' cause.
  mutating func noteLongWait(for reason: WaitReason, at now: Ticks) {
    if let latest = latestLongWait, latest.time == now,
      Self.position(of: latest.reason) >= Self.position(of: reason)
    {
      return
    }
    latestLongWait = (reason, now)
  }

  /// Returns the sums together with the numbers of the requests that wait now.
  func figures(waiting counts: [(reason: WaitReason, count: Int)]) -> [WaitTotals] {
    counts.reduce(into: sums) { $0[Self.position(of: $1.reason)].waiting += $1.count }
  }

  private static func position(of reason: WaitReason) -> Int {
    WaitReason.allCases.firstIndex(of: reason) ?? 0
  }
}
