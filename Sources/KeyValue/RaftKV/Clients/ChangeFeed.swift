import RaftCore
import RaftServer

/// A receiver of the changes that the node has applied.
protocol ChangeFeedSubscriber: AnyObject, Sendable {
  /// Whether it currently needs changes.
  var isFollowing: Bool { get }

  /// Whether it gets the published messages, instead of nil, if some changes are unknown. By default, false.
  var wantsMessages: Bool { get }

  /// Receives changes.
  ///
  /// - Parameters:
  ///   - events: All changes since the last call, in log order; nil if some of them are unknown.
  ///   - first: The first revision that they can have.
  ///   - last: The revision up to which they go.
  func tell(_ events: [KeyEvent]?, from first: UInt64, through last: UInt64)

  /// Closes the connections of the clients that wait for changes, so that they turn to another node. By default,
  /// it does nothing.
  func dismissClients(because reason: String)

  /// Handles a gap in the changes, after ``tell(_:from:through:)`` has passed on the messages. By default, it does nothing.
  ///
  /// - Parameter isWhole: Whether messages are missing too.
  func didMissChanges(isWhole: Bool)

  /// Handles the end of a split, which no change announces. By default, it does nothing.
  ///
  /// - Parameters:
  ///   - isClosed: Whether a namespace has just gone to another cluster.
  ///   - revision: The revision up to which the follower has got all changes.
  func didClose(where isClosed: (Bytes) -> Bool, after revision: UInt64)
}

extension ChangeFeedSubscriber {
  var wantsMessages: Bool { false }
  func dismissClients(because reason: String) {}
  func didMissChanges(isWhole: Bool) {}
  func didClose(where isClosed: (Bytes) -> Bool, after revision: UInt64) {}
}

/// Passes the changes that the replica has applied to the followers. While there are none, it ignores
/// changes.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class ChangeFeed: @unchecked Sendable {
  static let withdrawnReason = RequestRefusal.withdrawn.message

  var followers: [any ChangeFeedSubscriber] = []
  /// The revision of the next change; nil while there are no followers.
  private var next: UInt64?
  private var isAttached = false
  private var followsSplits = false
  private var claims = NamespaceClaims()

  func dismissClients(because reason: String) {
    for follower in followers { follower.dismissClients(because: reason) }
  }

  /// Starts to pass on changes, unless it has started already. Changes applied before the start don't count.
  func start(on replica: KeyValueReplica) {
    if next == nil {
      replica.read(.position, .stale, within: nil) { [weak self] in
        if case .success(.position(let revision)) = $0 { self?.next = revision + 1 }
      }
    }
    followSplits(of: replica)
    guard !exchange(&isAttached, with: true) else { return }
    replica.alsoWhenApplied { [weak self, weak replica] in
      if let replica { self?.pass(from: replica) }
    }
  }

  /// Starts to tell the followers of namespaces that close, even while they follow no changes.
  func followSplits(of replica: KeyValueReplica) {
    guard !exchange(&followsSplits, with: true), let summary = replica.shortcuts as? KeyValueFastPaths else {
      return
    }
    claims = summary.claims
    replica.alsoWhenApplied { [weak self, weak replica] in
      guard summary.hadClaims, let self, let replica, summary.claims != claims else { return }
      // A follower must get the last changes of a namespace before it learns that there are no more.
      catchUp(with: replica)
      follow(summary.claims, of: replica)
    }
  }

  private func follow(_ present: NamespaceClaims, of replica: KeyValueReplica) {
    let former = exchange(&claims, with: present)
    guard present.latestCommitted != former.latestCommitted else { return }
    func isOwn(_ name: Bytes, in claims: NamespaceClaims) -> Bool {
      claims[name].map { $0.state == .frozen } ?? true
    }
    let revision = passedRevision(of: replica)
    for follower in followers {
      follower.didClose(where: { isOwn($0, in: former) && !isOwn($0, in: present) }, after: revision)
    }
  }

  /// Passes on the latest changes before the end of the turn, unless that would wait for the state machine.
  func catchUp(with replica: KeyValueReplica) {
    guard !replica.isMachineBusy, case .position(let revision)? = replica.shortcuts?.recall(.position),
      revision + 1 != next
    else { return }
    pass(from: replica)
  }

  /// The revision up to which the followers have got all changes; nil while there are none.
  var lastPassed: UInt64? { next.map { $0 - 1 } }

  /// Returns the revision up to which no follower will get further changes.
  func passedRevision(of replica: KeyValueReplica) -> UInt64 {
    if let lastPassed { return lastPassed }
    guard case .position(let revision)? = replica.shortcuts?.recall(.position) else { return 0 }
    return revision
  }

  private func pass(from replica: KeyValueReplica) {
    guard followers.contains(where: \.isFollowing) else {
      next = nil
      return
    }
    // Otherwise, they would wait forever, and take the silence for a lack of changes.
    guard !replica.isWithdrawn else {
      next = nil
      return dismissClients(because: Self.withdrawnReason)
    }
    replica.read(.changed(from: next ?? 0), .stale, within: nil) { [self] result in
      guard case .success(.changed(let events, let last)) = result else { return }
      let (first, isKnown) = (next ?? 0, next != nil)
      next = last + 1
      for follower in followers where follower.isFollowing {
        guard isKnown, events == nil, follower.wantsMessages else {
          follower.tell(isKnown ? events : nil, from: first, through: last)
          continue
        }
        replica.read(.messages(from: first), .stale, within: nil) {
          if case .success(.changed(let messages, _)) = $0 {
            follower.tell(messages, from: first, through: last)
            follower.didMissChanges(isWhole: messages == nil)
          }
        }
      }
    }
  }
}
