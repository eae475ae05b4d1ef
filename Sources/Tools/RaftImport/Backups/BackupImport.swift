import ArgumentParser
import RaftCore
import RaftKVClient
import RaftOperator
import RaftProcess
import RaftReplica
import RaftStore
import RaftSystem
import RaftText

/// The part of `raftnode import` that takes keys from a snapshot file or a backup place.
struct BackupImport: ParsableArguments {
  @OptionGroup var moment: PointInTimeOptions
  @Option(
    help: ArgumentHelp(
      "Undo only the changes of these revisions: FIRST, FIRST-LAST or FIRST-latest; see raftnode history. "
        + "Keys that others have written since are listed and left alone, and the exit status is then 1.",
      valueName: "revisions"),
    transform: BackupImport.revisions)
  var undo: ClosedRange<UInt64>?
  @Flag(
    help:
      "With --undo: take the log archive as it is, even without the latest writes. Keys that others have removed since may come back."
  )
  var force = false
  @OptionGroup var authors: ChangeAuthorFilter
  @OptionGroup var keys: KeyFilterOptions
  @Option(
    help: ArgumentHelp(
      "Besides the keys of a backup, restore what belongs to their namespaces: users, settings, functions, or all. "
        + "This needs an admin.", valueName: "kind,..."), transform: BackupImport.kinds)
  var include: Set<NamespaceItem.Kind>?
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

  private static func kinds(_ text: String) throws -> Set<NamespaceItem.Kind> {
    let words = ArgumentParsing.list(text.lowercased())
    if words == ["all"] { return Set(NamespaceItem.Kind.allCases) }
    let kinds = words.compactMap(NamespaceItem.Kind.init)
    guard !kinds.isEmpty, kinds.count == words.count else {
      throw ValidationError("write all, or any of users, settings and functions, separated by commas")
    }
    return Set(kinds)
  }

  /// Returns whether a source is raftnode's own. A named pipe stays unread.
  static func takes(_ source: String) -> Bool {
    if source.hasPrefix("s3://") || source.hasPrefix("file://") { return true }
    if source == "-" { return SnapshotFile.begins(StandardInput.start) }
    var facts = stat()
    guard stat(source, &facts) == 0, facts.st_mode & S_IFMT == S_IFREG else { return false }
    return SnapshotFile.begins(FileSystemCalls.contents(of: source, upTo: 8) ?? [])
  }

  /// Checks that the options fit a source, and returns whether it is raftnode's own.
  func check(_ source: String, hasRedisOptions: Bool) throws(UsageError) -> Bool {
    guard undo != nil || !authors.isGiven else { throw UsageError("--by and --command need --undo") }
    guard undo != nil || !force else { throw UsageError("--force needs --undo") }
    guard undo == nil || !moment.isGiven else {
      throw UsageError("give only one of --undo, --at and --before")
    }
    guard undo == nil || include == nil || keys.pattern == nil else {
      throw UsageError("--undo with --match undoes only changes of keys; leave out --match or --include")
    }
    if Self.takes(source) {
      guard hasRedisOptions else { return true }
      throw UsageError("--follow, --compare, --flush and the options for certificates need a Redis source")
    }
    guard undo == nil else {
      throw UsageError("--undo needs a backup destination: s3://BUCKET/PREFIX or file:///DIRECTORY")
    }
    guard moment.isGiven || keys.isGiven || include != nil || dryRun else { return false }
    throw UsageError(
      "--at, --before, --namespace, --match, --include and --dry-run need a file of "
        + "raftnode snapshot save, or a backup destination"
    )
  }

  /// Checks that the options fit `--into`.
  func checkRenaming() throws(UsageError) {
    guard keys.only != nil else {
      throw UsageError("--into needs --namespace, which chooses the namespace or database of the backup")
    }
    guard undo == nil, include == nil else {
      throw UsageError("--into copies only keys, so it excludes --undo and --include")
    }
  }

  /// - Parameter namespace: The one that gets the keys; nil if they return to their own.
  func perform(from source: String, into node: NodeConnectionOptions, namespace: String?) throws {
    // A wrong address or password should show before the download.
    let target = try ImportTarget(node)
    let clock = ClusterTimeOffset(of: node)
    if let undo {
      let plan = try UndoPlan(
        undo, at: source, keys: keys, authors: authors, awaiting: dryRun || force ? nil : node)
      let intent =
        "This undoes \(TextFormatting.count(plan.count, "change")), the first of \(Self.age(plan.time, by: clock))."
      try write(into: target, clock, json: node.json, intent, items: included(plan.namespaceItems)) {
        try plan.visitKeys($0.add, settle: $0.settleAll)
      }
      // Any --include is the user's own choice of what to undo.
      guard !plan.leavesSharedChanges, include != nil || plan.namespaceItems.isEmpty else {
        throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue)
      }
      return
    }
    let destination = try namespace.map { name in
      guard let found = NumberedDatabases.namespace(named: Bytes(name.utf8), among: target.databaseCount)
      else {
        throw UsageError("--into \(name): the cluster's last database is \(target.databaseCount - 1)")
      }
      return found
    }
    if !moment.isGiven, namespace == nil { try PointInTimeRestoreSource.checkIsForeign(source, to: node) }
    let past = try PointInTimeRestoreSource(source, at: moment, beside: nil, awaiting: node, skew: clock)
    defer { past.copy.remove() }
    try past.examine(for: keys, observe: nil) { machine in
      past.tellMoment()
      let machine = past.corrected(machine)
      let age = Self.age(past.time, by: clock)
      let intent =
        destination.map { "This copies the chosen keys of \(age) into \($0.legibleWord)." }
        ?? "This returns \(keys.isGiven ? "the chosen" : "ALL") keys to \(age). Later writes to them are lost; "
        + "--undo would revert only an accident."
      let items = NamespaceItem.Kind.allCases.flatMap { NamespaceItem.all($0, of: keys.only, in: machine) }
        .map { NamespaceItemToRestore($0.key, value: $0.value) }
      let chosen = destination == nil ? included(items) : []
      try write(into: target, clock, json: node.json, intent, items: chosen) { restorer in
        try machine.visitKeys(in: keys.only, matching: keys.pattern) {
          try restorer.add(KeyStateToRestore($0, in: destination))
        }
      }
    }
  }

  /// Returns the items that `--include` chooses, and tells of the others.
  private func included(_ items: [NamespaceItemToRestore]) -> [NamespaceItemToRestore] {
    let others = items.map(\.item).filter { include?.contains($0.kind) != true }
    // A pattern asks for single keys, not for a namespace.
    if !others.isEmpty, keys.pattern == nil {
      let owner = keys.only.map { "the namespace \($0.legibleWord)" } ?? "namespaces"
      StandardError.write(
        "raftnode: left out: \(NamespaceItem.count(others)) of \(owner); to restore those too, use --include all"
      )
    }
    return items.filter { include?.contains($0.item.kind) == true }
  }

  private static func age(_ time: UInt64, by clock: ClusterTimeOffset) -> String {
    "\(CalendarTime.text(milliseconds: time)), \(TextFormatting.ago(max(clock.now, time) - time))"
  }

  /// Writes the keys, after a dry run for the question if one is needed, and prints the result.
  private func write(
    into target: ImportTarget, _ clock: ClusterTimeOffset, json: Bool, _ intent: String,
    items: [NamespaceItemToRestore], keys: (BackupKeyRestorer) throws -> Void
  ) throws {
    func run(isDry: Bool) throws -> RestoreTally {
      let restorer = BackupKeyRestorer(
        target, RestoreTally(isDryRun: isDry, isUndo: undo != nil), clock: clock)
      func restore(_ kind: NamespaceItem.Kind) throws -> [RestoreTally.ItemOutcome] {
        try NamespaceItemRestorer(target: target, isDryRun: isDry, isUndo: undo != nil).restore(
          kind, of: items)
      }
      do {
        // The keys may need the former limits, and no application should log in before its data is back.
        var outcomes = try restore(.settings) + restore(.functions)
        try keys(restorer)
        var tally = try restorer.finish()
        outcomes += try restore(.users)
        if include != nil { tally.items = outcomes }
        return tally
      } catch {
        if !isDry { StandardError.write("raftnode: the import is incomplete; run it again") }
        throw error
      }
    }
    if !dryRun, confirmation.isNeeded, case let plan = try run(isDry: true),
      plan.changed + plan.changedItems.count > 0
    {
      try confirmation.ask("\(intent)\nIt \(plan.forecast).")
    }
    let tally = try run(isDry: dryRun)
    for case (let item, .refused(let reason)) in tally.items ?? [] {
      StandardError.write("raftnode: not imported: \(item.title): \(reason)")
    }
    if tally.leases > 0 {
      StandardError.write(
        "raftnode: left out: \(TextFormatting.count(tally.leases, "key")) of locks and registrations, which only their holders change"
      )
    }
    print(json ? tally.json : tally.text)
    var conflicts = tally.conflictCount > 0 ? [TextFormatting.count(tally.conflictCount, "key")] : []
    if !tally.itemsLeftAlone.isEmpty { conflicts.append(NamespaceItem.count(tally.itemsLeftAlone)) }
    if !conflicts.isEmpty, !dryRun {
      fflush(nil)
      StandardError.write(
        "raftnode: the undo is incomplete for \(conflicts.joined(separator: ", "))")
    }
    guard tally.refusedCount == 0, conflicts.isEmpty else {
      throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue)
    }
  }
}
