import RaftServer
import RaftTransport

/// A client that can get output without a request, so that checking its requests isn't enough.
protocol ListeningClient: AnyObject, Sendable {
  /// Whether it awaits such output, although it is no longer served without a login.
  var listensWithoutAccess: Bool { get }
  /// Closes the connection in that case.
  func dropIfWithoutAccess()
}

extension BaseClientHandler {
  /// The users for a refused client: there is only `default`, which is off.
  private static let closedUsers = UserTable(only: User(name: User.defaultName))

  /// The reason why the connection isn't served while it has no login. It is decided again only when the users or members change.
  @inline(__always)
  final var anonymousRefusal: AnonymousAccess.Refusal? {
    if accessVerdict.edition != access.edition { decideAccess() }
    return accessVerdict.refusal
  }

  @inline(never)
  private func decideAccess() { accessVerdict = (access.edition, access.refusal(ofAnonymous: connection)) }

  /// Returns why the connection isn't served with a login; nil if its user's rules decide.
  @inline(__always)
  final func accessRefusal(as login: Login) -> AnonymousAccess.Refusal? {
    login.isAnonymous ? anonymousRefusal : nil
  }

  /// Returns the users by which the connection's requests are checked, or nil if everything is allowed.
  final func effectiveUsers(for login: Login) -> UserTable? {
    accessRefusal(as: login) == nil ? access.users(for: login) : Self.closedUsers
  }

  /// Notes a refusal for the operator, and returns what to tell the client.
  final func report(_ refusal: AnonymousAccess.Refusal) -> (advice: String, isTransient: Bool) {
    // A node that is still joining has applied only some of the users.
    let refusal: AnonymousAccess.Refusal = replica.isStillJoining ? .usersUnknown : refusal
    if refusal.isOfAddress, anonymousRefusal != .usersLost {
      wasRefused = true
      replica.clientTrust.noteRefusal(of: connection)
    }
    return (refusal.advice(for: connection.remoteIP), refusal == .usersUnknown)
  }

  /// Notes that the client has logged in, so that the operator isn't advised to trust its address.
  final func noteLogin(_ login: Login) {
    guard wasRefused, !login.isAnonymous else { return }
    wasRefused = false
    replica.clientTrust.noteLogin(of: connection)
  }
}

extension ClientMemory {
  /// Closes the connections of the subscribers, watchers, monitors and blocked clients that are no longer served.
  func dropListenersWithoutAccess(on loop: EventLoop) {
    let refused = holders.compactMap { $0 as? any ListeningClient }.filter { $0.listensWithoutAccess }
    guard !refused.isEmpty else { return }
    // The caller is in the middle of applying entries, or of changing the members.
    loop.async { for client in refused { client.dropIfWithoutAccess() } }
  }
}
