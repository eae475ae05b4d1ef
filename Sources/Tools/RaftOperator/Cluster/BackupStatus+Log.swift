import RaftBackup
import RaftJSON
import RaftServer
import RaftText

// The stored log and the kept backups, in words.

extension BackupStatus {
  private func time(_ value: JSONValue?) -> String? {
    value?.integer(UInt64.self).map { CalendarTime.text(milliseconds: $0) }
  }

  var linesOfLog: [String] {
    guard place != nil, !isPaused else { return [] }
    var lines: [String] = []
    if let lag = log["lag"]?.integer(UInt64.self) {
      let span = time(log["from"]).map { from in
        time(log["through"]).flatMap { $0 > from ? "any moment from \(from) to \($0)" : nil }
          ?? "the backups from \(from) on; no change since then is stored"
      }
      let without = checked["failure"]?.string == nil ? "not yet confirmed" : "NOT CONFIRMED"
      lines.append("restorable \(span ?? without)")
      let state = log["failure"]?.string.map { "not being stored: \($0)" }
      lines.append("log        \(state ?? "stored at most \(Words.time(lag * 1_000)) after a change")")
      if let dropped = time(log["dropped"]) { lines.append("           it has a gap before \(dropped)") }
    } else {
      lines.append("log        not stored; to store it, set the schedule again with --log-lag 1m")
    }
    if let failure = checked["failure"]?.string {
      lines.append("read back  FAILED: \(failure)")
    } else if let node = checked["node"]?.string, let time = checked["time"]?.integer(UInt64.self) {
      lines.append("read back  \(Words.ago(now - min(now, time))), by \(node)")
    } else {
      lines.append("read back  not yet")
    }
    return lines + keptBackups.map { "kept       \($0)" }
  }

  var keptBackups: [String] {
    kept.map { backup in
      let sizes = ["bytes", "shrunk_to"].map { Words.bytes(backup[$0]?.integer(UInt64.self) ?? 0) }
      let elsewhere = backup["to"]?.string.flatMap { $0 == place ? nil : $0 + "/" } ?? ""
      return "\(elsewhere)\(backup["name"]?.string ?? "") until \(time(backup["until"]) ?? ""), "
        + "because the data shrank from \(sizes[0]) to \(sizes[1])"
    }
  }
}

extension ClusterReport {
  var problemsOfStoredLog: [Problem] {
    guard let backup, let place = backup.place else { return [] }
    var foundProblems = zip(backup.keptBackups, backup.kept).map {
      Problem(
        .dataShrunk, at: nil, "The cluster keeps the backup \($0).",
        advice: "To see what happened, or to dismiss this if it was intended:",
        commands: [
          Words.command("raftnode", "history", $1["to"]?.string ?? place),
          Words.command("raftnode", "backup", "dismiss", "--ip", askedAt),
        ])
    }
    if let reason = backup.log["failure"]?.string, !backup.isFailing {
      foundProblems.append(
        Problem(
          .logNotStored, at: nil, "Log archiving to \(place) is failing: \(reason).",
          advice: "All members keep trying. To see which nodes can write there:",
          commands: [Words.command("raftnode", "backup", "test", "--ip", askedAt)]))
    }
    if let reason = backup.checked["failure"]?.string {
      foundProblems.append(
        Problem(
          .notRestorable, at: nil,
          "Some backups or archived log segments at \(place) cannot be restored: \(reason).",
          advice: "All nodes must share the same directory or bucket, and nothing else may delete there. "
            + "To test that, and to continue from a new backup:",
          commands: ["test", "now"].map { Words.command("raftnode", "backup", $0, "--ip", askedAt) }))
    }
    return foundProblems
  }
}
