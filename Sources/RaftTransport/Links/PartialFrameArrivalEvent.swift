import RaftCore

/// The news that bytes of an incomplete frame have arrived from a peer.
package struct PartialFrameArrivalEvent: Sendable {
  package let peer: NodeID
  package let boot: UInt64
  package let trafficClass: TrafficClass
  /// The time for which this frame has kept arriving.
  package let milliseconds: UInt64
}

/// Limits the rate of one link's arrivals, and measures how long a frame takes.
struct FrameProgressReportTimer {
  private static let intervalMilliseconds: UInt64 = 20
  /// The most that one pause counts. Counter-example: a process is suspended in the middle of a frame, and then
  /// blames the link.
  private static let pauseMillisecondsMax: UInt64 = 200

  private var reportedAt: UInt64 = 0
  private var milliseconds: UInt64 = 0

  func isDue(at now: UInt64) -> Bool { now >= reportedAt + Self.intervalMilliseconds }

  /// Records a report, and returns the time that the frame has taken so far.
  mutating func report(at now: UInt64, frameBegan: UInt64) -> UInt64 {
    if frameBegan > reportedAt { milliseconds = 0 }
    milliseconds += min(now - max(reportedAt, frameBegan), Self.pauseMillisecondsMax)
    reportedAt = now
    return milliseconds
  }
}
