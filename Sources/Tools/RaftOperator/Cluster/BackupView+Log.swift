import RaftBackup
import RaftJSON
import RaftServer
import RaftText

// The stored log and the kept backups, in words.

extension BackupView {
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
      lines.append("restorable \(span ?? "the next backup, and any moment after it")")
      let state = log["failure"]?.string.map { "not being stored: \($0)" }
      lines.append("log        \(state ?? "stored at most \(Words.time(lag * 1_000)) after a change")")
      if let dropped = time(log["dropped"]) { lines.append("           it has a gap before \(dropped)") }
    } else {
      lines.append("log        not stored; to store it, set the schedule again at feature level 7")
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
  var troublesOfStoredLog: [Problem] {
    guard let backup, let place = backup.place else { return [] }
    var troubles = zip(backup.keptBackups, backup.kept).map {
      Problem(
        .dataShrunk, at: nil, "The cluster keeps the backup \($0).",
        advice: "To see what happened, or to dismiss this if it was intended:",
        commands: [
          Words.command("raftnode", "history", $1["to"]?.string ?? place),
          Words.command("raftnode", "backup", "dismiss", "--ip", askedAt),
        ])
    }
    if let reason = backup.log["failure"]?.string, !backup.isFailing {
      troubles.append(
        Problem(
          .logNotStored, at: nil, "The log is not being stored at \(place): \(reason).",
          advice: "All members keep trying. To see which nodes can write there:",
          commands: [Words.command("raftnode", "backup", "test", "--ip", askedAt)]))
    }
    return troubles
  }
}
