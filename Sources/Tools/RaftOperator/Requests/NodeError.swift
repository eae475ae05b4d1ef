import RaftProcess
import RaftSystem
import RaftTransport

/// The failure of a request to a node.
package enum NodeError: Error, Hashable, CustomStringConvertible {
  /// The node can't be reached, or stopped answering.
  case unreachable(String, UnreachableReason)
  /// None of several nodes can be reached, or can run the request at the moment.
  case nobody([NodeError])
  /// The node answered with an error.
  case refused(NodeErrorReply)
  /// The answer isn't that of a node.
  case unreadable(String)
  /// The expected result didn't come in time. The text gives the reason, and what to do.
  case notInTime(String)
  /// The request makes no sense in the current situation.
  case senseless(String)
  /// The server with the backups can't be reached, or keeps failing.
  case placeUnreachable(String)
  /// The server with the backups rejects the request.
  case placeRefused(String)

  /// The reason why a node doesn't answer.
  package enum UnreachableReason: Error, Hashable, CustomStringConvertible {
    /// The machine responds, but no process listens at the port.
    case refused
    /// The machine doesn't respond.
    case noConnection(seconds: Int)
    /// The network has no route to the machine.
    case noWay(String)
    /// The host name doesn't resolve.
    case noAddress(String)
    /// The connection is open, but no answer arrived.
    case silent(seconds: Int)
    /// The node closed the connection before it answered.
    case closed
    /// The answer exceeds the maximum size.
    case endless
    /// One side rejects the certificate of the other.
    case notSecure(String)
    case other(String)

    /// The reason of ``notSecure(_:)`` that a proxy before a stopped node causes too.
    static let closedInHandshake = "it closed the connection"

    init(_ failure: BlockingStream.Failure, seconds: Int) {
      self =
        switch failure {
        case .noAddress(let reason): .noAddress(reason)
        case .noConnection(ECONNREFUSED): .refused
        case .noConnection(ETIMEDOUT): .noConnection(seconds: seconds)
        case .noConnection(let number) where [EHOSTUNREACH, ENETUNREACH].contains(number):
          .noWay(systemReason(number))
        case .noConnection(let number): .other(systemReason(number))
        case .silent: .silent(seconds: seconds)
        case .broken, .cut: .closed
        case .closedInHandshake: .notSecure(Self.closedInHandshake)
        case .notSecure(let session): .notSecure(session.failure ?? "")
        }
    }

    package var description: String {
      switch self {
      case .refused: "connection refused"
      case .noConnection(let seconds): "no connection within \(seconds) s"
      case .noWay(let reason), .noAddress(let reason), .notSecure(let reason), .other(let reason): reason
      case .silent(let seconds): "it accepted the request, but was silent for \(seconds) s"
      case .closed: "it closed the connection"
      case .endless: "its answer is too long"
      }
    }

    /// Whether the cause may be the network rather than the node.
    var isOfNetwork: Bool {
      switch self {
      case .noConnection, .noWay, .noAddress: true
      case .refused, .silent, .closed, .endless, .notSecure, .other: false
      }
    }

    /// Whether the request may have reached the node.
    var mayHaveArrived: Bool {
      switch self {
      case .refused, .noConnection, .noWay, .noAddress, .notSecure: false
      case .silent, .closed, .endless, .other: true
      }
    }
  }

  package var description: String {
    switch self {
    case .unreachable(let address, let obstacle):
      "\(address) does not answer: \(obstacle)"
        + (obstacle.mayHaveArrived
          ? ""
          : ". To query other nodes, use --ip HOST:PORT,...; \(NodeAddressParser.variable) sets the default")
    case .nobody(let errors): errors.map(Self.withoutAdvice).joined(separator: "; ")
    case .refused(let failure) where failure.code == "not_leader":
      "the node knows no leader at the moment (not_leader, \(failure.outcome))"
    // A login can't help in a cluster without users, so the node then names another step.
    case .refused(let failure)
    where failure.code == "login_required"
      && !["--trust", "user add"].contains(where: { failure.message.contains($0) }):
      "the cluster requires a login: add --user NAME, and set the password in \(PasswordInput.variable) (login_required, \(failure.outcome))"
    case .refused(let failure) where failure.code == "tls_required":
      "the cluster accepts only encrypted connections: \(NodeTLSSettings.advice)"
    case .refused(let failure) where failure.code == "wrong_password":
      "\(failure.message)\(PasswordInput.loginAdvice) (\(failure.code), \(failure.outcome))"
    case .refused(let failure): "\(failure.message) (\(failure.code), \(failure.outcome))"
    case .unreadable(let address): "\(address) does not answer in raftnode's protocol"
    case .notInTime(let reason), .senseless(let reason), .placeUnreachable(let reason),
      .placeRefused(let reason):
      reason
    }
  }

  private static func withoutAdvice(_ error: NodeError) -> String {
    if case .unreachable(let address, let obstacle) = error {
      return "\(address) does not answer: \(obstacle)"
    }
    return error.description
  }

  /// Whether a node has refused the client because it hasn't logged in, and its address isn't trusted.
  var needsLogin: Bool {
    switch self {
    case .refused(let failure): failure.code == "login_required"
    case .nobody(let errors): errors.contains { $0.needsLogin }
    default: false
    }
  }

  package var status: ExitStatus {
    switch self {
    case .nobody(let errors): errors.contains { $0.status == .refused } ? .refused : .unavailable
    case .unreachable, .unreadable, .placeUnreachable: .unavailable
    case .refused, .notInTime, .placeRefused: .refused
    case .senseless: .usage
    }
  }
}
