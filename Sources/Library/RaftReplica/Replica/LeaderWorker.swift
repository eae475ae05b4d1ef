import RaftCore
import RaftTransport

/// Work that runs only while a replica leads; see ``Replica/whileLeader(_:)``. Start it with ``work()``, or import
/// RaftService and put it into a `ServiceGroup`.
public struct LeaderWorker: Sendable {
  /// The first pause after a passing error, and the longest, in milliseconds. Each is twice the last.
  private static var pauses: ClosedRange<UInt64> { 50...5_000 }

  fileprivate let loop: EventLoop
  fileprivate let notices: ObserverBroadcaster<CheckNotice>
  fileprivate let leadership: ObserverBroadcaster<Term?>
  fileprivate let leadingTerm: @Sendable () -> Term?
  fileprivate let body: @Sendable (UInt64) async throws -> Void

  /// Runs the work once in each term in which the replica leads. Returns when the replica has stopped or the task
  /// is cancelled, and the work has ended.
  ///
  /// After a passing error of this library, such as ``ReplicaError`` or ``ChangesMissed``, the work starts again after a
  /// pause, and ``Replica/checkNotices`` names the error.
  ///
  /// - Throws: Any other error of the work, unless the replica had stopped leading by then.
  public func work() async throws {
    // A term comes again if the replica has paused serving in it.
    for await term in leadership.lossyStream(buffering: 1, withRecent: true) {
      guard !Task.isCancelled else { return }
      if let term { try await work(in: term) }
    }
  }

  private func work(in term: Term) async throws {
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask {
        for await current in leadership.lossyStream(buffering: 1, withRecent: true) where current != term {
          return
        }
      }
      group.addTask { try await runBody(in: term) }
      try await group.next()
      group.cancelAll()
    }
  }

  private func runBody(in term: Term) async throws {
    var pause = Self.pauses.lowerBound
    while !Task.isCancelled {
      let start = loop.milliseconds
      do { return try await body(term.rawValue) } catch {
        // A call fails when the leadership ends, and may do so before the cancellation arrives.
        guard !Task.isCancelled, leadingTerm() == term else { return }
        guard (error as? any PassingError)?.isPassing == true else { throw error }
        if loop.milliseconds - start > Self.pauses.upperBound { pause = Self.pauses.lowerBound }
        notices.send(
          CheckNotice(
            kind: .workerRestarted, description: "the leader's worker starts again in \(pause) ms: \(error)"))
      }
      await loop.sleep(milliseconds: pause)
      pause = min(2 * pause, Self.pauses.upperBound)
    }
  }
}

extension Replica {
  package var leadingTerm: Term? { onLoop { host.leadingTerm } }

  /// Returns a worker that runs `body` whenever this replica becomes the leader, and cancels it when the replica
  /// stops leading. By the time `body` starts, the replica has applied everything that earlier leaders committed.
  ///
  /// A leader that is suspended or cut off learns late that it was replaced, so for a while, two bodies can run.
  /// The argument of `body` is therefore a fencing token: the leader's term, which is higher for every later
  /// leader of the cluster. Send it along with each effect, and let the receiver reject tokens below the highest
  /// that it has seen. After a restore or a recovery, the token rises to about 11 digits; see
  /// <doc:RunningForMonths#Fencing-tokens>.
  public func whileLeader(_ body: @escaping @Sendable (_ fencingToken: UInt64) async throws -> Void)
    -> LeaderWorker
  {
    LeaderWorker(
      loop: loop, notices: host.observers.checks, leadership: host.observers.leadership,
      leadingTerm: { [self] in leadingTerm }, body: body)
  }
}
