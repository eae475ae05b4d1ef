import RaftCore
import RaftKVSupport
import RaftServer

// The node that receives a change to a user applies the rules to the latest version of that user, hashes
// passwords, and proposes the result. If the user has changed in the meantime, the node starts over. As a
// result, the log holds no passwords, and replicas don't need to parse rules.

extension ClientAuthenticator {
  private static let attemptsMax = 8
  private static let keepsChanging = UserTableError.postponed(
    .notExecuted("others keep changing the same user; try again later"))

  /// Applies the rules of `ACL SETUSER` to a user, which is created if necessary.
  ///
  /// - Returns: To `handler`, the generation with which the user's own connection stays logged in.
  func change(
    _ name: Bytes, by rules: [Bytes], as login: Login, attempts: Int = attemptsMax,
    then handler: @escaping (Result<UInt64, UserTableError>) -> Void
  ) {
    withLatestUsers(orFailing: handler) { [self] source, users in
      let owner = OwnerAuthority(of: login, among: users)
      // The log checks this too. But the error of a rule such as `<password` would already tell of another team's user.
      if let error = owner?.refusal(ofName: name) { return handler(.failure(.refused(error.text))) }
      let (former, namespace) = (users[name]?.user ?? User(name: name), owner?.namespace)
      let bytes = rules.reduce(0) { $0 + $1.count }
      // An admin's changes go before all logins, and an owner's take turns with them.
      passwords.perform(on: source.loop, from: owner == nil ? nil : login.owner, bytes: bytes) {
        () -> Result<User, UserTableError> in
        var user = former
        do throws(CommandError) { try user.apply(rules, asOwnerOf: namespace) } catch {
          return .failure(.refused(error.text))
        }
        return .success(user)
      } then: { [self] result in
        switch result {
        case nil: handler(.failure(.postponed(LoginRefusal.tooManyLogins)))
        case .failure(let error)?: handler(.failure(error))
        case .success(var user)?:
          user.note(rules: rules, by: login.user, at: source.level())
          let staysAnonymous = login.isAnonymous && user.hasNoPassword
          let change = UserChange(name: name, expected: former.generation, user: user)
          propose([change], as: login) { [self] result in
            switch result {
            case .success(let version?): handler(.success(staysAnonymous ? 0 : version))
            case .success(nil) where attempts > 1:
              self.change(name, by: rules, as: login, attempts: attempts - 1, then: handler)
            case .success(nil): handler(.failure(Self.keepsChanging))
            case .failure(let error): handler(.failure(error))
            }
          }
        }
      }
    }
  }

  /// Removes users.
  ///
  /// - Returns: To `handler`, the number of users that existed.
  func remove(
    _ names: [Bytes], as login: Login, attempts: Int = attemptsMax,
    then handler: @escaping (Result<Int, UserTableError>) -> Void
  ) {
    withLatestUsers(orFailing: handler) { [self] _, users in
      var changes: [UserChange] = []
      let owner = OwnerAuthority(of: login, among: users)
      for name in Set(names) where owner?.manages(name) != false {
        guard let user = users[name]?.user else { continue }
        changes.append(UserChange(name: name, expected: user.generation, user: nil))
      }
      guard !changes.isEmpty else { return handler(.success(0)) }
      propose(changes, as: login) { [self] result in
        switch result {
        case .success(_?): handler(.success(changes.count))
        case .success(nil) where attempts > 1:
          remove(names, as: login, attempts: attempts - 1, then: handler)
        case .success(nil): handler(.failure(Self.keepsChanging))
        case .failure(let error): handler(.failure(error))
        }
      }
    }
  }

  /// Calls back with the latest users, or passes `handler` the error.
  private func withLatestUsers<Value>(
    orFailing handler: @escaping (Result<Value, UserTableError>) -> Void,
    _ body: @escaping (ReplicaAccess, UserTable) -> Void
  ) {
    guard let source else { return handler(.failure(.postponed(LoginRefusal.unknownUsers))) }
    source.currentUsers { result in
      switch result {
      case .success(let users): body(source, users)
      case .failure(let error): handler(.failure(.failed(error)))
      }
    }
  }

  /// Proposes changes. The result is their generation, or nil if a user has changed in the meantime.
  private func propose(
    _ changes: [UserChange], as login: Login,
    then handler: @escaping (Result<UInt64?, UserTableError>) -> Void
  ) {
    source?.propose(login.marking(.users(changes))) { result in
      switch result {
      case .success(.made(let version, _)): handler(.success(version))
      case .success(.changed): handler(.success(nil))
      case .success(.replies(let replies)):
        guard case .error(let text)? = replies.first else { return handler(.success(nil)) }
        handler(.failure(.refused(text)))
      case .success(.refused(let refusal)):
        let denial: PermissionDenial =
          refusal.reason == .loginRequired ? .loginRequired : .command("acl|setuser")
        handler(.failure(.refused(denial.text)))
      case .success(.done): handler(.success(nil))
      case .failure(let error): handler(.failure(.failed(error)))
      }
    }
  }
}
