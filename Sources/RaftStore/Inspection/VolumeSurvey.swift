import RaftCore
import RaftSystem

/// What a directory shows of the node that it belongs to. Asking changes nothing.
package struct VolumeSurvey {
  package let path: String

  /// Returns nil if the directory is no volume.
  package init?(at path: String) {
    // The mark is missing after a node has moved its data aside, while a restore replaces it, and if a copy has left it out.
    let signs = ["VOLUME", "SYNCED", RejoinFile.name, Self.finishedRestore]
    guard signs.contains(where: { access("\(path)/\($0)", F_OK) == 0 }) else {
      return nil
    }
    self.path = path
  }

  /// Returns the volumes among the subdirectories of a directory.
  package static func all(in parent: String) -> [VolumeSurvey] {
    ((try? VolumeDirectory.names(in: parent)) ?? []).compactMap { Self(at: "\(parent)/\($0)") }
  }

  private var names: [String] { (try? VolumeDirectory.names(in: path)) ?? [] }

  /// Whether the state of the state machine is in a database.
  package var hasDatabase: Bool { names.contains { $0.hasPrefix("data-") } }

  /// Whether the node has never been in a cluster. In doubt, it has.
  package var isEmpty: Bool {
    guard VolumeDirectory.syncedCount(in: path) ?? 0 == 0, !names.contains(RejoinFile.name),
      !names.contains(Self.finishedRestore)
    else { return false }
    guard names.contains("snapshots") else { return true }
    do throws(StoreError) { return try LogBaseRecord.read(in: try openLog()) == nil } catch { return false }
  }

  /// Whether a node runs in the directory. A node that starts at the moment of the question finds its directory locked.
  package var isInUse: Bool {
    let descriptor = open("\(path)/LOCK", O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return false }
    defer { close(descriptor) }
    return flock(descriptor, LOCK_SH | LOCK_NB) != 0
  }

  /// The last addresses of the node and of all members; nil if they can't be read. This reads the whole log.
  package var addresses: (own: String, members: [String])? {
    (try? OutdatedMembership.read(try openLog(), below: .max)).map { ($0.identity.address, $0.addresses) }
  }

  private func openLog() throws(StoreError) -> SegmentLog {
    try SegmentLog(in: FileSystemSegmentDirectory(path: "\(path)/consensus")) { _, _ in false }
  }

  /// Removes the files of a stopped node if its volume ``isEmpty``, and leaves those of others. A crash leaves an empty volume.
  package func removeIfEmpty() {
    guard isEmpty, !isInUse else { return }
    let own = [
      "snapshots", "consensus", "SYNCED", "UNSYNCED", "NAME", "ORIGIN", "APPLYING", "VOLUME", "LOCK",
    ]
    for name in own { VolumeDirectory.removeTree("\(path)/\(name)") }
  }

  // MARK: - Restored directories

  /// Whether no node has run since a restore, so that the database is nobody's choice of a store.
  package var isRestored: Bool {
    [path, "\(path)/\(Self.finishedRestore)"].contains { access("\($0)/RESTORED", F_OK) == 0 }
  }

  /// The subdirectory from which a start moves restored files into place.
  package static var finishedRestore: String { "restore.complete" }

  static func markAsRestored(_ path: String) throws(StoreError) {
    try PrivateFile.replace("\(path)/RESTORED", with: "")
  }

  /// Records that a node has chosen its store.
  package static func removeRestoreMark(in path: String) { unlink("\(path)/RESTORED") }
}
