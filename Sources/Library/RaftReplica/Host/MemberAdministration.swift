import RaftCore
import RaftTransport

/// The changes of members and of leadership that an operator or a program asks for.
final class MemberAdministration {
  private let context: HostComponentContext
  private let measurements: ReplicaMetricsStorage

  init(_ context: HostComponentContext, measurements: ReplicaMetricsStorage) {
    self.context = context
    self.measurements = measurements
  }

  /// Permits a new node at `address` to join within the next hour.
  func permitJoining(at address: String) -> Result<Void, MembershipError> {
    context.loop.preconditionOnLoop()
    if let obstacle = obstacleToLeading { return .failure(obstacle) }
    context.withCluster { $0.permitJoining(at: address) }
    return .success(())
  }

  /// Returns the member to remove, demote, or replace, given its ID or address.
  func departingMember(named name: String) -> NodeID? {
    context.loop.preconditionOnLoop()
    return context.withCluster { $0.departingMember(named: name) } ?? nil
  }

  func replaceMember(
    _ old: NodeID, at address: String, then handler: @escaping (Result<Void, MembershipError>) -> Void
  ) {
    context.loop.preconditionOnLoop()
    if let obstacle = obstacleToLeading { return handler(.failure(obstacle)) }
    let changes = context.withCluster { cluster in
      Result { () throws(MembershipError) in try cluster.replace(old, at: address) }
    }
    switch changes {
    case nil: handler(.failure(.failed(.notExecuted(.notReady))))
    case .failure(let error): handler(.failure(error))
    case .success([]): handler(.success(()))
    case .success(let changes):
      changeMembers(changes, within: nil) { result in handler(result.mapError(\.untilLater)) }
    }
  }

  /// Starts a change. Returns its ticket, or nil if it has ended already.
  @discardableResult
  func changeMembers(
    _ changes: [ConfigurationChange], sites: SitePolicy? = nil, within milliseconds: UInt64?,
    then handler: @escaping (Result<Void, MembershipError>) -> Void
  ) -> UInt64? {
    context.loop.preconditionOnLoop()
    let configuration = context.running?.driver.configuration
    let ofSites = configuration.flatMap { $0.with(sites ?? $0.sites).obstacleOfSites(to: changes) }
    if let obstacle = obstacleToLeading ?? ofSites.map(MembershipError.waiting) {
      handler(.failure(obstacle))
      return nil
    }
    let begun = context.withDriver { driver in
      Result { () throws(ConfigurationChangeError) in
        try driver.changeConfiguration(changes, sites: sites, deadline: driver.deadline(in: milliseconds))
      }
    }
    switch begun {
    case .success(let ticket):
      context.inputs?.whenEnded(ticket) { handler($0.mapError(MembershipError.failed)) }
    case .failure(.changesNothing): handler(.success(()))
    case .failure(let error): handler(.failure(.refused(error)))
    case nil: handler(.failure(.failed(.notExecuted(.notReady))))
    }
    return try? begun?.get()
  }

  func beginTransfer(to target: NodeID?) -> Result<Void, MembershipError> {
    context.loop.preconditionOnLoop()
    if let obstacle = obstacleToLeading { return .failure(obstacle) }
    measurements.harm.transferredAt = context.loop.milliseconds
    guard let target else {
      let isBegun = context.withDriver { $0.handOver() } ?? false
      return isBegun ? .success(()) : .failure(.notTransferred(.notAVoter))
    }
    let begun = context.withDriver { driver in
      Result { () throws(TransferError) in try driver.transferLeadership(to: target) }
    }
    return begun?.mapError(MembershipError.notTransferred) ?? .failure(.failed(.notExecuted(.notReady)))
  }

  var obstacleToLeading: MembershipError? {
    guard let node = context.running?.driver.node, !context.isStopped else {
      return .failed(.notExecuted(.notReady))
    }
    if node.isLeader { return nil }
    return .notLeader(address: node.leader.flatMap { node.configuration.member($0)?.address })
  }
}
