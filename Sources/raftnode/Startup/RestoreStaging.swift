import RaftStore
import RaftSystem

/// Replaces the contents of an empty node's data directory with restored ones, so that a crash leaves one or the other.
///
/// Everything happens inside the directory, because a mount point can't be renamed. A restore writes into `restore.partial`,
/// and commits by renaming its result to `restore.complete`. From then on, each start moves the remaining files into place.
/// The emptied directory stays until the other initial nodes have joined.
struct RestoreStaging: Sendable {
  let volume: String

  private var partial: String { "\(volume)/restore.partial" }
  private var complete: String { "\(volume)/\(VolumeSurvey.finishedRestore)" }
  /// The directory to restore into.
  var draft: String { "\(partial)/data" }

  func begin() throws(StoreError) {
    discard()
    try VolumeDirectory.makeDirectory(partial)
  }

  func discard() { VolumeDirectory.removeTree(partial) }

  /// Call this only after the empty replica has stopped.
  func commit() throws(StoreError) {
    try move(draft, to: complete)
    discard()
  }

  /// Moves the files of a committed restore into place. Returns whether the other initial nodes have yet to join.
  func install() throws(StoreError) -> Bool {
    guard access(complete, F_OK) == 0 else { return false }
    for name in try VolumeDirectory.names(in: complete) {
      VolumeDirectory.removeTree("\(volume)/\(name)")
      try move("\(complete)/\(name)", to: "\(volume)/\(name)")
    }
    try VolumeDirectory.syncDirectory(complete)
    return true
  }

  func end() { rmdir(complete) }

  private func move(_ source: String, to target: String) throws(StoreError) {
    guard rename(source, target) == 0 else { throw .file(source, cannotBe: "renamed") }
    try VolumeDirectory.syncDirectory(volume)
  }
}
