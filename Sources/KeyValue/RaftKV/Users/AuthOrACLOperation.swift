import RaftCore
import RaftServer
import RaftTransport

/// An operation in handling a request that needs the list of users.
package enum AuthOrACLOperation: Hashable, Sendable {
  /// Makes sure that the node knows the latest users before it rejects a request.
  case confirm
  /// Checks a password.
  case logIn(Credentials)
  /// Lists the users.
  case users
  /// Applies rules to a user.
  case change(Bytes, rules: [Bytes])
  /// Removes users.
  case remove([Bytes])
}

/// The reason why users could not be listed or changed.
package enum UserTableError: Error, Hashable, Sendable {
  /// The request is invalid or forbidden. The text is the same as in Redis.
  case refused(String)
  /// The node can't make the change now.
  case postponed(TransientFailure)
  /// The cluster did not make the change, or the outcome is unknown.
  case failed(ReplicaError)

}

/// The result of an ``AuthOrACLOperation``.
package enum UserTableResult {
  case confirmed
  /// The node could not make sure that it knows the latest users.
  case unconfirmed
  case loggedIn(Result<Login, LoginRefusal>)
  case users(Result<UserTable, UserTableError>)
  /// The new generation of the user.
  case changed(Result<UInt64, UserTableError>)
  /// The number of removed users.
  case removed(Result<Int, UserTableError>)
}

extension AuthOrACLOperation {
  fileprivate var isRemoval: Bool { if case .remove = self { true } else { false } }
}

extension UserPermissions {
  fileprivate var mayListUsers: Bool {
    ["acl|list", "acl|users", "acl|getuser", "acl|dryrun"].contains {
      allows($0) || managesNamespace(with: $0)
    }
  }
}

extension ClientAuthenticator {
  /// Runs an operation for a client.
  func carryOut(
    _ operation: AuthOrACLOperation, as login: Login, from client: StreamConnection,
    then handler: @escaping (UserTableResult) -> Void
  ) {
    switch operation {
    case .change, .remove:
      guard barsManagement(by: login, on: client) else { break }
      let refusal = UserTableError.refused(PermissionDenial.command("acl|setuser").text)
      return handler(operation.isRemoval ? .removed(.failure(refusal)) : .changed(.failure(refusal)))
    default: break
    }
    switch operation {
    case .confirm: confirm { handler($0 ? .confirmed : .unconfirmed) }
    case .logIn(let credentials): logIn(credentials, from: client) { handler(.loggedIn($0)) }
    case .users:
      guard let source else { return handler(.users(.success(UserTable()))) }
      source.currentUsers { result in
        // The node may not have known the users earlier.
        handler(
          .users(
            result.mapError { .failed($0) }.flatMap { users in
              guard let entry = users.entry(for: login) else {
                return .failure(.refused(PermissionDenial.loginRequired.text))
              }
              return entry.userPermissions.mayListUsers
                ? .success(users) : .failure(.refused(PermissionDenial.command("acl").text))
            }))
      }
    case .change(let name, let rules): change(name, by: rules, as: login) { handler(.changed($0)) }
    case .remove(let names): remove(names, as: login) { handler(.removed($0)) }
    }
  }

  /// Waits until this node has applied all acknowledged changes to users, or until that fails.
  ///
  /// Counter-example to calling a request for data forbidden after a failure: the node is catching up, and the user has
  /// long been given that right. The client gives up, although any other node would serve it.
  func confirm(then handler: @escaping (_ isCurrent: Bool) -> Void) {
    guard let source else { return handler(true) }
    source.currentUsers { if case .success = $0 { handler(true) } else { handler(false) } }
  }
}
