import RaftBackup
import RaftCore
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

/// The distance of a cluster's time from the right one. The log archive has the cluster's time, and people have their own.
package struct ClusterTimeOffset {
  /// The largest distance that counts as none, in milliseconds. `raftnode status` tolerates as much.
  private static let toleranceMilliseconds = 2_000

  /// The milliseconds by which the cluster is ahead.
  private let milliseconds: Int

  private init(milliseconds: Int) {
    self.milliseconds = milliseconds.magnitude > Self.toleranceMilliseconds ? milliseconds : 0
  }

  /// Compares a running cluster with this machine. The skew is zero if the cluster doesn't tell its time.
  package init(of node: NodeConnectionOptions) {
    let before = Timestamp.now.sinceEpoch
    let reply = try? node.ask(NodeRequest("backup"))
    let time = reply.flatMap { BackupStatus($0) }?.now ?? before
    // The node has read its clock at some moment of the request.
    let own = min(max(time, before), max(Timestamp.now.sinceEpoch, before))
    self.init(milliseconds: Int(clamping: time) - Int(clamping: own))
  }

  /// Finds the skew at a moment from the corrections that `raftnode clock correct` has made since.
  init(at time: UInt64, reachedBy replay: PointInTimeReplay, in log: LogArchive) throws(BackupError) {
    let base = replay.base
    let latest = try log.latestTimeOffset().milliseconds
    var offset = base.timeOffset
    if latest != offset {
      let passed = ChangesAfterBackup(in: log, after: base, through: replay.reached.index).corrections
      offset = passed.last { $0.time <= time }?.offset ?? offset
    }
    self.init(milliseconds: Int(offset &- latest))
  }

  var isZero: Bool { milliseconds == 0 }

  /// The cluster's current time, by which its keys expire.
  package var now: UInt64 { clusterTime(at: Timestamp.now.sinceEpoch) }

  private func clusterTime(at time: UInt64) -> UInt64 { UInt64(clamping: Int(clamping: time) + milliseconds) }

  private var distance: String {
    let rounded = (UInt64(milliseconds.magnitude) + 500) / 1_000 * 1_000
    return "\(TextFormatting.time(rounded)) \(milliseconds > 0 ? "ahead" : "behind")"
  }

  /// Returns the time to look for in the log archive, and says if the skew matters.
  ///
  /// Only an age, such as `10m ago`, is converted. A date may come from `raftnode history`, which shows the cluster's time.
  func convert(_ time: TimeArgument, of option: String) -> UInt64 {
    guard !isZero else { return time.milliseconds }
    let cause = "clock skew: the cluster's time is \(distance), compared with this machine"
    guard time.isAge else {
      warn(cause, about: time.milliseconds, of: option)
      return time.milliseconds
    }
    let converted = clusterTime(at: time.milliseconds)
    StandardError.write(
      "raftnode: \(cause), so \(option) is \(CalendarTime.text(milliseconds: converted)) in the cluster's time"
    )
    return converted
  }

  /// Warns that the cluster's time was wrong at the time of an option.
  func warnOfCorrection(after time: UInt64, of option: String) {
    guard !isZero else { return }
    warn("clock skew: the cluster's time was \(distance) before it was corrected", about: time, of: option)
  }

  private func warn(_ cause: String, about time: UInt64, of option: String) {
    StandardError.write(
      "raftnode: warning: \(cause). Unless you took the time from raftnode history, "
        + "use \(option) \(CalendarTime.text(milliseconds: clusterTime(at: time)))")
  }
}
