import RaftTransport

/// Decides who is served without a login, for every protocol and listener of a node or an embedded replica. Only health probes and
/// the sentinel port don't ask.
///
/// It only narrows access: a client that it admits still has no more than the permissions of the user `default`.
package struct AnonymousAccess: Hashable, Sendable {
  /// What the decision needs to know about a cluster's users.
  package struct Users: Hashable, Sendable {
    package var exist = false
    package var hasAdministrator = false
    /// Whether `default` is on, and has no password.
    package var isDefaultOpen = true
    /// Whether an admin has chosen what `default` may do without a password.
    package var isDefaultExplicit = false

    package init() {}
  }

  /// The reason why a client isn't served. It decides the advice.
  package enum Refusal: Hashable, Sendable {
    /// Its address isn't trusted, and there is no user to log in as.
    case untrusted
    /// Its address isn't trusted, but it could log in.
    case untrustedWithUsers
    /// Its address isn't trusted, and the node doesn't know yet whether the users admit it.
    case usersUnknown
    /// The cluster required a login, and has lost its users.
    case usersLost
  }

  package var hasKey: Bool
  /// The users; nil while the node doesn't know them.
  package var users: Users?
  /// What the cluster required before all of its in-memory nodes restarted, if that is more than its users require now.
  package var lost: LoginRequirement?

  package init(hasKey: Bool, users: Users? = Users(), lost: LoginRequirement? = nil) {
    (self.hasKey, self.users, self.lost) = (hasKey, users, lost)
  }

  /// Returns why a client without a login is refused; nil if the rules of `default` decide.
  ///
  /// - Parameter isForPage: Whether it asks over HTTP. Metrics and pages tell more than any command that an admin may have had in mind.
  package func refusal(of source: ClientSource, isForPage: Bool = false) -> Refusal? {
    // A node that doesn't know the users serves no data, and its operator must be able to see why.
    let lost = users == nil ? nil : self.lost
    if lost == .login { return .usersLost }
    if !source.isDisjoint(with: [.local, .trusted]) { return nil }
    let hasUsers = users?.exist == true || lost != nil
    // Once there are users, a certificate counts only as the login of its own user.
    if !hasUsers, source.contains(.certified) || source.contains(.member) && !hasKey { return nil }
    guard let users else { return .usersUnknown }
    if !users.isDefaultOpen || users.isDefaultExplicit && !isForPage { return nil }
    return users.exist ? .untrustedWithUsers : .untrusted
  }

  /// Returns whether a client without a login may add users, even if it is refused everything else. Otherwise, a cluster that
  /// listens only at its own address could never get an admin after another user, or after it has lost its users.
  package func mayAddFirstAdministrator(_ source: ClientSource) -> Bool {
    !hasKey && users?.hasAdministrator == false && !source.isDisjoint(with: [.local, .ownMachine])
  }

  /// Returns whether a client without a login is kept from managing the cluster, whatever the rules of `default` are.
  package func barsManagement(by source: ClientSource) -> Bool {
    hasKey || lost != nil && users?.hasAdministrator != true && !mayAddFirstAdministrator(source)
  }
}

extension AnonymousAccess.Refusal {
  package static let gatewayAdvice = "Trusting a gateway or proxy trusts everybody behind it"

  /// Whether trust in the client's address would admit it.
  package var isOfAddress: Bool { self != .usersLost }

  /// Returns the cause, and the step that helps.
  ///
  /// - Parameter isEmbedded: Whether a program has started the replica, so that it has no command line.
  package func advice(for address: IPAddress?, isEmbedded: Bool = false) -> String {
    let address = address?.description ?? "this address"
    let step = isEmbedded ? "add \(address) to trustedNetworks" : "start the nodes with --trust \(address)"
    return switch self {
    case .untrusted: "\(address) is not trusted: \(step). \(Self.gatewayAdvice)"
    case .untrustedWithUsers: "\(address) is not served without a login: log in as a user"
    case .usersUnknown:
      "this node does not know the users yet, and \(address) is not trusted: try again later, or \(step)"
    case .usersLost:
      "this cluster required a login, and lost its users when all nodes restarted: add them again with raftnode user add, "
        + "on a node's own machine or with the cluster's key, and log in"
    }
  }
}
