import RaftBackup
import RaftCore
import RaftKVClient
import RaftServer

/// The schedule of backups and its results, as a node reports them.
struct BackupStatus: Sendable, Hashable {
  struct LastBackup: Sendable, Hashable {
    var name: String
    var time: UInt64
    var bytes: UInt64
    var complaint: String
  }

  struct Failure: Sendable, Hashable {
    var node: String
    var time: UInt64
    var reason: String
  }

  struct RunningBackup: Sendable, Hashable {
    var node: String
    var begin: UInt64
    var bytes: UInt64
  }

  /// The destination of the scheduled backups; nil without a schedule.
  var place: String?
  /// The time between two backups, in milliseconds.
  var interval: UInt64
  var copies: UInt64
  /// The current time according to the log. All times are in milliseconds since 1970.
  var now: UInt64
  var next: UInt64?
  var last: LastBackup?
  var failure: Failure?
  var failures: UInt64
  /// Whether the last failure came after the last good backup.
  var isFailing: Bool
  var running: RunningBackup?
  /// Whether the schedule waits for `backup now`, as after a restore.
  var isPaused: Bool
  /// The stored log, and the backups that outlast their rotation, as the reply has them.
  var log: JSONValue
  var kept: [JSONValue]
  /// The last look at the destination, and the options of the last schedule, even if it is off.
  var checked: JSONValue
  var options: JSONValue

  /// Parses an answer; nil if it isn't that of a node.
  init?(_ reply: NodeReply) {
    guard let data = reply["data"], let now = data["now"]?.integer() else { return nil }
    self.now = now
    place = data["to"]?.string
    log = reply.fields["data"]?["log"] ?? .null
    kept = reply.fields["data"]?["kept"]?.elements ?? []
    checked = reply.fields["data"]?["checked"] ?? .null
    options = reply.fields["data"]?["options"] ?? .null
    interval = (data["every"]?.integer() ?? 0) * 1_000
    copies = data["copies"]?.integer() ?? 0
    next = data["next"]?.integer()
    failures = data["failures"]?.integer() ?? 0
    isPaused = data["paused"]?.bool == true
    isFailing = data["failing"]?.bool == true
    if let name = data["last"]?["name"]?.string, let time = data["last"]?["time"]?.integer(),
      let bytes = data["last"]?["bytes"]?.integer()
    {
      last = LastBackup(
        name: name, time: time, bytes: bytes, complaint: data["last"]?["complaint"]?.string ?? "")
    }
    if let node = data["failure"]?["node"]?.string, let time = data["failure"]?["time"]?.integer() {
      failure = Failure(node: node, time: time, reason: data["failure"]?["reason"]?.string ?? "")
    }
    if let node = data["running"]?["node"]?.string, let begin = data["running"]?["begin"]?.integer() {
      running = RunningBackup(node: node, begin: begin, bytes: data["running"]?["bytes"]?.integer() ?? 0)
    }
  }

  /// The age of the last good backup, in milliseconds.
  var age: UInt64? { last.map { now > $0.time ? now - $0.time : 0 } }

  private func ago(_ time: UInt64) -> String { Words.ago(now > time ? now - time : 0) }

  var text: String {
    var lines: [String] = []
    if let place {
      lines.append("schedule   to \(place), every \(Words.time(interval)), keeping the last \(copies)")
    } else {
      lines.append("schedule   none; to create one: raftnode backup schedule s3://BUCKET/PREFIX")
    }
    if let last {
      lines.append("last good  \(ago(last.time)), \(last.bytes) bytes: \(last.name)")
      if !last.complaint.isEmpty { lines.append("           \(last.complaint)") }
    } else {
      lines.append("last good  none")
    }
    if let failure {
      lines.append("failure    \(ago(failure.time)), at \(failure.node): \(failure.reason)")
    }
    if let running {
      lines.append(
        "running    at \(running.node) for \(Words.time(now > running.begin ? now - running.begin : 0))")
    } else if isPaused {
      lines.append("next       none, paused since the restore; to resume: raftnode backup now")
    } else if let next {
      // After a failure, the next attempt comes before the next scheduled backup.
      let time = isFailing ? min(next, (failure?.time ?? 0) + BackupState.retryMilliseconds) : next
      lines.append("next       \(time > now ? "in \(Words.time(time - now))" : "now")")
    }
    return (lines + linesOfLog).joined(separator: "\n")
  }
}

// MARK: - Problems and advice

extension ClusterReport {
  private var areBackupsHeld: Bool { backup?.isPaused == true && newest.split?.mayHoldBackups == true }

  var notesOfBackups: [String] {
    guard let backup else { return [] }
    guard backup.place != nil else {
      return backup.options["to"]?.string.map { ["The backups to \($0) have been turned off."] } ?? []
    }
    if areBackupsHeld { return ["Backups are paused while the split deletes the other namespaces."] }
    if backup.isPaused { return [] }
    guard let age = backup.age else { return ["There is no complete backup yet."] }
    return ["The last good backup is \(Words.time(age)) old."]
  }

  var problemsOfBackups: [Problem] {
    guard let backup, let place = backup.place, !areBackupsHeld else { return [] }
    guard !backup.isPaused else {
      return [
        Problem(
          .backupLate, at: nil, "The backups to \(place) are paused.",
          advice: "Unless this cluster is only a trial of a restore, resume them:",
          commands: [Words.command("raftnode", "backup", "now", "--ip", askedAt)])
      ]
    }
    let test = [Words.command("raftnode", "backup", "test", "--ip", askedAt)]
    if backup.isFailing, let failure = backup.failure {
      return [
        Problem(
          .backupFailed, at: failure.node,
          "The last backup to \(place) failed at \(failure.node): \(failure.reason). "
            + (backup.age.map { "The last good one is \(Words.time($0)) old." } ?? "There is no good one."),
          advice: "Another member will try again within five minutes. To see which nodes can write there:",
          commands: test)
      ]
    }
    guard let age = backup.age, age > ClusterHealthVerdict.backupIntervalsMax * backup.interval else {
      return []
    }
    return [
      Problem(
        .backupLate, at: nil,
        "The last backup is \(Words.time(age)) old, but there should be one every \(Words.time(backup.interval)).",
        advice: "Check the logs of the nodes for messages about backups. To see which nodes can write them:",
        commands: test)
    ]
  }
}
