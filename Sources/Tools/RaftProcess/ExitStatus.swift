/// The exit status of the process, based on `sysexits.h`, so that a caller can act on it without reading the
/// log.
package enum ExitStatus: Int32, CaseIterable {
  /// The process was stopped by a signal, or only printed help.
  case success = 0
  /// A command found no such key, or found a problem with the cluster, directory or file.
  case negative = 1
  /// The options are invalid, contradict each other, or need a feature that this version lacks.
  case usage = 64
  /// The contacted node doesn't answer. Or this node can't listen at `--listen` or `--ip`, because the
  /// address is in use, not on this machine or not permitted, or because the name doesn't resolve. Or the
  /// system allows this node too few threads.
  case unavailable = 69
  /// The store failed, and its contents are no longer trusted.
  case storeFailed = 74
  /// A node rejected the request of a command, or stopped without leaving its cluster.
  case refused = 75
  /// This version can't read the entries that the node's cluster has committed, or a peer is too old for this version.
  case tooOld = 76
  /// The node was removed from its cluster.
  case removed = 77

  /// The description in the help.
  package var explanation: String {
    switch self {
    case .success: "stopped by SIGTERM or SIGINT, or only printed help"
    case .negative:
      "get: no such key; put, delete: a condition does not hold; lock: another holds it; status: the cluster has a problem; verify: the nodes differ; check: the directory has a problem"
    case .usage: "invalid or contradictory options"
    case .unavailable:
      "cannot reach the node, or cannot listen at --listen or --ip: in use, not permitted, or not an address of this machine; or too few threads are allowed"
    case .storeFailed: "the store failed"
    case .refused:
      "a node rejected the request, or stopped without leaving its cluster; lock: the lock was lost"
    case .tooOld:
      "this version is too old for the node's data, or for its cluster: install the version that the other nodes run; or a peer runs below feature level 12"
    case .removed: "the node was removed from its cluster"
    }
  }
}
