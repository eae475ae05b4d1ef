import RaftCore
import RaftTransport

extension Replica {
  /// Changes the cluster's members. Call this on the leader. All `changes` take effect together
  /// (thesis §4.3). When the method returns, the change is committed and durable.
  ///
  /// - Parameters:
  ///   - changes: The changes to make.
  ///   - timeout: The timeout; defaults to the one in the options.
  /// - Throws: ``MembershipError``.
  public func changeMembers(
    _ changes: [ConfigurationChange], timeout: Duration? = nil
  ) async throws(MembershipError) {
    let milliseconds = timeout?.wholeMilliseconds
    try await call { [host] done in
      let ticket = host.members.changeMembers(changes, within: milliseconds, then: done)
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
      done(host.members.beginTransfer(to: target))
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
      host.members.replaceMember(member, at: address, then: done)
      return nil
    }
  }

  /// Permits a new node at an address to join within the next hour. Call this on the leader.
  /// ``ReplicaOptions/joiningNeedsPermission`` says which nodes need it.
  ///
  /// - Throws: ``MembershipError``.
  public func permitJoining(at address: String) async throws(MembershipError) {
    try await call { [host] done in
      done(host.members.permitJoining(at: address))
      return nil
    }
  }

  /// Whether only ``ReplicaOptions/defersBootstrap`` keeps this replica from bootstrapping a cluster.
  package var isBootstrapDeferred: Bool {
    onLoop { !host.shutdown.hasBegun && host.cluster.isBootstrapDeferred }
  }

  /// Stops the replica if ``isBootstrapDeferred``. It can't join a cluster in between.
  package func stopInsteadOfBootstrap() { onLoop { if isBootstrapDeferred { host.stop(isFailing: false) } } }

  /// Permits the nodes at some addresses to join. It does nothing unless this replica leads.
  package func permitJoiningIfLeader(at addresses: [String]) {
    onLoop { for address in addresses { _ = host.members.permitJoining(at: address) } }
  }

  /// Bootstraps the empty cluster after all, if ``isBootstrapDeferred``.
  package func resumeBootstrap() {
    onLoop { if isBootstrapDeferred { host.withCluster { $0.resumeBootstrap() } } }
  }

  /// Sets the handler for each node that dials this one as a member of another cluster. It gets that node's address, on ``loop``.
  package func whenClaimed(_ handler: @escaping @Sendable (String) -> Void) {
    onLoop { host.duplicates.whenClaimed = handler }
  }

  /// The addresses of all initial members, if this replica has bootstrapped its cluster with them since its start.
  package var bootstrappedMembers: [String] { onLoop { host.cluster.bootstrappedMembers } }

  /// Makes this replica serve nobody until it stops. It keeps its data.
  package func yieldToClaim() { onLoop { _ = host.withDriver { $0.yieldToClaim() } } }

  /// Whether this replica, which was empty at its start, has bootstrapped its cluster rather than joined it.
  package var isInitialMember: Bool { onLoop { host.cluster.founded != nil } }

  func call(
    _ begin: @escaping @Sendable (@escaping LoopCall<Void, MembershipError>.Done) -> (() -> Void)?
  ) async throws(MembershipError) {
    try await LoopCall.run(
      on: loop, ifCancelled: MembershipError.failed(.notExecuted(.deadline)),
      orElse: .failed(.unknown(.deadline)), begin)
  }

  // MARK: - For code on the replica's loop

  /// Permits a new node to join, like ``permitJoining(at:)``.
  package func beginPermission(at address: String) -> Result<Void, MembershipError> {
    onLoop { host.members.permitJoining(at: address) }
  }

  /// Replaces a member, like ``replaceMember(_:at:)``. Call this on ``loop``, which also runs the handler.
  public func replaceMember(
    _ member: NodeID, at address: String, then handler: @escaping (Result<Void, MembershipError>) -> Void
  ) {
    host.members.replaceMember(member, at: address, then: handler)
  }

  /// Returns the member to remove, demote, or replace, given its address or ID. If a new node runs at the
  /// address of a member that is gone, returns the member, not the new node.
  package func departingMember(named name: String) -> NodeID? {
    onLoop { host.members.departingMember(named: name) }
  }

  /// Changes the cluster's members, like ``changeMembers(_:timeout:)``. Call this on ``loop``, which also runs
  /// the handler.
  package func changeMembers(
    _ changes: [ConfigurationChange], within milliseconds: UInt64?,
    then handler: @escaping (Result<Void, MembershipError>) -> Void
  ) {
    host.members.changeMembers(changes, within: milliseconds, then: handler)
  }

  /// Starts transferring leadership, like ``transferLeadership(to:)``.
  package func beginTransfer(to target: NodeID?) -> Result<Void, MembershipError> {
    onLoop { host.members.beginTransfer(to: target) }
  }
}
