import RaftCore
import RaftKV

/// The rules of access that must hold in a cluster with the users of ``TeamGenerator``.
struct TeamRules {
  let users: UserTable

  /// Checks that the log runs no call that a node would deny, and that the owner has granted nothing that it lacks.
  func check(_ call: KeyValueCall, by login: Login, reply: Reply) throws(FuzzFailure) {
    guard let denial = denial(of: call, to: login), denial != .tooMuchWork else { return }
    guard case .error = reply else {
      throw FuzzFailure(reason: "a node denies a call for its \(denial.reason), but the log runs it")
    }
    try RESPReplyValidator.check([
      .error(denial.text(for: login.user)), .bulk(Bytes(denial.dryRunText(for: login.user).utf8)),
    ])
    guard login != TeamGenerator.owner || self.denial(of: call, to: TeamGenerator.teammate) != nil else {
      throw FuzzFailure(reason: "a user may do more than the owner who has added it")
    }
  }

  /// Checks that a client without a login learns of no change in the namespace of an owner.
  func check(_ events: [KeyEvent]) throws(FuzzFailure) {
    let guest = users.userPermissions(of: .anonymous)
    let owned = events.filter { $0.namespace.map(users.ownedNamespaces.contains) ?? false }
    if owned.contains(where: guest.maySee) { throw FuzzFailure(reason: "a guest sees a change of a team") }
  }

  /// Checks that the owner can log in until its namespace has moved, and then learns where it is.
  func checkOwner(after phase: Split.Phase, _ claims: NamespaceClaims) throws(FuzzFailure) {
    guard !claims.isPruning else { return }
    let (isThere, hasMoved) = (
      users.entry(for: TeamGenerator.owner) != nil, claims.movedUser(named: TeamGenerator.owner.user) != nil
    )
    guard hasMoved == (phase == .moved), isThere != hasMoved else {
      throw FuzzFailure(reason: "after \(phase), the owner is \(isThere ? "there" : "gone")")
    }
  }

  private func denial(of call: KeyValueCall, to login: Login) -> PermissionDenial? {
    guard let info = call.info, info.accepts(argumentCount: call.arguments.count) else { return nil }
    return users.userPermissions(of: login).denial(of: call.arguments, info, in: call.namespace)
  }
}
