import ArgumentParser
import RaftCore
import RaftJSON
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem
import RaftTransport

/// Starts a new cluster with the data of one node, after the majority is lost for good or a command ends all nodes.
struct RecoverCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "recover", abstract: "Make a stopped node the only voter of a new cluster, with its data.",
    discussion: """
      Use --force-new-cluster only if a majority of the voters is lost for good. Data that only the lost voters held is \
      gone, including acknowledged writes. Use --before only if one command crashes every node that applies it. If no node \
      could apply it, no acknowledged write is lost. Run either on one node only. Stop the node first, and keep a copy of its directory. \
      The command asks the other members, with the key and login of the environment, and refuses while a majority is running.
      """)

  @Flag(help: "The node leaves its cluster, and forms a new one with itself as the only voter.")
  var forceNewCluster = false

  @Option(
    help: ArgumentHelp(
      "Form the new cluster without the command that the node names when it starts, and without what follows it.",
      valueName: "revision"), transform: QuantityParser.count)
  var before: Int?

  @Flag(
    help:
      "With --before: truncate the log even if the node has applied that command, and lose acknowledged writes."
  )
  var discardApplied = false

  @Option(
    name: .shortAndLong, help: ArgumentHelp("The directory of the surviving node.", valueName: "dir"),
    transform: ArgumentParsing.path)
  var volume: String

  @Option(
    help: ArgumentHelp("The new address of the node. (default: as before)", valueName: "host:port"))
  var ip: String?

  @Option(
    help: ArgumentHelp(
      "A name for this recovery, so that it runs only once on this directory. (default: RAFTNODE_RECOVERY_ID)",
      valueName: "name"), transform: RecoveryHistoryFile.id)
  var id: String?

  @Flag(help: "Do not ask for confirmation.")
  var yes = false

  @Flag(help: "Print the result as a JSON object. Requires --yes.")
  var json = false

  func validate() throws {
    guard yes || !json else {
      throw ValidationError("--json cannot ask for confirmation; to continue, add --yes")
    }
    guard before != nil || !discardApplied else { throw ValidationError("--discard-applied needs --before") }
  }

  func perform() throws {
    var command = self
    command.volume = try VolumeSurvey.nodeDirectory(in: volume)
    try command.recover()
  }

  private func recover() throws {
    guard forceNewCluster || before != nil else {
      throw UsageError(
        "--force-new-cluster is missing; it makes the node the only voter of a new cluster")
    }
    let endpoint = try ip.map { try NodeAddressParser.endpoint($0, of: "--ip").description }
    let id = try id ?? Environment.text(of: "RAFTNODE_RECOVERY_ID").map(RecoveryHistoryFile.id)
    // This reads the key of the environment, which the directory's owner may be unable to. A recovery also works without one.
    _ = try? SecurityOptions.parse([])
    try DirectoryOwner.become(of: volume)
    let report = try VolumeReport.looking(at: volume)
    guard report.isSound, let known = report.identity, let cluster = known.cluster, let last = report.last
    else {
      StandardError.write(
        report.isSound
          ? "raftnode: the node is not in a cluster, so there is nothing to recover"
          : "raftnode: \(volume) is damaged: \(report.defects.map(\.what).joined(separator: "; "))")
      throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue)
    }
    let members = report.configuration?.configuration.members.map(\.address) ?? []
    let record = try id.map { try RecoveryHistoryFile(of: $0, in: volume) }
    if let id, record?.isDone(nowIn: cluster) == true {
      return try skip(id, as: known, isAlone: members.count == 1)
    }
    let new = NodeIdentity(bootstrapAt: endpoint ?? known.address)
    let cut = try before.map { try self.cut(before: UInt64(clamping: $0), in: report) }
    // At an address of its own, a copy of the directory may become a separate cluster.
    if (members + [known.address]).contains(new.address) {
      try RunningMajorityCheck(of: report.configuration?.configuration, without: known.address).run()
    }
    if !json {
      print(report.text)
      print(Self.warning(report, known))
      print(cut.map(consequences) ?? Self.consequences(report, last: last))
    }
    if !yes {
      try ConfirmationPrompt.demand("the node's address") { NodeAddressParser.member($0) == known.address }
    }
    try record?.begin(leaving: cluster)
    if let cut { try TruncatedCommandsFile.save(cut, as: savedPath(cut.mark.revision)) }
    // Otherwise, the next start would move the recovered cluster aside.
    RejoinFile.remove(in: volume)
    let entry = try cut?.form(at: volume, new) ?? ForcedQuorumRecovery.form(at: volume, new)
    guard !json else {
      var fields: [String: any JSONConvertible] = [
        "volume": volume, "index": entry.index.rawValue, "term": entry.term.rawValue, "addr": new.address,
        "id": "\(new.node)", "cluster": new.cluster.map { "\($0)" } ?? "", "former_id": "\(known.node)",
      ]
      if let cut { (fields["before"], fields["saved"]) = (cut.mark.revision, savedPath(cut.mark.revision)) }
      return print(JSONLine.text(fields))
    }
    print(
      """
      done: entry \(entry) makes \(new.node) the only voter of cluster \(new.cluster.map { "\($0)" } ?? "")
      the node:         \(new.address) has that new id, keeps its data, and is not running yet
      \(StartupInstructions.text(address: new.address, for: report))
      """)
  }

  /// Answers a recovery that has run before. Until other nodes join, its result still holds, so that is no failure.
  private func skip(_ id: String, as known: NodeIdentity, isAlone: Bool) throws(StoppedNodeDirectoryError) {
    let text = "the recovery '\(id)' has already run on \(volume); nothing was changed"
    guard isAlone else {
      throw .unfit("\(text). Start the node as it is. If the majority is lost again, use another ID")
    }
    let fields: [String: any JSONConvertible] = [
      "volume": volume, "addr": known.address, "id": "\(known.node)",
      "cluster": known.cluster.map { "\($0)" } ?? "", "repeated": true,
    ]
    print(json ? JSONLine.text(fields) : "done: \(text)")
  }

  private func cut(before revision: UInt64, in report: VolumeReport) throws -> CrashingCommandLogSplit {
    guard report.fatalMark != nil || access(savedPath(revision), F_OK) != 0 else {
      throw StoppedNodeDirectoryError.unfit(
        "\(volume) is already recovered; start its node, and recover no other")
    }
    let cut = try CrashingCommandLogSplit(before: revision, in: report)
    guard discardApplied || !cut.wasApplied else {
      throw StoppedNodeDirectoryError.unfit(
        "the node in \(volume) has applied \(cut.mark.title) before, so discarding it loses acknowledged writes; "
          + "let the node finish its replay, or start the version that ran before. To lose them, add --discard-applied"
      )
    }
    return cut
  }

  private func savedPath(_ revision: UInt64) -> String { "\(volume)/cut-\(revision).jsonl" }

  private static func warning(_ report: VolumeReport, _ known: NodeIdentity) -> String {
    let others =
      report.configuration?.configuration.members.map(\.address).filter { $0 != known.address } ?? []
    return """

      The node becomes the only voter of a NEW cluster:
      - It leaves cluster \(known.cluster.map { "\($0)" } ?? ""). \
      \(others.isEmpty ? "It has no other members." : "From now on, it rejects the other members: \(others.joined(separator: ", ")).")
      """
  }

  private func consequences(_ cut: CrashingCommandLogSplit) -> String {
    let loss =
      cut.wasApplied
      ? "The node has applied that command before, so ACKNOWLEDGED WRITES ARE LOST."
      : """
      If no node could apply that command, no client had a reply to it or to a later one, and nothing acknowledged is lost. \
      If any node did apply it, acknowledged writes are lost: continue with that node instead.
      """
    return """
      - It keeps every command before \(cut.mark.title). That command and the rest of the log, from entry \
      \(cut.mark.entry.index) on, move to \(savedPath(cut.mark.revision)).
      - \(loss)
      - Do not recover the other members: each would form a cluster of its own. Stop them, and move their directories aside.
      """
  }

  private static func consequences(_ report: VolumeReport, last: EntryID) -> String {
    let committed = max(report.commitIndex ?? .zero, report.applied?.index ?? .zero)
    let open = committed.distance(to: last.index)
    let doubt =
      " That includes \(Words.count(open, "entry", "entries")) that it never saw confirmed, so a write whose client got no reply may take effect."
    return """
      - It keeps everything in its log, up to entry \(last.index).\(open > 0 ? doubt : "")
      - Writes that never reached this node are gone, including acknowledged ones.
      - Do not recover the other members: each would form a cluster of its own. They can return with empty directories.
      """
  }
}
