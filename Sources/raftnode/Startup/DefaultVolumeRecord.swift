import RaftProcess
import RaftStore
import RaftSystem
import RaftTransport

/// The file in the user's state directory that says where a node without `--volume` has its data. The default directory depends on
/// the working directory, which a restart easily changes.
struct DefaultVolumeRecord {
  private let plan: NodeLaunchConfiguration

  /// Returns nil if the options name the node's directory.
  init?(of plan: NodeLaunchConfiguration) {
    guard !plan.settings.isVolumeChosen else { return nil }
    self.plan = plan
  }

  private func path() throws(UsageError) -> String {
    // The specification of this variable says to ignore a relative path.
    let chosen = Environment.value(of: "XDG_STATE_HOME").flatMap { $0.hasPrefix("/") ? $0 : nil }
    let state = if let chosen { chosen } else { try ArgumentParsing.path("~/.local/state") }
    return "\(state)/raftnode/volume-of-\(plan.addressAsFileName)"
  }

  private var directory: String? {
    (try? path()).flatMap { FileSystemCalls.text(of: $0) }.map { String($0.dropLast()) }
  }

  /// The recorded directory, unless its data is gone, or has become that of a node at another address.
  var directoryWithData: String? {
    guard let directory, let volume = VolumeSurvey(at: directory), !volume.isEmpty else { return nil }
    let own = plan.address.description
    return (volume.addresses?.own ?? own) == own ? directory : nil
  }

  /// Records the node's directory, which must exist.
  func save() throws {
    guard let resolved = realpath(plan.settings.volume.path, nil) else { throw UsageError(systemReason()) }
    defer { free(resolved) }
    let (volume, file) = (String(cString: resolved), try path())
    guard volume != directory else { return }
    try VolumeDirectory.makeDirectory(PrivateFile.folder(of: file))
    try PrivateFile.replace(file, with: volume + "\n")
  }
}
