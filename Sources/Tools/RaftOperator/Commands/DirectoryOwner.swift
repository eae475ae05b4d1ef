import RaftStore
import RaftSystem

/// The owner of a directory.
enum DirectoryOwner {
  /// Switches to this user if the command runs as root, because a service must be able to read what the
  /// command writes.
  ///
  /// Counter-example to changing the owner of the files afterwards: the command is killed before that. Or an
  /// attacker controls the service, and its directory contains links to other users' files, which would
  /// change their owner as well.
  static func become(of path: String) throws(StoppedNodeDirectoryError) {
    var facts = stat()
    guard geteuid() == 0, stat(path, &facts) == 0, facts.st_uid != 0 else { return }
    guard setgroups(0, nil) == 0, setgid(facts.st_gid) == 0, setuid(facts.st_uid) == 0 else {
      throw .failed("cannot become the owner of \(path): \(systemReason())")
    }
  }
}
