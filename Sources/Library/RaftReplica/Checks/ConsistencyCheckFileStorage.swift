import RaftChecksum
import RaftCore
import RaftStore
import RaftSystem
import RaftText

/// The files of the checks in a node's directory. Version 0.3 ignores them.
///
/// - `CHECKS` has one line: the node, its cluster, the checksum of the record, and the record in hexadecimal.
/// - `HISTORY` has the same form, with a ``StoredLogHistory``.
/// - `ERASED` has the same form, with the ID of a split; see ``SplitErasure``.
/// - `aside-INDEX-TIME.snapshot` is a state that was replaced, in the format of a backup.
/// - `aside-INDEX-TIME.auto.snapshot` is the same from an automatic repair. Only the first and the latest stay.
struct ConsistencyCheckFileStorage: ConsistencyCheckResultStorage {
  let path: String
  let node: NodeID
  let cluster: ClusterID
  /// Whether the node's state outlives the process. Otherwise, there is nothing to remember about it.
  let isDurable: Bool
  var recordName = "CHECKS"
  var isForSelfRepair = false

  private static var automaticSuffix: String { ".auto.snapshot" }

  var forSelfRepair: Self {
    var place = self
    place.isForSelfRepair = true
    return place
  }

  private var recordPath: String { "\(path)/\(recordName)" }
  /// The path for an operator, who doesn't know the node's working directory.
  private var absolutePath: String {
    guard let resolved = realpath(path, nil) else { return path }
    defer { free(resolved) }
    return String(cString: resolved)
  }
  /// The maximum size of the file, with room for three checks among 64 members.
  private static let bytesMax = 1 << 18

  /// Returns the record; nil if there is none, or it is about another node or cluster. A record that can't be
  /// read is empty.
  func record() -> Bytes? {
    guard isDurable else { return nil }
    guard let text = FileSystemCalls.text(of: recordPath, upTo: Self.bytesMax) else {
      return errno == ENOENT ? nil : []
    }
    let words = text.split { $0.isWhitespace }
    guard words.count == 4, let record = Bytes(hexadecimal: words[3]),
      UInt32(words[2]) == Self.checksum(of: record, owner: "\(words[0]) \(words[1])")
    else { return [] }
    return words[0] == node.description && words[1] == cluster.description ? record : nil
  }

  private static func checksum(of record: Bytes, owner: String) -> UInt32 {
    FastChecksum.crc32c(Bytes(owner.utf8) + record)
  }

  func keep(_ record: Bytes) throws(StoreError) {
    guard isDurable else { return }
    let owner = "\(node) \(cluster)"
    try VolumeDirectory.makeDirectory(path)
    try PrivateFile.replace(
      recordPath, with: "\(owner) \(Self.checksum(of: record, owner: owner)) \(record.hexadecimalText)\n")
  }

  func setAside(_ state: FrozenStateMachineView) throws(StoreError) -> String {
    try VolumeDirectory.makeDirectory(path)
    // The file begins with the size and the fingerprint, so the state is read twice.
    let snapshot = try state.write(SnapshotDraft { _, _ in })
    let time = UInt64(SystemClock.microseconds(CLOCK_REALTIME) / 1_000)
    let suffix = isForSelfRepair ? Self.automaticSuffix : ".snapshot"
    let name = "\(absolutePath)/aside-\(state.last.index)-\(time)\(suffix)"
    let former = isForSelfRepair ? automaticStates() : []
    let head = SnapshotFile.Head(
      last: state.last, cluster: cluster, bytes: snapshot.bytes, fingerprint: snapshot.fingerprint,
      takenAt: time)
    do {
      let file = try SnapshotFileWriter(name, head)
      _ = try state.write(
        SnapshotDraft { _, bytes throws(StoreError) in
          do throws(StoppedNodeDirectoryError) { try file.add(bytes) } catch { throw .failed("\(error)") }
        })
      try file.finish()
    } catch {
      throw .failed("this node's state was not replaced, because a copy of it cannot be saved: \(error)")
    }
    for old in former.dropFirst() where "\(absolutePath)/\(old)" != name { unlink("\(path)/\(old)") }
    return name
  }

  /// Returns the names of the states from automatic repairs, by their entries.
  private func automaticStates() -> [String] {
    func index(_ name: String) -> UInt64 {
      name.split(separator: "-").dropFirst().first.flatMap { UInt64($0) } ?? 0
    }
    return ((try? VolumeDirectory.names(in: path)) ?? [])
      .filter { $0.hasPrefix("aside-") && $0.hasSuffix(Self.automaticSuffix) }.sorted {
        index($0) < index($1)
      }
  }
}

extension ConsistencyCheckFileStorage {
  /// Creates the place for a node's ``StoredLogHistory``. Returns nil if the node has no directory or no cluster.
  init?(forHistoryIn path: String?, of node: NodeID, _ cluster: ClusterID?) {
    guard let path, let cluster else { return nil }
    self.init(path: path, node: node, cluster: cluster, isDurable: true, recordName: "HISTORY")
  }
}
