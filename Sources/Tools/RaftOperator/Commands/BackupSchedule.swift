import ArgumentParser
import RaftBackup
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftSystem

extension BackupCommand {
  /// The arguments of a schedule.
  struct ScheduleArguments: ParsableArguments {
    @Option(
      help: ArgumentHelp(
        "The time between two backups: 1m to 366d, in s, m, h or d. (default: 1h)", valueName: "time"))
    var every: String?
    @Option(
      help: ArgumentHelp("The number of backups to keep; 3 to 10000. (default: 48)", valueName: "count"),
      transform: { try QuantityParser.count($0) })
    var keep: Int?
    @Option(
      help: ArgumentHelp(
        "How far the log archive, for point-in-time recovery, may lag behind: 1s to 1h, or off for no archive. (default: 1m)",
        valueName: "time"))
    var logLag: String?
    @Argument(help: "s3://BUCKET/PREFIX, file:///DIRECTORY for a directory that all nodes share, or off.")
    var place: String

    func validate() throws {
      guard ArgumentParsing.word(place) != "off" else { return }
      do { _ = try BackupLocation(place) } catch { throw ValidationError("\(error)") }
      _ = try lagSeconds()
      let allowed = BackupState.Schedule.keepAllowed
      if let keep, !allowed.contains(UInt64(clamping: keep)) {
        throw ValidationError(
          "--keep is '\(keep)'; it must be \(allowed.lowerBound) to \(allowed.upperBound) backups")
      }
      if let every, Self.seconds(every) == nil {
        throw ValidationError(
          "--every is '\(every)'; it must be 1m to 366d, with a unit, as in 90min or 1h30m")
      }
    }

    func lagSeconds() throws(UsageError) -> UInt64? {
      guard let logLag else { return nil }
      if ArgumentParsing.word(logLag) == "off" { return 0 }
      guard let time = try? QuantityParser.milliseconds(logLag, plain: nil), time >= 1_000,
        BackupState.Schedule.logSecondsAllowed.contains(UInt64(time / 1_000))
      else { throw UsageError("--log-lag is '\(logLag)'; it must be 1s to 1h, with a unit, or off") }
      return UInt64(time / 1_000)
    }

    /// Reads a time with a unit. A plain number could mean seconds as well as minutes or hours.
    static func seconds(_ text: String) -> UInt64? {
      let seconds = (try? QuantityParser.milliseconds(text, plain: nil)).map { UInt64($0 / 1_000) }
      return seconds.flatMap { BackupState.Schedule.secondsAllowed.contains($0) ? $0 : nil }
    }
  }

  struct Schedule: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Make backups on a schedule, starting now; off stops them.",
      usage: """
        raftnode backup schedule s3://BUCKET/PREFIX [--every 1h] [--keep 48]
        raftnode backup schedule file:///DIRECTORY [--every 1h] [--keep 48]
        raftnode backup schedule off
        """,
      discussion: "An omitted option keeps its value. The defaults are those of a cluster's first schedule.")

    @OptionGroup var node: NodeConnectionOptions
    @OptionGroup var timetable: ScheduleArguments

    private var place: String { timetable.place }

    func perform() throws {
      guard ArgumentParsing.word(place) != "off" else {
        let reply = try node.ask(NodeRequest("backup", [("action", "off")]))
        return node.show(reply, "backups are no longer scheduled; existing ones are kept")
      }
      guard let view = BackupStatus(try node.ask(NodeRequest("backup"))) else {
        throw NodeError.unreadable(node.ip)
      }
      warnOfUnusableDirectory()
      let seconds =
        timetable.every.flatMap(ScheduleArguments.seconds) ?? view.options["every"]?.integer(UInt64.self)
        ?? 3_600
      let count = timetable.keep.map { UInt64($0) } ?? countThatDeletesNothing(view)
      var request = NodeRequest("backup", [("action", "schedule"), ("to", place)])
      request.add("every", seconds)
      request.add("copies", count)
      let lag = try timetable.lagSeconds() ?? (view.options["lag"] ?? view.log["lag"])?.integer(UInt64.self)
      if let lag { request.add("lag", lag) }
      let interval = timetable.every ?? (seconds % 3_600 == 0 ? "\(seconds / 3_600)h" : "\(seconds)s")
      node.show(
        try node.ask(request),
        "backing up to \(place) now, and every \(interval), keeping the last \(count); see raftnode backup")
    }

    /// Returns the number of the last schedule, or more if an earlier one has left more backups in this place.
    private func countThatDeletesNothing(_ view: BackupStatus) -> UInt64 {
      let former = view.options["copies"]?.integer(UInt64.self)
      let count = former ?? 48
      guard view.last != nil, view.options["to"]?.string != (try? BackupLocation(place))?.description else {
        return count
      }
      var request = NodeRequest("backup", [("action", "test"), ("to", place)])
      request.add("token", 0 as UInt64)
      request.add("clear", true)
      let reply = try? NodeRequestClient.ask(request, anyOf: node.addresses, seconds: node.patience)
      let most = BackupState.Schedule.keepAllowed.upperBound
      guard let found = reply?.fields["backups"]?.integer(UInt64.self) else { return former ?? most }
      // The new schedule adds one at once.
      return max(count, min(found, most - 1) + 1)
    }

    /// Tests a directory from one node. A failure doesn't prevent the schedule, because a drive may be mounted later.
    private func warnOfUnusableDirectory() {
      guard case .folder? = try? BackupLocation(place) else { return }
      do throws(NodeError) {
        let request = NodeRequest("backup", [("action", "test"), ("to", place)])
        _ = try NodeRequestClient.ask(request, anyOf: node.addresses, seconds: min(node.patience, 3))
      } catch {
        guard case .refused(let failure) = error, failure.code == "bad_backup" else { return }
        StandardError.write("raftnode: warning: the test of the directory failed: \(failure.message)")
      }
    }
  }
}
