import ArgumentParser
import RaftCore
import RaftKVClient
import RaftOperator
import RaftProcess
import RaftReplica
import RaftSystem
import RaftText

/// The part of `raftnode import` that takes keys from a snapshot file or a backup place.
struct BackupImport: ParsableArguments {
  @OptionGroup var moment: PointInTimeOptions
  @Option(
    help: ArgumentHelp(
      "Undo only the changes of these revisions: FIRST, FIRST-LAST or FIRST-latest; see raftnode history. "
        + "Keys that others have written since are listed, and left alone.", valueName: "revisions"),
    transform: BackupImport.revisions)
  var undo: ClosedRange<UInt64>?
  @Flag(help: "With --undo: exit with status 1 if a key is left alone, or only partly undone.") var strict =
    false
  @OptionGroup var authors: ChangeAuthorFilter
  @OptionGroup var keys: KeyFilterOptions
  @Flag(help: "Only say how many keys of a snapshot or backup would change, and show some.") var dryRun =
    false
  @OptionGroup var confirmation: ConfirmationPrompt

  private static func revisions(_ text: String) throws -> ClosedRange<UInt64> {
    let words = text.split { "-.: ".contains($0) }
    guard (1...2).contains(words.count), text.hasPrefix(words[0]), let end = words.last, text.hasSuffix(end),
      let first = UInt64(words[0]), let last = end == "latest" ? .max : UInt64(end)
    else {
      throw ValidationError(
        "write revisions as raftnode history shows them: FIRST, FIRST-LAST or FIRST-latest")
    }
    guard first <= last else { throw ValidationError("the first revision is later than the last") }
    return first...last
  }

  /// Returns whether a source is raftnode's own. A pipe stays unread.
  static func takes(_ source: String) -> Bool {
    if source.hasPrefix("s3://") || source.hasPrefix("file://") { return true }
    var facts = stat()
    guard stat(source, &facts) == 0, facts.st_mode & S_IFMT == S_IFREG else { return false }
    return FileSystemCalls.contents(of: source, upTo: 8) == Bytes("RAFTSNAP".utf8)
  }

  /// Checks that the options fit a source, and returns whether it is raftnode's own.
  func check(_ source: String, hasRedisOptions: Bool) throws(UsageError) -> Bool {
    guard undo != nil || !authors.isGiven else { throw UsageError("--by and --command need --undo") }
    guard undo != nil || !strict else { throw UsageError("--strict needs --undo") }
    guard undo == nil || !moment.isGiven else {
      throw UsageError("give only one of --undo, --at and --before")
    }
    if Self.takes(source) {
      guard hasRedisOptions else { return true }
      throw UsageError("--follow, --compare, --flush and the options for certificates need a Redis source")
    }
    guard undo == nil else {
      throw UsageError("--undo needs a backup destination: s3://BUCKET/PREFIX or file:///DIRECTORY")
    }
    guard moment.isGiven || keys.isGiven || dryRun else { return false }
    throw UsageError(
      "--at, --before, --namespace, --match and --dry-run need a file of "
        + "raftnode snapshot save, or a backup destination"
    )
  }

  func perform(from source: String, into node: NodeConnectionOptions) throws {
    // A wrong address or password should show before the download.
    let target = try ImportTarget(node)
    let clock = ClusterTimeOffset(of: node)
    if let undo {
      let plan = try UndoPlan(undo, at: source, keys: keys, authors: authors, awaiting: dryRun ? nil : node)
      let intent =
        "This undoes \(TextFormatting.count(plan.count, "change")), the first of \(Self.age(plan.time, by: clock))."
      return try write(into: target, clock, json: node.json, intent) {
        try plan.visitKeys($0.add, settle: $0.settleAll)
      }
    }
    let past = try PointInTimeRestoreSource(source, at: moment, beside: nil, awaiting: node, skew: clock)
    defer { past.copy.remove() }
    try past.examine(observe: nil) { machine in
      past.tellMoment()
      let machine = past.corrected(machine)
      let intent =
        "This returns \(keys.isGiven ? "the chosen" : "ALL") keys to \(Self.age(past.time, by: clock)). Later writes to them are lost; "
        + "--undo would revert only an accident."
      try write(into: target, clock, json: node.json, intent) { restorer in
        try machine.visitKeys(in: keys.only, matching: keys.pattern) {
          try restorer.add(KeyStateToRestore($0))
        }
      }
    }
  }

  private static func age(_ time: UInt64, by clock: ClusterTimeOffset) -> String {
    "\(CalendarTime.text(milliseconds: time)), \(TextFormatting.ago(max(clock.now, time) - time))"
  }

  /// Writes the keys, after a dry run for the question if one is needed, and prints the result.
  private func write(
    into target: ImportTarget, _ clock: ClusterTimeOffset, json: Bool, _ intent: String,
    keys: (BackupKeyRestorer) throws -> Void
  ) throws {
    func run(isDry: Bool) throws -> RestoreTally {
      let restorer = BackupKeyRestorer(
        target, RestoreTally(isDryRun: isDry, isUndo: undo != nil), clock: clock)
      do {
        try keys(restorer)
        return try restorer.finish()
      } catch {
        if !isDry { StandardError.write("raftnode: the import is incomplete; run it again") }
        throw error
      }
    }
    if !dryRun, confirmation.isNeeded, case let plan = try run(isDry: true), plan.changed > 0 {
      try confirmation.ask("\(intent)\nIt \(plan.forecast).")
    }
    let tally = try run(isDry: dryRun)
    print(json ? tally.json : tally.text)
    if tally.conflictCount > 0, !dryRun {
      fflush(nil)
      StandardError.write(
        "raftnode: warning: the undo is incomplete for \(TextFormatting.count(tally.conflictCount, "key"))")
    }
    guard tally.failed == 0, !strict || tally.conflictCount == 0 else {
      throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue)
    }
  }
}
