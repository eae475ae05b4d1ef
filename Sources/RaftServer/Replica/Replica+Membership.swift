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
  /// The member can't be replaced yet, for the given reason. Try again later. Nothing has changed.
  case waiting(reason: String)
  /// The node can't respond now, or it is unknown whether the change was made.
  case failed(ReplicaError)

  /// A description for logs.
  public var description: String {
    switch self {
    case .notLeader(let address):
      "only the leader changes the members" + (address.map { "; it is at \($0)" } ?? "")
    case .refused(let error): error.description
    case .unknownMember: "no member has this address or id"
    case .notTransferred(let error): error.description
    case .waiting(let reason): reason
    case .failed(let error): error.description
    }
  }
}

extension Replica {
  /// Changes the cluster's members. Call this on the leader. All `changes` take effect together
  /// (thesis §4.3). When the method returns, the change is committed and durable.
  ///
  /// - Parameters:
  ///   - changes: The changes to make.
  ///   - milliseconds: The timeout; defaults to the one in the options.
  /// - Throws: ``MembershipError``.
  public func changeMembers(
    _ changes: [ConfigurationChange], within milliseconds: UInt64? = nil
  ) async throws(MembershipError) {
    try await call { [host] done in
      let ticket = host.changeMembers(changes, within: milliseconds, then: done)
      return { host.cancel(ticket) }
    }
  }

  /// Starts transferring leadership (thesis §3.10). Call this on the leader. To find out whether another node
  /// took over, check the status.
  ///
  /// - Parameter target: The next leader; nil selects the most suitable voter.
  /// - Throws: ``MembershipError``.
  public func transferLeadership(to target: NodeID? = nil) async throws(MembershipError) {
    try await call { [host] done in
      done(host.beginTransfer(to: target))
      return nil
    }
  }

  /// Replaces a member with the node at an address, in a single change. Call this on the leader and repeat it
  /// until it succeeds, because each request is valid for ten seconds. If a new node runs at the member's own
  /// address, `address` may be that address.
  ///
  /// - Throws: ``MembershipError``; ``MembershipError/waiting(reason:)`` while no node at the address is able
  ///   to vote.
  public func replaceMember(_ member: NodeID, at address: String) async throws(MembershipError) {
    try await call { [host] done in
      host.replaceMember(member, at: address, then: done)
      return nil
    }
  }

  /// Permits a new node at an address to join within the next hour. Call this on the leader. It is needed
  /// only with ``ReplicaOptions/joiningNeedsPermission``. Returning members need no permission.
  ///
  /// - Throws: ``MembershipError``.
  public func permitJoining(at address: String) async throws(MembershipError) {
    try await call { [host] done in
      done(host.permitJoining(at: address))
      return nil
    }
  }

  private func call(
    _ begin: @escaping @Sendable (@escaping LoopCall<Void, MembershipError>.Done) -> (() -> Void)?
  ) async throws(MembershipError) {
    try await LoopCall.run(
      on: loop, ifCancelled: MembershipError.failed(.notExecuted(.deadline)),
      orElse: .failed(.unknown(.deadline)), begin)
  }

  // MARK: - For code on the replica's loop

  /// Permits a new node to join, like ``permitJoining(at:)``.
  public func beginPermission(at address: String) -> Result<Void, MembershipError> {
    onLoop { host.permitJoining(at: address) }
  }

  /// Replaces a member, like ``replaceMember(_:at:)``. Call this on ``loop``, which also runs the handler.
  public func replaceMember(
    _ member: NodeID, at address: String, then handler: @escaping (Result<Void, MembershipError>) -> Void
  ) {
    host.replaceMember(member, at: address, then: handler)
  }

  /// Returns the member to remove, demote, or replace, given its address or ID. If a new node runs at the
  /// address of a member that is gone, returns the member, not the new node.
  public func departingMember(named name: String) -> NodeID? { onLoop { host.departingMember(named: name) } }

  /// Changes the cluster's members, like ``changeMembers(_:within:)``. Call this on ``loop``, which also runs
  /// the handler.
  public func changeMembers(
    _ changes: [ConfigurationChange], within milliseconds: UInt64?,
    then handler: @escaping (Result<Void, MembershipError>) -> Void
  ) {
    host.changeMembers(changes, within: milliseconds, then: handler)
  }

  /// Starts transferring leadership, like ``transferLeadership(to:)``.
  public func beginTransfer(to target: NodeID?) -> Result<Void, MembershipError> {
    onLoop { host.beginTransfer(to: target) }
  }
}

extension ReplicaHost {
  /// Starts a change. Returns its ticket, or nil if it has ended already.
  @discardableResult
  func changeMembers(
    _ changes: [ConfigurationChange], within milliseconds: UInt64?,
    then handler: @escaping (Result<Void, MembershipError>) -> Void
  ) -> UInt64? {
    loop.preconditionOnLoop()
    if let obstacle = obstacleToLeading {
      handler(.failure(obstacle))
      return nil
    }
    let begun = withDriver { driver in
      Result { () throws(ConfigurationChangeError) in
        try driver.changeConfiguration(changes, deadline: driver.deadline(in: milliseconds))
      }
    }
    switch begun {
    case .success(let ticket): whenEnded(ticket) { handler($0.mapError(MembershipError.failed)) }
    case .failure(.changesNothing): handler(.success(()))
    case .failure(let error): handler(.failure(.refused(error)))
    case nil: handler(.failure(.failed(.notExecuted(.notReady))))
    }
    return try? begun?.get()
  }

  func beginTransfer(to target: NodeID?) -> Result<Void, MembershipError> {
    loop.preconditionOnLoop()
    if let obstacle = obstacleToLeading { return .failure(obstacle) }
    guard let target else {
      let isBegun = withDriver { $0.handOver() } ?? false
      return isBegun ? .success(()) : .failure(.notTransferred(.notAVoter))
    }
    let begun = withDriver { driver in
      Result { () throws(TransferError) in try driver.transferLeadership(to: target) }
    }
    return begun?.mapError(MembershipError.notTransferred) ?? .failure(.failed(.notExecuted(.notReady)))
  }

  var obstacleToLeading: MembershipError? {
    guard let node = running?.driver.node, !isStopped else { return .failed(.notExecuted(.notReady)) }
    if node.isLeader { return nil }
    return .notLeader(address: node.leader.flatMap { node.configuration.member($0)?.address })
  }
}
