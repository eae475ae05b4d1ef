import ArgumentParser
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem
import RaftTransport

/// Saves the data of a cluster to a file, and starts a new cluster from one.
package struct SnapshotCommand: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "snapshot", abstract: "Save all data to a file, or start a new cluster from one.",
    subcommands: [Save.self, Inspect.self, Restore.self])

  package init() {}

  struct Inspect: OperatorCommand {
    static let configuration = CommandConfiguration(abstract: "Verify and describe a snapshot file.")

    @Argument(
      help: "The file, - for standard input, a backup, or a destination for its newest backup.",
      completion: .file(),
      transform: ArgumentParsing.path)
    var file: String

    @Flag(help: "Print the result as JSON.")
    var json = false

    func perform() throws {
      let copy = try FetchedBackup(file, beside: nil)
      defer { copy.remove() }
      let head = try SnapshotCommand.verified(copy.file)
      print(json ? head.json() : head.text)
    }
  }

  struct Restore: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Create the directory of a node that is the only voter of a new cluster with this data.")

    @Argument(
      help: ArgumentHelp(
        "The file, - for standard input, or a backup: s3://BUCKET/PREFIX/CLUSTER/NAME.snapshot, or s3://BUCKET/PREFIX for its latest moment, "
          + "with all archived writes."),
      completion: .file(), transform: ArgumentParsing.path)
    var source: String

    @Option(
      name: .shortAndLong,
      help: ArgumentHelp("The new node's directory. It must be empty, or not exist.", valueName: "dir"),
      transform: ArgumentParsing.path)
    var volume: String

    @Option(help: ArgumentHelp("The address of the new node.", valueName: "host:port"))
    var ip: String

    @OptionGroup var moment: PointInTimeOptions

    @Flag(help: "Print the result as a JSON object.")
    var json = false

    func perform() throws {
      let address = try NodeAddressParser.endpoint(ip, of: "--ip").description
      var past = try PointInTimeRestoreSource(source, at: moment, beside: volume)
      defer { past.copy.remove() }
      let file = past.copy.file
      let identity = NodeIdentity(bootstrapAt: address)
      // This detects a damaged file before there is a directory.
      let head = try SnapshotCommand.verified(file)
      let saved = try SavedSnapshot(file: file)
      if saved.label != nil { try past.forgoReplay() }
      let paused = try past.withSnapshotToRestore { try fill(from: $0, identity) }
      past.tellMoment()
      let index = past.replay?.reached.index
      if let place = paused {
        let resume = Words.command("raftnode", "backup", "now", "--ip", address)
        StandardError.write("raftnode: backups to \(place) are paused; to resume them: \(resume)")
      }
      let report = try SnapshotCommand.verified(volume: volume)
      guard !json else {
        return print(
          JSONLine.text([
            "volume": volume, "index": index ?? head.last.index.rawValue, "keys": report.stateKeys,
            "addr": address,
            "id": "\(identity.node)", "cluster": identity.cluster.map { "\($0)" } ?? "",
          ]))
      }
      let content =
        saved.label == nil ? "\(report.stateKeys) records" : "the state of a custom state machine"
      print(
        """
        done: \(volume) holds \(content), up to entry \(index.map { "\($0)" } ?? "\(head.last)"), for cluster \
        \(identity.cluster.map { "\($0)" } ?? "")
        \(StartupInstructions.text(address: address, for: report))
        """)
    }

    /// Creates the directory, and returns the place of the backups that are paused in it.
    private func fill(from saved: SavedSnapshot, _ identity: NodeIdentity) throws(StoppedNodeDirectoryError)
      -> String?
    {
      // A directory that was there before may be a mount point, or hold other files.
      var facts = stat()
      if lstat(volume, &facts) != 0, errno == ENOENT { TemporaryFileCleanup.add(volume) }
      defer { TemporaryFileCleanup.keep(volume) }
      guard saved.label != nil else {
        return try saved.restore(KeyValueMachine(), into: volume, as: identity)?.place
      }
      return try saved.restore(SnapshotPassthroughMachine(), into: volume, as: identity)?.place
    }
  }

  /// Checks a directory that was just restored.
  package static func verified(volume: String) throws -> VolumeReport {
    let report = try VolumeReport.looking(at: volume)
    guard report.isSound else {
      throw StoppedNodeDirectoryError.failed(
        "\(volume) is damaged: \(report.defects.map(\.what).joined(separator: "; ")). Remove it, and check the disk"
      )
    }
    return report
  }

  /// Verifies a snapshot file, and returns its head. Correct checksums don't prove who made the file, so this
  /// also checks that a node can start from the contents.
  package static func verified(_ file: String) throws(StoppedNodeDirectoryError) -> SnapshotFile.Head {
    let line = ProgressLine(isLogged: true)
    defer { line.end() }
    let head = try SnapshotFile.verify(file) { line.tell("reading \(file): \($0) of \($1) bytes") }
    line.tell("checking the values in \(file)")
    let saved = try SavedSnapshot(file: file)
    do throws(StoreError) {
      if saved.label == nil {
        try saved.check(with: KeyValueMachine(backend: .blank))
      } else {
        try saved.check(with: SnapshotPassthroughMachine())
      }
    } catch {
      throw .unfit("\(file) is not a snapshot that a node can start from: \(error)")
    }
    return head
  }
}

extension SnapshotFile.Head {
  /// The time of the snapshot, in the format of logs.
  private var time: String { Timestamp(seconds: Int(takenAt / 1_000)).text }

  private var name: String { String(fingerprint, radix: 16) }

  var text: String {
    """
    taken      \(time)
    cluster    \(cluster)
    entry      \(last)
    bytes      \(bytes)
    id         \(name)

    sound
    """
  }

  func json(file: String? = nil) -> String {
    var object: [String: any JSONConvertible] = [
      "taken": time, "cluster": "\(cluster)", "index": last.index.rawValue, "term": last.term.rawValue,
      "bytes": bytes, "id": name, "sound": true,
    ]
    object["file"] = file
    return JSONLine.text(object)
  }
}
