import RaftCore

// The calls and options of a replica, with times as `Duration`.

extension Replica {
  /// Waits until the replica can serve requests, like ``ready()``.
  ///
  /// - Throws: `.notExecuted(.deadline)` after the timeout.
  public func ready(timeout: Duration) async throws(ReplicaError) {
    try await ready(within: timeout.wholeMilliseconds)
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

extension ReplicaOptions {
  /// The timeout for requests. Default 10 seconds.
  public var requestTimeout: Duration {
    get { .milliseconds(requestMilliseconds) }
    set { requestMilliseconds = newValue.wholeMilliseconds }
  }

  /// The value of ``electionMilliseconds``.
  public var electionTimeout: Duration {
    get { .milliseconds(electionMilliseconds) }
    set { electionMilliseconds = Int(newValue.wholeMilliseconds) }
  }

  /// The time after which a silent member is reported as unreachable. While its connection is open, the minimum is
  /// 600 milliseconds. Default 1 second.
  public var unreachableTimeout: Duration {
    get { .milliseconds(unreachableMilliseconds) }
    set { unreachableMilliseconds = newValue.wholeMilliseconds }
  }

  /// The time for which a stopping leader waits for its transfer and for pending requests. Default 2 seconds.
  public var transferTimeout: Duration {
    get { .milliseconds(handoverMilliseconds) }
    set { handoverMilliseconds = newValue.wholeMilliseconds }
  }

  /// The time that a leaving node waits for its removal. Default 10 seconds.
  public var leaveTimeout: Duration {
    get { .milliseconds(leaveMilliseconds) }
    set { leaveMilliseconds = newValue.wholeMilliseconds }
  }

  /// The time after which a leader removes a silent member, 1 second or more. The default, nil, leaves that to operators.
  public var removeAbsentTimeout: Duration? {
    get { removeAbsentMilliseconds.map { .milliseconds($0) } }
    set { removeAbsentMilliseconds = newValue?.wholeMilliseconds }
  }
}
