import RaftCore
import RaftServer
import RaftTransport

extension JSONHandler: ListeningClient {
  var listensWithoutAccess: Bool { accessRefusal(as: login) != nil && isListening }

  func dropIfWithoutAccess() {
    guard !isOver, listensWithoutAccess, let refusal = anonymousRefusal else { return }
    end(error(for: refusal), .permissions)
  }

  /// Refuses an operation of a client that isn't served without a login. Returns false for the few that it may still request.
  @inline(never)
  func refuses(_ operation: ClientOperation, _ number: UInt64, because refusal: AnonymousAccess.Refusal)
    -> Bool
  {
    switch operation {
    // It is a probe.
    case .ping: return false
    case .users, .status: if access.mayAddFirstAdministrator(connection) { return false }
    default: break
    }
    client.refuse(number, error(for: refusal))
    return true
  }

  func error(for refusal: AnonymousAccess.Refusal) -> RequestRefusal {
    let (advice, isTransient) = report(refusal)
    return RequestRefusal(isTransient ? .notReady : .loginRequired, advice)
  }
}
