import RaftStore
import RaftTransport

// Reads that wait for the disk without delaying others. Call all of this on the loop.

extension Replica {
  /// The object that says whether ``fetch(_:then:)`` pays. It stays the same for the life of the replica.
  package var readAhead: PrefetchState { host.readAhead }

  /// Starts to read those records from the disk that aren't in memory. Returns whether there are any; only then does it
  /// call `resume`, in a later turn.
  package func fetch(_ records: [PrefetchRequest], then resume: (() -> Void)? = nil) -> Bool {
    host.prefetcher.fetch(records, then: resume)
  }

  /// Accepts a read once its records are in memory, or half of its time is over. Returns a function that withdraws it.
  @inline(never)
  func fetchAndSubmit(_ waiter: ReadWaiter<Machine>, isLinearizable: Bool, within milliseconds: UInt64?) -> ()
    -> Void
  {
    let (held, begin) = (NoncopyableBox(waiter), loop.milliseconds)
    var ticket: UInt64?
    let start = { [self] in
      guard let waiter = held.open() else { return }
      let left = milliseconds.map { $0 - min($0, loop.milliseconds - begin) }
      ticket = submit(waiter, isLinearizable: isLinearizable, within: left)
    }
    let records = access.shortcuts?.wantedRecords(ofQuery: waiter.query) ?? []
    if !host.prefetcher.fetch(records, within: (milliseconds ?? .max) / 2, then: start) { start() }
    return { [host] in
      held.open()?.fail(.notExecuted(.deadline))
      host.cancel(ticket)
    }
  }
}
