import ArgumentParser
import RaftBackup
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem
import RaftText

struct HistoryCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "history", abstract: "List the versions of a key, or the changes in the log archive.",
    discussion: """
      For a key in a namespace with the setting keep-versions, it lists the versions with their values. Otherwise, it reads \
      the log archive. Without a destination, it first waits until the cluster has archived its latest changes. With one, it works without the \
      cluster. It replays the log, so --since makes it faster. If the list may lack changes, as when a segment of the log is \
      missing, the command says why, and exits with status 1.
      """)

  @Argument(help: "s3://BUCKET/PREFIX, or file:///DIRECTORY. (default: that of the schedule at --ip)")
  var place: String?
  @Argument(help: "Only the changes of this key.") var key: String?
  @OptionGroup var keys: KeyFilterOptions
  @OptionGroup var authors: ChangeAuthorFilter
  @Option(help: ArgumentHelp("The earliest time: \(TimeArgument.examples).", valueName: "time")) var since:
    String?
  @Option(help: ArgumentHelp("The latest time.", valueName: "time")) var until: String?
  @Option(
    "The maximum number of changes to print; 0 for all.", valueName: "count", read: QuantityParser.count)
  var limit = 0
  @Flag(help: "Also list the writes that changed nothing, such as DEL of an absent key.") var allWrites =
    false
  @Flag(help: "Read the log archive, even if the key has versions.") var archive = false
  @OptionGroup var node: NodeConnectionOptions

  /// Whether the first argument is the place. A directory without `file://` gets the error for a place.
  private var hasPlace: Bool {
    guard let place else { return false }
    return key != nil || place.contains("://") || place.hasPrefix("/") && access(place, F_OK) == 0
  }

  func perform() throws {
    let first = try since.map { try PointInTimeOptions.time($0, of: "--since") }
    let last = try until.map { try PointInTimeOptions.time($0, of: "--until") }
    guard first?.milliseconds ?? 0 <= last?.milliseconds ?? .max else {
      throw UsageError("--since is later than --until")
    }
    if !hasPlace { try node.checkIsUnambiguous(keys.namespace) }
    if try listVersions(from: first, to: last) { return }
    if let user = node.login.user, hasPlace, authors.by == nil {
      StandardError.write(
        "raftnode: --user is a login; to see only that user's changes, use --by \(user.shellWord)")
    }
    if let place, !hasPlace, place.contains("/") {
      StandardError.write(
        "raftnode: \(place.shellWord) is read as a key; a destination begins with s3:// or file://")
      if !archive, !allWrites {
        StandardError.write(
          "raftnode: its namespace keeps no versions, so this reads the log archive; see raftnode config set keep-versions"
        )
      }
    }
    var scheduled = hasPlace ? nil : try ClusterBackupDestination(of: node)
    let place = scheduled?.address ?? place ?? ""
    let skew = hasPlace || since == nil && until == nil ? nil : ClusterTimeOffset(of: node)
    let start = first.map { skew?.convert($0, of: "--since") ?? $0.milliseconds } ?? 0
    let end = last.map { skew?.convert($0, of: "--until") ?? $0.milliseconds }
    let point = end.map { RestorePoint.at(milliseconds: $0) } ?? .latest
    let lacksChanges = scheduled?.awaitChanges(through: end ?? .max)
    let (hasNoGap, formers) = try PointInTimeRestoreSource.reading(place) {
      (
        try list(place, from: start, to: point, expecting: scheduled?.storedIndex),
        try scheduled?.predecessors(withChangesSince: start) ?? []
      )
    }
    var omissions = formers.map {
      "a failover or a restore has made this cluster, so earlier changes are in another log archive: "
        + TextFormatting.command("raftnode", "history", $0)
    }
    if let scheduled, lacksChanges ?? (end == nil) {
      omissions.append("later changes are not archived: \(scheduled.reasonForLag)")
    }
    for text in omissions { StandardError.write("raftnode: \(text)") }
    guard hasNoGap, omissions.isEmpty else { throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue) }
  }

  /// Prints the versions of the key. Returns false if the request is one for the log archive.
  private func listVersions(from first: TimeArgument?, to last: TimeArgument?) throws -> Bool {
    guard let key = place, !hasPlace, !archive, !allWrites, keys.match == nil,
      let all = try ReportedVersion.all(
        of: key, in: keys.only.map { String(decoding: $0, as: UTF8.self) } ?? "default", at: node)
    else { return false }
    let skew = first == nil && last == nil ? nil : ClusterTimeOffset(of: node)
    let start = first.flatMap { skew?.convert($0, of: "--since") } ?? 0
    let end = last.flatMap { skew?.convert($0, of: "--until") } ?? .max
    let includes = authors.includes
    let wanted = all.filter { version in
      let time = version.time.flatMap(RFC3339DateText.milliseconds) ?? 0
      return time >= start && time <= end && includes(version.user.map { Bytes($0.utf8) }, [version.command])
    }
    let shown = Array(wanted.prefix(limit > 0 ? limit : .max))
    if node.json {
      for version in shown { print(String(decoding: version.fields.text, as: UTF8.self)) }
    } else if !shown.isEmpty {
      print(ReportedVersion.table(of: shown))
    }
    if shown.isEmpty {
      StandardError.write("raftnode: no such version is kept; --archive reads the log archive")
    }
    return true
  }

  /// Prints the changes. After a gap, it continues from the next backup. Returns whether there was no gap.
  ///
  /// - Parameter stored: The last entry that the cluster has stored, if it was asked.
  private func list(_ place: String, from start: UInt64, to point: RestorePoint, expecting stored: UInt64?)
    throws -> Bool
  {
    let log = try PointInTimeRestoreSource.log(at: place)
    guard log.hasSegments else {
      throw NodeError.notInTime(
        "\(place) has no log archive yet. A change takes up to a minute; "
          + "raftnode backup shows whether the log is archived"
      )
    }
    let (isWanted, json, countMax) = (filter, node.json, limit > 0 ? limit : .max)
    var (count, isWhole) = (0, true)
    let observe: SavedSnapshot.Observer<KeyValueMachine> = { machine, applied in
      guard applied.context.timeOfDay >= start else { return true }
      let command = ReplayedCommandEffects(applied, in: machine)
      let changes = allWrites ? command.changesAndNoOps : command.changes
      for change in changes where count < countMax && isWanted(change) {
        if count == 0, !json { print(LoggedChange.heading) }
        count += 1
        guard puts(json ? change.json : change.text) >= 0 else { return false }
      }
      return count < countMax
    }
    var next: BackupPosition? = try log.newestBackup { $1 < start } ?? log.oldestBackup()
    while let base = next.take() {
      let replay = try PointInTimeReplay(log, from: base, to: point)
      replay.mayEndEarly = true
      let past = try PointInTimeRestoreSource(place, replay: replay, beside: nil)
      defer { past.copy.remove() }
      let first = CalendarTime.text(milliseconds: max(start, base.time))
      do {
        try past.examine(for: keys, observe: observe) { _ in }
        fflush(nil)
        let span = start > replay.reached.time ? "the log archive ends at" : "searched from \(first) to"
        StandardError.write("raftnode: changes: \(count); \(span) \(replay.reachedText)")
        if let gap = try gap(after: replay, of: log, at: place, expecting: stored) {
          StandardError.write("raftnode: \(gap)")
          isWhole = false
        }
      } catch  where replay.failure?.code == LogArchive.gapCode {
        fflush(nil)
        StandardError.write("raftnode: \(error)")
        isWhole = false
        next = try log.continuedBackup(after: replay.reached.index)
          .flatMap { point.includes(revision: $0.revision, time: $0.time) ? $0 : nil }
      }
    }
    return isWhole
  }

  /// Describes the gap at the end of the log; nil if a replay has missed nothing that is known to exist.
  private func gap(
    after replay: PointInTimeReplay, of log: LogArchive, at place: String, expecting stored: UInt64?
  )
    throws -> String?
  {
    let reached = replay.reached.index
    if replay.isAtEndOfLog, let stored, stored > reached {
      return
        "the cluster has archived its log through entry \(stored), but the entries after \(reached) are missing"
    }
    guard let newest = try log.backup(beyond: replay) else { return nil }
    // A small backup can be complete a moment before the entries that it includes are stored.
    let deadline = SystemClock.milliseconds + (newest.time + 60_000 > Timestamp.now.sinceEpoch ? 5_000 : 0)
    while SystemClock.milliseconds < deadline {
      let later = try? PointInTimeRestoreSource.log(at: place).entries(after: reached, of: newest.cluster)
      if later?.isEmpty == false { return nil }
      WaitNotice.pause(milliseconds: 500, for: "the log archive to reach the newest backup")
    }
    return "the log archive ends before \(newest.name), which may hold later changes"
  }

  private var filter: (LoggedChange) -> Bool {
    let (hasKey, hasAuthor) = (
      keys.filter(key: (hasPlace ? key : place).map { Bytes($0.utf8) }), authors.filter
    )
    return { hasKey($0) && hasAuthor($0) }
  }
}
