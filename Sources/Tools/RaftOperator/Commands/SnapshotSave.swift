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
        "Any node of the cluster, preferably not the leader. "
          + "(default: the first of \(NodeAddressParser.variable) in the environment, or 127.0.0.1:5000)",
        valueName: "host:port"))
    var givenIP: String?

    var ip: String { NodeAddressParser.list(givenIP ?? NodeAddressParser.standard).first ?? "" }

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
      guard NodeAddressParser.list(givenIP ?? "").count <= 1 else {
        throw ValidationError("--ip must name one node, which makes the copy")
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
      line.tell("\(ip) is taking a snapshot")
      let before = stale ? try? ClusterProbe.view(of: ip, seconds: patience) : nil
      let taken =
        try NodeRequestClient.takeCopy(at: ip, seconds: patience, isStale: stale).fields["data"] ?? .null
      let head = try head(taken)
      guard let id = taken["id"]?.string else { throw NodeError.unreadable(ip) }
      func download(_ add: (Bytes) throws -> Void) throws {
        var offset: UInt64 = 0
        while offset < head.bytes {
          let piece = try NodeRequestClient.piece(ofCopy: id, from: offset, at: ip, seconds: patience)
          guard UInt64(piece.count) <= head.bytes - offset else { throw NodeError.unreadable(ip) }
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

    private func head(_ fields: JSONValue) throws -> SnapshotFile.Head {
      guard let id = fields["id"]?.string, let fingerprint = UInt64(id, radix: 16),
        let bytes = fields["bytes"]?.integer(), bytes <= Snapshot.bytesMax,
        let index = fields["index"]?.integer(),
        let term = fields["term"]?.integer(), let cluster = fields["cluster"].flatMap(ClusterID.init(json:))
      else { throw NodeError.unreadable(ip) }
      return SnapshotFile.Head(
        last: EntryID(term: Term(term), index: LogIndex(index)), cluster: cluster,
        bytes: bytes,
        fingerprint: fingerprint, takenAt: Timestamp.now.sinceEpoch)
    }
  }
}

extension NodeRequestClient {
  /// Has a node make a copy of its data.
  static func takeCopy(at address: String, seconds: Int, isStale: Bool = false) throws(NodeError) -> NodeReply
  {
    do throws(NodeError) {
      return try askOnce(
        NodeRequest("snapshot", [("consistency", isStale ? "stale" : nil)]), at: address, seconds: seconds)
    } catch {
      guard case .refused(let failure) = error, failure.code == "busy" else { throw error }
      throw .notInTime(
        "\(address) is busy. A node keeps at most two snapshots for download, each for a minute after it was read; "
          + "try again then, or name another node in --ip")
    }
  }

  /// Returns the bytes of a copy that follow an offset, at least one.
  static func piece(ofCopy id: String, from offset: UInt64, at address: String, seconds: Int) throws -> Bytes
  {
    var request = NodeRequest("snapshot", [("id", id)])
    request.add("offset", offset)
    let text = try askOnce(request, at: address, seconds: seconds).fields["data"]?["piece"]?.string
    guard let text, let piece = Bytes(base64: text.utf8), !piece.isEmpty else {
      throw NodeError.unreadable(address)
    }
    return piece
  }
}
