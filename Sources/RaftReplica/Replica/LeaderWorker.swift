import RaftCore

/// Work that runs only while a replica leads; see ``Replica/whileLeader(_:)``. Start it with ``work()``, or import
/// RaftService and put it into a `ServiceGroup`.
public struct LeaderWorker: Sendable {
  fileprivate let leadership: ObserverBroadcaster<Term?>
  fileprivate let leadingTerm: @Sendable () -> Term?
  fileprivate let body: @Sendable (UInt64) async throws -> Void

  /// Runs the work once in each term in which the replica leads. Returns when the replica has stopped or the task
  /// is cancelled, and the work has ended.
  ///
  /// - Throws: The error of the work, unless the replica had stopped leading by then.
  public func work() async throws {
    var last: Term?
    for await term in leadership.lossyStream(buffering: 1, withRecent: true) where term != last {
      guard !Task.isCancelled else { return }
      last = term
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
      group.addTask {
        do {
          try await body(term.rawValue)
        } catch {
          // A call fails when the leadership ends, and may do so before the cancellation arrives.
          if !Task.isCancelled, leadingTerm() == term { throw error }
        }
      }
      try await group.next()
      group.cancelAll()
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
      leadership: host.observers.leadership, leadingTerm: { [self] in leadingTerm },
      body: body)
  }
}
