import RaftCore
import RaftServer
import RaftTransport

extension RESPHandler: ListeningClient {
  /// The current permissions of the client; nil if it has all.
  var limitedPermissions: UserPermissions? {
    let login = client.state.session.login
    let userPermissions = effectiveUsers(for: login)?.userPermissions(of: login)
    return userPermissions?.isUnrestricted == true ? nil : userPermissions
  }

  var listensWithoutAccess: Bool {
    accessRefusal(as: client.state.session.login) != nil && (isListening || awaitsChanges || tracking.isOn)
  }

  func dropIfWithoutAccess() {
    guard !isOver, listensWithoutAccess, let refusal = anonymousRefusal else { return }
    let text = "\(PermissionDenial.loginRequired.text) \(report(refusal).advice)"
    end(telling: RESPWriter.encoded(.error(text), version: 2), .permissions)
  }
}

extension RESPRequestDispatcher {
  /// Returns the error for a client that isn't served without a login; nil if the rules of its user decide.
  func accessRefusalText() -> String? {
    guard let handler = slots, let refusal = handler.accessRefusal(as: session.login) else { return nil }
    let (advice, isTransient) = handler.report(refusal)
    guard isTransient else { return "\(PermissionDenial.loginRequired.text) \(advice)" }
    // After `LOADING`, a Sentinel client asks its next sentinel. After `TRYAGAIN`, redis-py would give up during each restart.
    return TransientFailure.notExecuted(advice).text(in: TransientFailure.Circumstances(style: .loading))
  }
}
