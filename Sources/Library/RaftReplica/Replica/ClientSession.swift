import RaftCore

/// A client session (thesis §6.3). Each call of `propose` runs its command at most once, although the session
/// may send it several times. A second call is a new command, even after the first has failed. To retry a call, use an
/// idempotency key instead; see <doc:CommandsAndRetries>.
///
/// The cluster remembers the outcome of each command until a later command acknowledges it. If a session
/// stays idle while many others are active, the cluster may drop it. Its commands then fail with
/// `session_expired`.
public actor ClientSession<Machine: StateMachine> {
  /// The session's ID, assigned by the cluster.
  public nonisolated let id: UInt64
  let replica: Replica<Machine>
  private var lastSequence: UInt64 = 0
  /// Sequence numbers of the commands whose outcome hasn't arrived yet, in ascending order.
  private var unacknowledged: [UInt64] = []

  init(replica: Replica<Machine>, id: UInt64) {
    self.replica = replica
    self.id = id
  }

  /// Runs a command at most once. If the outcome is unknown, sends it up to `attempts` times.
  ///
  /// - Parameters:
  ///   - command: The command to run.
  ///   - attempts: The maximum number of times to send it.
  ///   - timeout: The timeout for each attempt.
  /// - Throws: The ``ReplicaError`` of the last attempt. After `.unknown`, the command may still have run,
  ///   and another call would run it again.
  public func propose(
    _ command: Machine.Command, attempts: Int = 5, timeout: Duration? = nil
  ) async throws(ReplicaError) -> Machine.Outcome {
    lastSequence += 1
    let sequence = lastSequence
    unacknowledged.append(sequence)
    defer { unacknowledged.removeAll { $0 == sequence } }
    var mayHaveRun = false
    for attempt in 1... {
      let stamp = SessionStamp(
        session: id, sequence: sequence, lowestUnacknowledged: unacknowledged.first ?? sequence)
      do {
        return try await replica.propose(command, stamp: stamp, within: timeout?.wholeMilliseconds)
      } catch {
        mayHaveRun = mayHaveRun || error.mayHaveRun
        // All copies of a skipped command are skipped, so none has run.
        if error == .notExecuted(.skipped) { throw error }
        let isFinal =
          error.reason == .sessionExpired || error.reason == .stopping || error.reason == .tooLarge
          || Task.isCancelled
        guard !isFinal, attempt < attempts else {
          throw mayHaveRun ? .unknown(error.reason) : error
        }
      }
    }
    throw .unknown(.deadline)
  }

  /// Ends the session. The cluster then forgets it.
  public func close(timeout: Duration? = nil) async throws(ReplicaError) {
    try await replica.closeSession(id, within: timeout?.wholeMilliseconds)
  }
}
