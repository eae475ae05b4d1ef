import RaftCore
import RaftJSON
import RaftKVMachine
import RaftServer

/// Sends the requests of `raftnode backup`, and the writes of a client.
final class SimulatedBackupOperator {
  private let cluster: SimulatedCluster
  private let stage: BackupRunContext
  private(set) var schedule: BackupState.Schedule
  /// The node that is cut off, which nobody asks.
  var avoided: Int?
  private var writeCount = 0

  init(of cluster: SimulatedCluster, on stage: BackupRunContext, with schedule: BackupState.Schedule) {
    (self.cluster, self.stage, self.schedule) = (cluster, stage, schedule)
  }

  /// The destination of the schedule.
  var destination: SimulatedDestination { stage.destination(at: schedule.place) ?? stage.ownFolders }

  var anyHost: Int {
    let hosts = cluster.running.filter { $0 != avoided }
    return hosts.isEmpty ? 0 : stage.random.pick(hosts)
  }

  /// Changes a key. Most writes append, so that one which is lost or repeated stays visible.
  func write() {
    writeCount += 1
    let key = ExpectedDataHistory.keys[stage.random.draw(0...2)]
    cluster.call(stage.random.oneIn(20) ? "SET" : "APPEND", key, "\(writeCount),", at: anyHost)
  }

  func setSchedule(_ change: (inout BackupState.Schedule) -> Void = { _ in }) {
    change(&schedule)
    let options = #","every":\#(schedule.seconds),"copies":\#(schedule.keep)"#
    stage.promises.replace(by: schedule) {
      demand("schedule", #","to":"\#(schedule.place)","lag":\#(schedule.logSeconds)"# + options)
    }
  }

  func turnOff() { stage.promises.replace(by: nil) { demand("off") } }

  /// Repeats a request until the cluster has carried it out.
  func demand(_ action: String, _ fields: String = "") {
    stage.timeline.note("OPERATOR: \(action)\(fields)")
    var reply: JSONValue?
    let isDone = cluster.wait(atMost: 120_000) {
      reply = cluster.ask(#"{"type":"backup","action":"\#(action)"\#(fields)}"#, at: anyHost, within: 30_000)
      return !stage.isSound || reply?["data"]?.bool == true
    }
    if !isDone {
      stage.timeline.fail("a request keeps failing: \(action), with \(reply?.legibleText ?? "no reply")")
    }
  }

  /// Returns what `raftnode backup` shows; nil if the node can't tell.
  func readReport() -> JSONValue? {
    let report = cluster.ask(#"{"type":"backup"}"#, at: anyHost)?["data"]
    stage.timeline.note("REPORT: \(String(decoding: report?.text ?? [], as: UTF8.self))")
    return report?["now"] == nil ? nil : report
  }
}
