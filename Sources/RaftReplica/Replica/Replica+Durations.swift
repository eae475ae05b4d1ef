import RaftCore

// The calls and options of a replica, with times as `Duration`.

extension Replica {
  /// Runs a command on all replicas, like ``propose(_:within:)``.
  public func propose(_ command: Machine.Command, timeout: Duration) async throws(ReplicaError)
    -> Machine.Outcome
  {
    try await propose(command, within: timeout.wholeMilliseconds)
  }

  /// Queries the state machine, like ``read(_:_:within:)``.
  @_disfavoredOverload
  public func read(
    _ query: Machine.Query, _ consistency: ReadConsistency = .linearizable, timeout: Duration
  ) async throws(ReplicaError) -> Machine.Answer {
    try await read(query, consistency, within: timeout.wholeMilliseconds)
  }

  /// Waits until the replica can serve requests, like ``ready()``.
  ///
  /// - Throws: `.notExecuted(.deadline)` after the timeout.
  public func ready(timeout: Duration) async throws(ReplicaError) {
    try await ready(within: timeout.wholeMilliseconds)
  }

  /// Opens a client session, like ``openSession(within:)``.
  public func openSession(timeout: Duration) async throws(ReplicaError) -> ClientSession<Machine> {
    try await openSession(within: timeout.wholeMilliseconds)
  }

  /// Changes the cluster's members, like ``changeMembers(_:within:)``.
  public func changeMembers(_ changes: [ConfigurationChange], timeout: Duration) async throws(MembershipError)
  {
    try await changeMembers(changes, within: timeout.wholeMilliseconds)
  }

  /// Stops the replica like ``stop()``, but waits at most `timeout` for pending requests and the next leader.
  ///
  /// If a command or query still runs a second after that, the call returns without it. The directory then stays locked until
  /// the machine returns. To wait for that, call ``stop()``. The timeout doesn't cover storing the state, which for a state in
  /// memory takes a whole snapshot.
  public func stop(timeout: Duration) async {
    await end(awaitsMachine: false) { [host] in
      host.stop(within: timeout.wholeMilliseconds, awaitsMachine: false, then: $0)
    }
  }
}

extension ClientSession {
  /// Runs a command at most once, like ``propose(_:attempts:within:)``. The timeout is for each attempt.
  public func propose(
    _ command: Machine.Command, attempts: Int = 5, timeout: Duration
  ) async throws(ReplicaError) -> Machine.Outcome {
    try await propose(command, attempts: attempts, within: timeout.wholeMilliseconds)
  }

  /// Ends the session, like ``close(within:)``.
  public func close(timeout: Duration) async throws(ReplicaError) {
    try await close(within: timeout.wholeMilliseconds)
  }
}

extension ReplicaOptions {
  /// The value of ``requestMilliseconds``.
  public var requestTimeout: Duration {
    get { .milliseconds(requestMilliseconds) }
    set { requestMilliseconds = newValue.wholeMilliseconds }
  }

  /// The value of ``electionMilliseconds``.
  public var electionTimeout: Duration {
    get { .milliseconds(electionMilliseconds) }
    set { electionMilliseconds = Int(newValue.wholeMilliseconds) }
  }

  /// The value of ``unreachableMilliseconds``.
  public var unreachableTimeout: Duration {
    get { .milliseconds(unreachableMilliseconds) }
    set { unreachableMilliseconds = newValue.wholeMilliseconds }
  }

  /// The time for which a stopping leader waits for its transfer and for pending requests.
  public var transferTimeout: Duration {
    get { .milliseconds(handoverMilliseconds) }
    set { handoverMilliseconds = newValue.wholeMilliseconds }
  }

  /// The value of ``leaveMilliseconds``.
  public var leaveTimeout: Duration {
    get { .milliseconds(leaveMilliseconds) }
    set { leaveMilliseconds = newValue.wholeMilliseconds }
  }

  /// The value of ``removeAbsentMilliseconds``.
  public var removeAbsentTimeout: Duration? {
    get { removeAbsentMilliseconds.map { .milliseconds($0) } }
    set { removeAbsentMilliseconds = newValue?.wholeMilliseconds }
  }
}
