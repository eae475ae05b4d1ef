import ArgumentParser
import RaftCore
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem
import RaftTransport

/// Starts a new cluster with the data of one node, after the majority is lost for good.
struct RecoverCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "recover", abstract: "Make a stopped node the only voter of a new cluster, with its data.",
    discussion: """
      Use this only if a majority of the voters is lost for good. Data that only the lost voters held is gone, including \
      acknowledged writes. Stop the node first, and keep a copy of its directory.
      """)

  @Flag(help: "Required. The node leaves its cluster, and forms a new one with itself as the only voter.")
  var forceNewCluster = false

  @Option(
    name: .shortAndLong, help: ArgumentHelp("The directory of the surviving node.", valueName: "dir"),
    transform: TypedText.path)
  var volume: String

  @Option(
    help: ArgumentHelp("The new address of the node. (default: as before)", valueName: "host:port"))
  var ip: String?

  @Flag(help: "Do not ask for confirmation.")
  var yes = false

  @Flag(help: "Print the result as a JSON object. Requires --yes.")
  var json = false

  func validate() throws {
    guard yes || !json else {
      throw ValidationError("--json cannot ask for confirmation; to continue, add --yes")
    }
  }

  func perform() throws {
    guard forceNewCluster else {
      throw UsageError(
        "--force-new-cluster is missing; it makes the node the only voter of a new cluster")
    }
    let endpoint = try ip.map { try NodeAddresses.endpoint($0, of: "--ip").description }
    try FolderOwner.become(of: volume)
    let report = try VolumeReport.looking(at: volume)
    guard report.isSound, let known = report.identity, let last = report.last else {
      StandardError.write(
        report.isSound
          ? "raftnode: the node is in no cluster, so there is nothing to recover"
          : "raftnode: \(volume) is damaged: \(report.defects.map(\.what).joined(separator: "; "))")
      throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue)
    }
    let new = NodeIdentity(foundingAt: endpoint ?? known.address)
    if !json {
      print(report.text)
      print(Self.warning(report, known, new, last: last))
    }
    guard try yes || isConfirmed(known.address) else {
      StandardError.write("raftnode: nothing was changed")
      throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue)
    }
    let entry = try ForcedCluster.form(at: volume, new)
    guard !json else {
      return print(
        JSONLine.text([
          "volume": volume, "index": entry.index.rawValue, "term": entry.term.rawValue, "addr": new.address,
          "id": "\(new.node)", "cluster": new.cluster.map { "\($0)" } ?? "", "former_id": "\(known.node)",
        ]))
    }
    print(
      """
      done: entry \(entry) makes \(new.node) the only voter of cluster \(new.cluster.map { "\($0)" } ?? "")
      \(StartAdvice.text(address: new.address, for: report))
      """)
  }

  private static func warning(
    _ report: VolumeReport, _ known: NodeIdentity, _ new: NodeIdentity, last: EntryID
  ) -> String {
    let others =
      report.configuration?.configuration.members.map(\.address).filter { $0 != known.address } ?? []
    let committed = max(report.commitIndex ?? .zero, report.applied?.index ?? .zero)
    let open = committed.distance(to: last.index)
    return """

      The node becomes the only voter of a NEW cluster:
      - It leaves cluster \(known.cluster.map { "\($0)" } ?? ""). \
      \(others.isEmpty ? "It has no other members." : "From now on, it rejects the other members: \(others.joined(separator: ", ")).")
      - It keeps all entries of its log, up to \(last.index). Those up to \(committed) are known to be committed. \
      The old cluster may have rejected or dropped the \(open) entries after that, but now all of them become committed.
      - Writes that only the lost members held are gone, including acknowledged ones.
      """
  }

  private func isConfirmed(_ address: String) throws(UsageError) -> Bool {
    guard isatty(STDIN_FILENO) == 1 else {
      throw UsageError("there is no terminal to ask for confirmation; to continue, add --yes")
    }
    print("type the node's address to continue: ", terminator: "")
    fflush(nil)
    return readLine().map(NodeAddresses.member) == address
  }
}
