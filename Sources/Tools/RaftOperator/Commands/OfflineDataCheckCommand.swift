import ArgumentParser
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftStore

/// Verifies all data that a stopped node has stored.
struct OfflineDataCheckCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "check", abstract: "Verify the directory of a stopped node, without changing it.",
    discussion: "Exits with status 1 if the directory has a problem.")

  @Argument(help: "The node's directory.", transform: ArgumentParsing.path) var volume: String

  @Flag(help: "Print the result as JSON.")
  var json = false

  func perform() throws {
    let report = try VolumeReport.looking(at: VolumeSurvey.nodeDirectory(in: volume))
    print(json ? report.json() : report.text)
    if !report.isSound { throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue) }
  }
}

extension StoppedNodeDirectoryError {
  package var status: ExitStatus {
    switch self {
    case .noVolume: .usage
    case .inUse, .failed: .storeFailed
    case .unfit: .negative
    }
  }
}

extension VolumeSurvey {
  /// Returns the directory that an operator means. Nodes without `--volume` have theirs within `./data`.
  ///
  /// - Throws: An error that names them if there are several.
  static func nodeDirectory(in path: String) throws(StoppedNodeDirectoryError) -> String {
    guard VolumeSurvey(at: path) == nil else { return path }
    let paths = all(in: path).filter { !$0.isEmpty }.map(\.path)
    guard paths.count <= 1 else {
      throw .noVolume(
        "\(path) has the directories of several nodes; name one of them: \(paths.joined(separator: ", "))")
    }
    return paths.first ?? path
  }
}

extension VolumeReport {
  /// Verifies a directory, and shows its progress on a terminal.
  static func looking(at path: String) throws(StoppedNodeDirectoryError) -> VolumeReport {
    let line = ProgressLine()
    defer { line.end() }
    var report = try OfflineVolumeChecker.report(on: path, progress: AppliedPositionRecord.lastEntry) {
      line.tell("checking \($0)")
    }
    if let mark = report.fatalMark, !report.hasApplied(mark) {
      report.notes.append(
        "the node crashed while it applied \(mark.title); if that happens at each start, see --before in raftnode recover --help"
      )
    }
    return report
  }

  private var facts: [(name: String, value: String)] {
    var facts: [(String, String)] = []
    facts.append(("cluster", identity?.cluster.map { "\($0)" } ?? "none"))
    facts.append(("node", identity.map { "\($0.node), \($0.address)" } ?? "unknown"))
    if let hardState {
      facts.append(("term", "\(hardState.term)\(hardState.votedFor.map { ", voted for \($0)" } ?? "")"))
    }
    if let base {
      facts.append(
        (
          "log",
          entries.count == 0
            ? "empty, after entry \(base)"
            : "\(base.index.next) to \(last?.index ?? base.index): \(TextFormatting.count(entries.count, "entry", "entries")), \(entries.bytes) bytes"
        ))
    }
    // Counter-example to showing only the node's term: a lagging survivor has the highest, and is chosen for a recovery.
    if let last { facts.append(("newest entry", "\(last.index), of term \(last.term)")) }
    if let commitIndex { facts.append(("committed", "at least \(commitIndex)")) }
    facts.append(("applied", applied.map { "\($0.index), \(stateKeys) records" } ?? "nothing"))
    facts.append(
      (
        "snapshot",
        snapshot.map { "ends at entry \($0.last), \($0.bytes) bytes" }
          ?? (applied == nil ? "none" : "none: the state is stored directly")
      ))
    facts.append(("configuration", configuration.map(Self.words) ?? "none"))
    for files in files {
      facts.append(("files", "\(files.name): \(files.count), \(files.bytes) bytes"))
    }
    return facts
  }

  private static func words(_ configuration: IndexedConfiguration) -> String {
    let members = configuration.configuration.members.map { member in
      configuration.configuration.voters.contains(member.id) ? member.address : "\(member.address) (learner)"
    }
    return "from entry \(configuration.index): \(members.joined(separator: ", "))"
  }

  var text: String {
    let width = facts.map(\.name.count).max() ?? 0
    var lines = facts.map { fact in
      fact.name.padded(to: width + 2) + fact.value
    }
    lines += notes.map { "note: \($0)" }
    lines.append("")
    lines += isSound ? ["sound"] : defects.map { "! \($0.what)\n  \($0.advice)" }
    return lines.joined(separator: "\n")
  }

  func json() -> String {
    var object: [String: any JSONConvertible] = [
      "volume": path, "sound": isSound, "notes": notes, "entries": entries.count, "keys": stateKeys,
      "defects": defects.map { JSONValue(["what": $0.what, "advice": $0.advice]) },
      "files": files.map { JSONValue(["name": $0.name, "count": $0.count, "bytes": $0.bytes]) },
    ]
    object["cluster"] = identity?.cluster.map { "\($0)" }
    object["id"] = identity.map { "\($0.node)" }
    object["addr"] = identity?.address
    object["term"] = hardState?.term.rawValue
    object["first"] = base?.index.next.rawValue
    object["last"] = last?.index.rawValue
    object["commit"] = commitIndex?.rawValue
    object["applied"] = applied?.index.rawValue
    object["snapshot"] = snapshot.map { JSONValue(["index": $0.last.index, "bytes": $0.bytes]) }
    object["members"] = configuration?.configuration.members.map(\.address)
    return JSONLine.text(object)
  }
}
