import RaftCore

extension CommandInfo {
  /// Returns the error for a request that uses a closed namespace; nil if it uses none.
  ///
  /// - Parameter isWhole: Whether nothing of the client's request has run yet.
  @inline(never)
  func closure(
    for request: Words, in namespace: Bytes, _ context: CommandContext, _ keyspace: borrowing Keyspace,
    isWhole: Bool = true
  ) -> CommandError? {
    let claims = keyspace.claims
    guard context.ownedNamespace == nil else { return claims.refusal(of: namespace, isWhole: isWhole) }
    // The child of a split is a copy as of one entry, so a flush would reach the frozen data there only by chance. And a kept copy may
    // be the only one.
    if name == "flushall" {
      return claims.preservedNames.first.flatMap { claims.refusal(of: $0, isWhole: isWhole) }
    }
    // Clients begin in database 0, even if they only publish or load code, which all namespaces share.
    guard part(for: request).touchedState == .keys || keys != .none && touchedState != .channels else {
      return nil
    }
    if let refusal = claims.refusal(of: namespace, isWhole: isWhole) { return refusal }
    guard name == "move" || name == "copy", accepts(argumentCount: request.count),
      case let target?? = UserPermissions.databases(
        of: request, self, in: namespace, among: keyspace.databaseCount
      ).last
    else { return nil }
    return claims.refusal(of: target, isWhole: isWhole)
  }
}

extension NamespaceClaims {
  /// Keeps the names and the password hashes of users that are removed because their namespaces have moved.
  mutating func remember(moved users: [User]) {
    let names = Set(users.map(\.name))
    movedUsers.removeAll { names.contains($0.name) }
    for user in users where user.isOn {
      guard let namespace = user.databases.first else { continue }
      var kept = User(name: user.name)
      (kept.flags, kept.passwords) = (user.flags.intersection(.noPassword), user.passwords)
      kept.generation = user.generation
      movedUsers.append(MovedUser(name: user.name, namespace: namespace, record: kept.encoded()))
    }
  }

  /// Returns a user that has moved to another cluster, and the error for its login.
  package func movedUser(named name: Bytes) -> (user: User, refusal: CommandError)? {
    guard let moved = movedUsers.first(where: { $0.name == name }),
      let user = try? User(decoding: moved.record)
    else { return nil }
    return refusal(of: moved.namespace).map { (user, $0) }
  }

  /// Returns whether a user may use only namespaces whose claims meet a condition.
  package func confines(_ user: User, where isMet: (Claim) -> Bool) -> Bool {
    !user.flags.contains(.allDatabases) && !user.databases.isEmpty
      && user.databases.allSatisfy { self[$0].map(isMet) == true }
  }
}
