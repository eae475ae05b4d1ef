// The declarations of version 0.2 that have changed since. The overloads are disfavored, so that a call that
// fits today's declaration gets that one, without a warning.

@_documentation(visibility: package)
extension Configuration {
  /// Creates a configuration at the lowest level.
  @available(*, deprecated, message: "use the initializer with `level`")
  @_disfavoredOverload
  public init(
    members: [Member], voters: [NodeID], outgoingVoters: [NodeID] = [], learners: [NodeID] = [],
    leaseTimeoutTicks: UInt32? = nil
  ) throws(ConfigurationError) {
    try self.init(
      members: members, voters: voters, outgoingVoters: outgoingVoters, learners: learners,
      leaseTimeoutTicks: leaseTimeoutTicks, level: 1)
  }
}

@_documentation(visibility: package)
extension Heartbeat {
  /// Creates a heartbeat that says nothing about the follower's log.
  @available(*, deprecated, message: "use the initializer with `match`")
  @_disfavoredOverload
  public init(commitIndex: LogIndex, heldByAll: LogIndex, round: UInt64) {
    self.init(commitIndex: commitIndex, heldByAll: heldByAll, round: round, match: .zero)
  }
}

@_documentation(visibility: package)
extension RequestVoteReply {
  /// Creates the reply of a node whose log is complete.
  @available(*, deprecated, message: "use the initializer with `isCertain`")
  @_disfavoredOverload
  public init(campaignTerm: Term, isPreVote: Bool, isGranted: Bool) {
    self.init(campaignTerm: campaignTerm, isPreVote: isPreVote, isGranted: isGranted, isCertain: true)
  }
}

@_documentation(visibility: package)
extension RaftNode {
  /// Processes a message whose sender's run is unknown.
  @available(*, deprecated, message: "use the method with `from`")
  @_disfavoredOverload
  public mutating func step(
    _ message: Message, entries: ArraySlice<Entry<Payload>> = [], configuration: IndexedConfiguration? = nil,
    into outputs: inout Outputs
  ) {
    step(message, entries: entries, configuration: configuration, from: 0, into: &outputs)
  }

  /// Returns the next committed entries that are durable on this node.
  @available(*, deprecated, message: "use the method with `aheadOfDisk`")
  @_disfavoredOverload
  public mutating func takeCommitted(bytesMax: Int) -> (after: LogIndex, through: LogIndex)? {
    takeCommitted(bytesMax: bytesMax, aheadOfDisk: false)
  }
}
