import ArgumentParser
import RaftBackup
import RaftProcess
import RaftServer

/// The arguments of a schedule, in `backup schedule` and provision files.
package struct BackupScheduleArguments: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The time between two backups: 1m to 366d, in s, m, h or d. (default: 1h)", valueName: "time"))
  package var every: String?
  @Option(
    help: ArgumentHelp("The number of backups to keep; 3 to 10000. (default: 48)", valueName: "count"),
    transform: { try QuantityParser.count($0) })
  package var keep: Int?
  @Option(
    help: ArgumentHelp(
      "How far the log archive, for point-in-time recovery, may lag behind: 1s to 1h, or off for no archive. (default: 1m)",
      valueName: "time"))
  var logLag: String?
  @Argument(help: "s3://BUCKET/PREFIX, file:///DIRECTORY for a directory that all nodes share, or off.")
  package var place: String

  package init() {}

  package func validate() throws {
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

  package func lagSeconds() throws(UsageError) -> UInt64? {
    guard let logLag else { return nil }
    if ArgumentParsing.word(logLag) == "off" { return 0 }
    guard let time = try? QuantityParser.milliseconds(logLag, plain: nil), time >= 1_000,
      BackupState.Schedule.logSecondsAllowed.contains(UInt64(time / 1_000))
    else { throw UsageError("--log-lag is '\(logLag)'; it must be 1s to 1h, with a unit, or off") }
    return UInt64(time / 1_000)
  }

  /// Reads a time with a unit. A plain number could mean seconds as well as minutes or hours.
  package static func seconds(_ text: String) -> UInt64? {
    let seconds = (try? QuantityParser.milliseconds(text, plain: nil)).map { UInt64($0 / 1_000) }
    return seconds.flatMap { BackupState.Schedule.secondsAllowed.contains($0) ? $0 : nil }
  }
}
