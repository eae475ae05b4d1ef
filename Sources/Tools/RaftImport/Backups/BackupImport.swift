import ArgumentParser
import RaftCore
import RaftKV
import RaftOperator
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

/// The part of `raftnode import` that takes keys from a snapshot file or a backup place.
struct BackupImport: ParsableArguments {
  @OptionGroup var moment: MomentOptions
  @OptionGroup var keys: KeyChoice
  @Flag(help: "Only say how many keys of a snapshot or backup would change, and show some.") var dryRun =
    false

  /// Returns whether a source is raftnode's own. A pipe stays unread.
  static func takes(_ source: String) -> Bool {
    if source.hasPrefix("s3://") || source.hasPrefix("file://") { return true }
    var facts = stat()
    guard stat(source, &facts) == 0, facts.st_mode & S_IFMT == S_IFREG else { return false }
    return SystemFile.contents(of: source, upTo: 8) == Bytes("RAFTSNAP".utf8)
  }

  /// Checks that the options fit a source, and returns whether it is raftnode's own.
  func check(_ source: String, hasRedisOptions: Bool) throws(UsageError) -> Bool {
    if Self.takes(source) {
      guard hasRedisOptions else { return true }
      throw UsageError("--follow, --compare, --flush and the options for certificates need a source of Redis")
    }
    guard moment.isGiven || keys.isGiven || dryRun else { return false }
    throw UsageError(
      "--at, --before, --namespace, --match and --dry-run need a file of raftnode snapshot save, or a backup place"
    )
  }

  func perform(from source: String, into node: NodeOptions) throws {
    // A wrong address or password should show before the download.
    _ = try ImportTarget(node)
    let past = try PastState(source, at: moment, beside: nil)
    defer { past.copy.remove() }
    var tally = KeyRestorer.Tally()
    try past.examine(observe: nil) { machine in
      past.tellMoment()
      let restorer = try KeyRestorer(node, isDryRun: dryRun)
      do {
        try machine.visitKeys(in: keys.only, matching: keys.pattern) { try restorer.add($0, of: machine) }
        tally = try restorer.finish()
      } catch {
        if !dryRun { StandardError.write("raftnode: the import is incomplete; run it again") }
        throw error
      }
    }
    print(node.json ? json(tally) : text(tally))
    guard tally.failed == 0 else { throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue) }
  }

  private func json(_ tally: KeyRestorer.Tally) -> String {
    let examples = tally.examples.map {
      JSONValue([
        "namespace": JSONValue(name: $0.namespace), "key": JSONValue(name: $0.key), "action": $0.action,
      ])
    }
    return JSONLine.text([
      "keys": tally.changed, "unchanged": tally.unchanged, "expired": tally.expired,
      "not_imported": tally.failed,
      "dry_run": dryRun, "examples": examples,
    ])
  }

  private func text(_ tally: KeyRestorer.Tally) -> String {
    let summary =
      "\(dryRun ? "would change" : "imported"): \(Prose.count(tally.changed, "key")); already equal: \(tally.unchanged); "
      + "expired since then: \(tally.expired); not imported: \(tally.failed)"
    guard dryRun, !tally.examples.isEmpty else { return summary }
    let rows = tally.examples.map { [$0.action, $0.namespace.legibleWord, $0.key.legibleWord] }
    let counts = tally.namespaces.map { "in \($0.name.legibleWord): \($0.keys)\n" }.joined()
    return TextTable(["FOR EXAMPLE", "NAMESPACE", "KEY"], rows).text + "\n\(counts)\(summary)"
  }
}
