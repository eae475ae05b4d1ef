import ArgumentParser
import RaftBackup
import RaftCore
import RaftKV
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem
import RaftText

struct HistoryCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "history", abstract: "List the changes in the log that is stored with the backups.",
    discussion: """
      Works without the cluster. It replays the log, so --since makes it faster. If a piece of the log is missing or \
      damaged, the command names it, and ends with status 1.
      """)

  @Argument(help: "s3://BUCKET/PREFIX, or file:///FOLDER.") var place: String
  @Argument(help: "Only the changes of this key.") var key: String?
  @OptionGroup var keys: KeyChoice
  @Option(help: ArgumentHelp("Only these commands, such as flushall,flushdb or eval.", valueName: "name,..."))
  var command: String?
  @Option(help: ArgumentHelp("The earliest time: \(TypedTime.examples).", valueName: "time")) var since:
    String?
  @Option(help: ArgumentHelp("The latest time.", valueName: "time")) var until: String?
  @Option("The maximum number of changes to print; 0 for all.", valueName: "count", read: Quantity.count)
  var limit = 0
  @Flag(help: "Print a JSON object for each change.") var json = false

  func perform() throws {
    let start = try since.map { try MomentOptions.time($0, of: "--since") } ?? 0
    let end = try until.map { try MomentOptions.time($0, of: "--until") }
    guard start <= end ?? .max else { throw UsageError("--since is later than --until") }
    // The temporary folder must be removed, also after `| head`.
    signal(SIGPIPE, SIG_IGN)
    let point = end.map { RestorePoint.at(milliseconds: $0) } ?? .latest
    guard try PastState.reading(place, { try list(PastState.log(at: place), from: start, to: point) }) else {
      throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue)
    }
  }

  /// Prints the changes. After a gap, it continues from the next backup. Returns whether there was no gap.
  private func list(_ log: StoredLog, from start: UInt64, to point: RestorePoint) throws -> Bool {
    guard log.hasPieces else {
      throw NodeError.notInTime(
        "\(place) has no log yet. A change takes up to a minute; raftnode backup shows whether the log is stored"
      )
    }
    let (isWanted, countMax) = (filter, limit > 0 ? limit : .max)
    var (count, isWhole) = (0, true)
    let observe: SavedSnapshot.Observer<KeyValueMachine> = { machine, applied in
      guard applied.context.timeOfDay >= start else { return true }
      for change in LoggedChange.all(of: applied, in: machine) where count < countMax && isWanted(change) {
        if count == 0, !json { print(LoggedChange.heading) }
        count += 1
        guard puts(json ? change.json : change.text) >= 0 else { return false }
      }
      return count < countMax
    }
    var next: BackupPosition? = try log.newestBackup { $1 < start } ?? log.oldestBackup()
    while let base = next.take() {
      let replay = try LogReplay(log, from: base, to: point)
      replay.mayEndEarly = true
      let past = try PastState(place, replay: replay, beside: nil)
      defer { past.copy.remove() }
      let first = CalendarTime.text(milliseconds: max(start, base.time))
      do {
        try past.examine(observe: observe) { _ in }
        fflush(nil)
        let span = start > replay.reached.time ? "the stored log ends at" : "searched from \(first) to"
        StandardError.write("raftnode: changes: \(count); \(span) \(replay.reachedText)")
      } catch  where replay.failure?.code == StoredLog.gapCode {
        fflush(nil)
        StandardError.write("raftnode: \(error)")
        isWhole = false
        next = try log.continuedBackup(after: replay.reached.index)
          .flatMap { point.includes(revision: $0.revision, time: $0.time) ? $0 : nil }
      }
    }
    return isWhole
  }

  /// The test for the options. A flush counts as a change of every key that it could have removed.
  private var filter: (LoggedChange) -> Bool {
    let (only, pattern, key) = (keys.only, keys.pattern, key.map { Bytes($0.utf8) })
    var names = command.map { TypedText.list($0.lowercased()) }
    // Libraries choose between the two by themselves.
    if names?.contains("eval") == true { names?.append("evalsha") }
    return { change in
      guard names?.contains(where: { $0 == change.command || $0 == change.script }) ?? true else {
        return false
      }
      switch change.subject {
      case .key(let name, let namespace):
        guard only == nil || only == namespace, key == nil || key == name else { return false }
        return pattern?.matches(name) ?? true
      case .keys(let namespace): return only == nil || namespace == nil || only == namespace
      case .other: return only == nil && key == nil && pattern == nil
      }
    }
  }
}
