import RaftCore
import RaftStore
import RaftTransport

/// A part of a fenced node's log that the cluster after the failover lacks.
package struct LostEntries: Sendable {
  /// The last entry that both sides are known to share.
  package let shared: LogIndex
  /// The end of the node's log.
  package let last: EntryID
  /// The next entries that the node still has. They may begin later than was asked for.
  package var entries: [Entry<Bytes>] = []
}

/// What an operator does with a node that a fork has left behind: reading its lost entries, and letting it join anew.
struct FencedNodeRecovery {
  private static var lostBytesMax: Int { 4 << 20 }

  private let context: HostComponentContext
  private let forks: ForkShell
  private let disk: DiskQueue
  private let directory: String?

  init(_ context: HostComponentContext, forks: ForkShell, disk: DiskQueue, directory: String?) {
    (self.context, self.forks, self.disk, self.directory) = (context, forks, disk, directory)
  }

  private var identity: LocalIdentity { context.identity }
  private var address: String { context.address }

  /// Reads the lost entries after an index, or from their beginning.
  ///
  /// - Parameter includesShared: Whether to read earlier entries too, which may have the first parts of a lost command. A node of the
  ///   new cluster then answers too, with the entries that it has from the former one.
  func readLostEntries(
    after index: LogIndex, includesShared: Bool,
    then handler: @escaping (Result<LostEntries, MembershipError>) -> Void
  ) {
    context.loop.preconditionOnLoop()
    guard let standing = identity.fork, let node = context.running?.driver.node,
      standing.phase == .fenced || includesShared && standing.phase == .committed && !standing.latest.isSplit
    else {
      return handler(.failure(.waiting(reason: "\(address) is not fenced")))
    }
    let fork = standing.forks.first { $0.parent == identity.cluster } ?? standing.latest
    let isFenced = standing.phase == .fenced
    // The parent of a split goes on, and keeps all its entries.
    let shared =
      fork.isSplit
      ? node.lastEntry.index : isFenced ? Self.lastIndex(of: node, within: fork) : fork.base.index
    let lost = LostEntries(shared: shared, last: node.lastEntry)
    let after = max(index, includesShared ? .zero : shared, node.baseIndex)
    let through = min(
      node.lastStoredIndex(after: after, bytesAtMost: Self.lostBytesMax), isFenced ? LogIndex(.max) : shared)
    guard after < through else { return handler(.success(lost)) }
    nonisolated(unsafe) let handler = handler
    disk.use { store throws(StoreError) in
      try store.entries(after: after, through: through).map(Array.init)
    } then: { result in
      guard case .success(let entries?) = result else {
        return handler(.failure(.failed(.notExecuted(.unreadable))))
      }
      var lost = lost
      lost.entries = entries
      handler(.success(lost))
    }
  }

  /// Returns the last entry of a log that a fork's child is known to have. The log may end before the child's, or part from it.
  private static func lastIndex(of node: borrowing RaftNode<Bytes>, within fork: Fork) -> LogIndex {
    var index = min(fork.base.index, node.lastEntry.index)
    while index > fork.committed, let term = node.term(at: index) {
      if fork.includes(EntryID(term: term, index: index)) { return index }
      index = LogIndex(index.rawValue - 1)
    }
    return fork.committed
  }

  /// Makes the next start move this node's data aside, and join anew. The caller stops the replica.
  func prepareRejoin(of site: String, then handler: @escaping SiteAdministration.Handler) {
    context.loop.preconditionOnLoop()
    func refuse(_ reason: String) { handler(.failure(.waiting(reason: reason))) }
    guard site == context.options.site else {
      return refuse("\(address) belongs to the site '\(context.options.site)'")
    }
    guard identity.fork.map({ $0.phase == .fenced || $0.phase == .sealed }) == true,
      let running = context.running
    else {
      return refuse("\(address) is not fenced, and not stuck in a failover")
    }
    if let absent = forks.absentWitness {
      return refuse(
        "the failover may have committed at \(absent), which does not answer. Start that node. If it is lost for good, remove it "
          + "at the active site, and start \(address) with an empty directory")
    }
    guard let directory else {
      return refuse("\(address) has no data directory: start it with an empty store, and replace its member")
    }
    let hasSplitOff = identity.fork.map { $0.phase == .fenced && $0.latest.isSplit } == true
    let others = running.driver.configuration.members.filter { !hasSplitOff || $0.site == site }.map(
      \.address
    )
    .filter { $0 != address }
    let file = RejoinFile(replacing: identity.node, joining: others)
    nonisolated(unsafe) let handler = handler
    disk.use { _ throws(StoreError) in
      try file.write(in: directory)
    } then: {
      handler($0.mapError { .waiting(reason: "\($0)") })
    }
  }
}
