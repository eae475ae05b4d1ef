import RaftCore
import RaftKVSupport

/// The parts of a node's client port that provisioning needs. Use them only on the node's loop.
///
/// `ClientPort` documents them. This module doesn't name that class, so that it compiles beside the servers.
package protocol ProvisioningPortAccess: AnyObject, Sendable {
  var expectsUsers: Bool { get set }
  var pendingUsers: [DeclaredUser] { get set }
  var holdsData: Bool { get set }
  var awaitedUsers: [Bytes] { get }
  func expectPasswords(of users: [DeclaredUser])
}
