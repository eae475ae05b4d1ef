import RaftStore
import RaftSystem

/// How much a cluster keeps clients without a login out.
package enum LoginRequirement: Comparable, Sendable {
  /// It has no users.
  case noUsers
  /// It has users, and `default` still has all permissions.
  case users
  /// `default` is off, has a password, or lacks permissions.
  case login
}

/// The file in which a node without stable storage keeps its cluster's ``LoginRequirement``. Without it, a cluster whose nodes all
/// restart would forget its users, and then serve the clients that it had kept out.
package struct LoginRequirementFile {
  package let path: String

  private static let comment =
    "# This node's cluster had users. Remove this file to let the node start without any.\n"

  /// Returns the content. A file that exists but can't be read requires the most.
  package func read() -> LoginRequirement {
    guard let text = FileSystemCalls.text(of: path, upTo: 1_024) else {
      return errno == ENOENT || errno == ENOTDIR ? .noUsers : .login
    }
    return text == Self.comment + "users\n" ? .users : .login
  }

  /// Replaces the content. This blocks, which happens only a few times in a cluster's life, so that a node which has served
  /// one request under the new rule also has it on its disk.
  func write(_ requirement: LoginRequirement) throws(StoreError) {
    guard requirement != .noUsers else { return try DisklessNodeMembershipFile.replace(path, with: nil) }
    try DisklessNodeMembershipFile.replace(
      path, with: Self.comment + (requirement == .users ? "users\n" : "login\n"))
  }
}
