import ArgumentParser
import RaftBackup
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem
import RaftText

extension BackupCommand {
  struct Verify: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Rehearse a restore, in a temporary directory.",
      discussion: """
        Reads every backup and the log archive between them, and restores the latest moment. With --at or --before, it reads \
        only what that moment needs. It uses the credentials of this shell, and exits with status 1 if anything fails.
        """)

    @Argument(
      help: "s3://BUCKET/PREFIX, file:///DIRECTORY, or one backup. (default: that of the schedule at --ip)")
    var place: String?
    @OptionGroup var moment: PointInTimeOptions
    @OptionGroup var node: NodeConnectionOptions

    func validate() throws {
      do { _ = try place.map { try BackupLocation($0) } } catch { throw ValidationError("\(error)") }
    }

    func perform() throws {
      let scheduled = place == nil ? try ClusterBackupDestination(of: node) : nil
      var rehearsal = RestoreTestReport(place: place ?? scheduled?.address ?? "", promise: scheduled?.view)
      try rehearsal.run(at: moment, awaiting: scheduled == nil ? nil : node)
      // A user may be permitted to list only the cluster's own directory.
      if let destination = scheduled?.view.place,
        let dispute = try? BackedUpClusterCatalog(BackupLocation(destination)).dispute()
      {
        rehearsal.notes.append("a restore from \(destination) may need a choice: \(dispute)")
      }
      let (problems, restored) = (rehearsal.problems, rehearsal.restored)
      if node.json {
        print(
          JSONLine.text([
            "place": rehearsal.place, "sound": problems.isEmpty, "backups": rehearsal.backupCount,
            "restored": restored.json, "problems": problems, "notes": rehearsal.notes,
          ]))
      } else {
        print(
          "read       \(TextFormatting.count(rehearsal.backupCount, "sound backup")) at \(rehearsal.place)")
        print("restored   \(restored ?? "nothing")")
        for note in rehearsal.notes { print("note       \(note)") }
        for problem in problems { print("problem    \(problem)") }
        print(problems.isEmpty ? "\nsound" : "\nfailed")
      }
      guard problems.isEmpty else { throw ExitCode(ExitStatus.negative.rawValue) }
    }
  }
}

/// The findings of `raftnode backup verify`.
private struct RestoreTestReport {
  let place: String
  /// The cluster's report on its backups; nil if no cluster was asked.
  let promise: BackupStatus?
  var backupCount = 0
  var restored: String?
  var problems: [String] = []
  var notes: [String] = []

  mutating func run(at moment: PointInTimeOptions, awaiting node: NodeConnectionOptions?) throws {
    do {
      guard !moment.isGiven, try BackupLocation(place).splitName == nil else {
        return try restore(PointInTimeRestoreSource(place, at: moment, beside: nil, awaiting: node))
      }
      try readAll()
      let past = try PointInTimeRestoreSource(place, at: moment, beside: nil)
      if past.replay == nil {
        notes.append("there is no log archive, so only the moments of the backups can be restored")
      }
      try restore(past)
    } catch  where !(error is UsageError) {
      problems.append("\(error)")
    }
  }

  private mutating func restore(_ past: PointInTimeRestoreSource) throws {
    defer { past.copy.remove() }
    _ = try SnapshotCommand.verified(past.copy.file)
    backupCount = max(backupCount, 1)
    guard try SavedSnapshot(file: past.copy.file).label == nil else {
      return notes.append("the data belongs to a custom state machine, so only its checksums were verified")
    }
    var keys = 0
    try past.examine(for: nil, observe: nil) { keys = $0.keyspace.figures.keys }
    restored = "\(TextFormatting.count(keys, "key")), as of \(past.momentText)"
  }

  /// Reads each backup, and the log up to the next one.
  private mutating func readAll() throws {
    let address = try BackupLocation(place)
    let names = try address.backupsOfOneCluster().map(\.name)
    let log = try LogArchive(at: address)
    let positions = names.map { try? BackupPosition(of: $0, in: log.store) }
    var found: [(name: String, problem: String)] = []
    for (number, name) in names.enumerated() {
      do {
        let copy = try FetchedBackup("\(address)/\(name)", beside: nil)
        defer { copy.remove() }
        _ = try SnapshotFile.verify(copy.file)
        backupCount += 1
      } catch {
        found.append((name, "\(name) cannot be restored: \(error)"))
      }
      let next = positions.dropFirst(number + 1).compactMap { $0 }.first
      if let base = positions[number], let gap = gap(in: log, from: base, to: next) {
        found.append((name, gap))
      }
    }
    // The rotation may have deleted old backups and their log in the meantime.
    let left = try address.backups().map(\.name)
    problems += found.filter { left.contains($0.name) }.map(\.problem)
    if let last = promise?.last?.name, !names.contains(where: { last.hasSuffix($0) }) {
      problems.append("the cluster's last backup, \(last), is not there")
    }
    if let from = promisedFrom, let oldest = positions[0], oldest.time > from {
      problems.append(
        "the cluster reports restore points from \(CalendarTime.text(milliseconds: from)) "
          + "on, but the oldest backup is \(oldest.name)"
      )
    }
  }

  private var promisedFrom: UInt64? { promise?.log["from"]?.integer(UInt64.self) }

  /// Returns the problem with the log between two backups. A gap that the cluster has already reported is only noted.
  private mutating func gap(in log: LogArchive, from base: BackupPosition, to next: BackupPosition?)
    -> String?
  {
    let later = ChangesAfterBackup(in: log, after: base, through: next?.index ?? .max)
    let promised = promisedFrom == nil ? nil : promise?.log["index"]?.integer(UInt64.self)
    guard let failure = later.failure else {
      if let next, log.hasSegments, later.index < next.index {
        notes.append("the log archive does not reach from \(base.name) to the next backup")
      }
      guard next == nil, let promised, later.index < promised else { return nil }
      return
        "the cluster has archived its log through entry \(promised), but here it ends with \(later.index)"
    }
    let text = "the log archive after \(base.name) is incomplete: \(failure)"
    guard promise != nil, let next, next.time <= promisedFrom ?? .max else { return text }
    notes.append("before the restorable span, \(text)")
    return nil
  }
}
