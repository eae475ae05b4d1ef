import RaftStore
import RaftSystem

extension StoreError {
  /// Adds the remedy, if access to a node's directory was denied because something there belongs to another user.
  package func namingOwner(in directory: String) -> StoreError {
    guard case .failed(let reason) = self, reason.contains(systemReason(EACCES)), !namesOwner else {
      return self
    }
    // A directory above may be the one that keeps this user out.
    let isHidden = access(directory, F_OK) != 0 && errno == EACCES
    let top = isHidden ? BufferLimits.existingDirectory(at: directory) : directory
    guard let (path, owner) = Self.firstForeignItem(at: top, depth: 2) else { return self }
    return .failed(
      "\(reason). \(path) belongs to user \(owner), and this process runs as user \(geteuid()). Run it as that user. "
        + "Or, if \(top) is only for the data of nodes, run as root: "
        + TextFormatting.command("chown", "-R", "\(geteuid())", top))
  }

  /// Whether the text has that remedy.
  package var namesOwner: Bool { description.contains("chown") }

  private static func firstForeignItem(at path: String, depth: Int) -> (path: String, owner: uid_t)? {
    var facts = stat()
    guard stat(path, &facts) == 0 else { return nil }
    let isDirectory = facts.st_mode & S_IFMT == S_IFDIR
    if facts.st_uid != geteuid(), access(path, isDirectory ? R_OK | W_OK | X_OK : R_OK | W_OK) != 0 {
      return (path, facts.st_uid)
    }
    guard isDirectory, depth > 0 else { return nil }
    for name in (try? VolumeDirectory.names(in: path)) ?? [] where !VolumeContents.isIgnored(name) {
      if let found = firstForeignItem(at: "\(path)/\(name)", depth: depth - 1) { return found }
    }
    return nil
  }
}
