import ArgumentParser
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem
import RaftText

extension SnapshotCommand {
  struct Save: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Save all data of a running cluster to a file.",
      discussion:
        "The file contains everything written before the command started. The cluster keeps running.")

    @Argument(
      help: "The file, which must not exist yet, or - for standard output.", transform: ArgumentParsing.path)
    var file: String

    @Option(
      name: .customLong("ip"),
      help: ArgumentHelp(
        "Any node of the cluster, preferably not the leader, or several, separated by commas. The first one that can serve is used. "
          + NodeAddressParser.defaultHelp, valueName: "host:port,..."))
    var givenIP: String?

    @Option(
      "How long to wait for each answer; 1 to 86400.", valueName: "seconds", read: QuantityParser.seconds)
    var patience = 600

    @Flag(help: "Save what this node has, even without a majority. The latest writes may be missing.")
    var stale = false

    @OptionGroup var login: LoginOptions

    @OptionGroup var security: SecurityOptions

    @Flag(help: "Print the result as a JSON object.")
    var json = false

    private var isPiped: Bool { file == "-" }

    func validate() throws {
      guard !stale || NodeAddressParser.list(givenIP ?? "").count <= 1 else {
        throw ValidationError("with --stale, --ip must name one node, which makes the copy")
      }
      try NodeAddressParser.validate(givenIP, patience)
    }

    func perform() throws {
      if isPiped { try StandardOutput.checkIsRedirected() }
      guard isPiped || access(file, F_OK) != 0 else {
        throw StoppedNodeDirectoryError.noVolume("\(file) already exists; choose another name")
      }
      let line = ProgressLine()
      defer { line.end() }
      let listed = NodeAddressParser.list(givenIP ?? NodeAddressParser.standard)
      // Stale data differs from node to node, and that of a fenced one is what the operator asks for.
      let addresses = stale ? Array(listed.prefix(1)) : listed
      let before = stale ? try? ClusterProbe.view(of: listed[0], seconds: patience) : nil
      let copy = try SnapshotDownload(from: addresses, seconds: patience, isStale: stale, on: line)
      defer { copy.release() }
      let head = try head(of: copy)
      func download(_ add: (Bytes) throws -> Void) throws {
        var offset: UInt64 = 0
        while offset < head.bytes {
          let piece = try copy.chunk(from: offset, seconds: patience)
          try add(piece)
          offset += UInt64(piece.count)
          line.tell("\(offset) of \(head.bytes) bytes")
        }
      }
      if isPiped {
        var encoder = SnapshotFileEncoder(head)
        try StandardOutput.write(encoder.begin())
        try download { try StandardOutput.write(encoder.add($0)) }
        try StandardOutput.write(try encoder.finish())
      } else {
        let writer = try SnapshotFileWriter(file, head)
        try download { try writer.add($0) }
        try writer.finish()
      }
      line.end()
      if stale, before?.provesComplete(upTo: head.last.index) != true {
        StandardError.write(
          "raftnode: warning: no majority has confirmed this data, so acknowledged writes may be missing. "
            + "If other nodes still run, save theirs too, and keep the file with the highest entry. "
            + "To load its keys into a running cluster: \(Words.command("raftnode", "import", file))")
      }
      let summary =
        json
        ? head.json(file: file)
        : "\(isPiped ? "saved" : file): all data up to entry \(head.last), \(head.bytes) bytes"
      if isPiped { StandardError.write(summary) } else { print(summary) }
    }

    private func head(of copy: SnapshotDownload) throws -> SnapshotFile.Head {
      let (fields, bytes) = (copy.fields, copy.bytes)
      guard let id = fields["id"]?.string, let fingerprint = UInt64(id, radix: 16),
        bytes <= Snapshot.bytesMax,
        let index = fields["index"]?.integer(),
        let term = fields["term"]?.integer(), let cluster = fields["cluster"].flatMap(ClusterID.init(json:))
      else { throw NodeError.unreadable(copy.address) }
      return SnapshotFile.Head(
        last: EntryID(term: Term(term), index: LogIndex(index)), cluster: cluster,
        bytes: bytes,
        fingerprint: fingerprint, takenAt: Timestamp.now.sinceEpoch)
    }
  }
}
