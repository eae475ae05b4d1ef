import RaftCore
import RaftTransport

/// An error from changing the members or transferring leadership.
public enum MembershipError: Error, Hashable, Sendable, CustomStringConvertible {
  /// Only the leader can make the change. The value is its address, if known. Nothing has changed.
  case notLeader(address: String?)
  /// The current members don't match what the change expects, or it can't be made now. Nothing has changed.
  case refused(ConfigurationChangeError)
  /// No member has this address or id. Nothing has changed.
  case unknownMember
  /// Leadership can't be transferred this way. Nothing has changed.
  case notTransferred(TransferError)
  /// The member can't be replaced or promoted yet, or the site can't take over, for the given reason. Nothing has changed,
  /// except that a switch or a designation may have passed on the right to fail over.
  case waiting(reason: String)
  /// The node can't respond now, or it is unknown whether the change was made.
  case failed(ReplicaError)

  /// A description for logs.
  public var description: String {
    switch self {
    case .notLeader(let address):
      "only the leader can do this" + (address.map { "; it is at \($0)" } ?? "")
    case .refused(let error): error.description
    case .unknownMember: "no member has this address or id"
    case .notTransferred(let error): error.description
    case .waiting(let reason): reason
    case .failed(let error): error.description
    }
  }
}
