import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

/// The queries that run on frozen views, and their threads.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class BackgroundQueryRunner: @unchecked Sendable {
  private var idle: [EventLoop] = []
  /// The queries at work. They may outlast the driver.
  private var running: [(ticket: UInt64, query: BackgroundQueryHandle)] = []
  /// The tickets of the reads whose clients have disconnected.
  private var disconnected: Set<UInt64> = []
  private let loop: EventLoop
  private let budget: MemoryBudget?

  init(loop: EventLoop, budget: MemoryBudget?) {
    self.loop = loop
    self.budget = budget
  }

  /// The number of queries at work.
  var count: Int { running.count }

  /// Runs a query on another thread. Then releases the query and its view, and calls the handler on the loop with the
  /// view's failure.
  func start(
    _ frozen: NoncopyableBox<(@Sendable () -> Void, MachineStateView?)>, as long: BackgroundQueryHandle,
    ticket: UInt64,
    then handler: @escaping @Sendable (StoreError?) -> Void
  ) {
    let thread =
      idle.popLast() ?? EventLoop.inBackground(label: "raftnode.read", isAwaited: true, beside: loop)
    running.append((ticket, long))
    thread.async { [self] in
      let failure = frozen.open().flatMap { query, view -> StoreError? in
        if let budget { budget.reading(long.work, query) } else { query() }
        return view?.failure
      }
      loop.async { [self] in
        idle.append(thread)
        running.removeAll { $0.query === long }
        handler(failure)
        budget?.end(long.work)
      }
    }
  }

  /// Stops the query of a read, if it runs on a view.
  func abandon(_ ticket: UInt64) {
    for read in running where read.ticket == ticket { read.query.abandon() }
  }

  var hasDisconnectedClients: Bool { !disconnected.isEmpty }

  /// Records that the client of a read has disconnected.
  func noteDisconnect(of ticket: UInt64) { disconnected.insert(ticket) }

  /// Returns the pending reads whose clients have disconnected, and forgets those that have ended.
  func disconnectedReads(isPending: (UInt64) -> Bool) -> Set<UInt64> {
    disconnected = disconnected.filter(isPending)
    return disconnected
  }
}
