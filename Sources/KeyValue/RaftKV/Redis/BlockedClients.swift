import DequeModule
import RaftCore
import RaftServer

/// The clients of a node that wait for a list or a sorted set to get members. When that happens, the node
/// wakes the client that has waited longest, and that client's command runs again. The log decides between
/// clients of different nodes: the first command in the log gets the element.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class BlockedClients: ChangeFeedSubscriber, @unchecked Sendable {
  /// A waiting client.
  final class Waiter {
    fileprivate let awaited: AwaitedKeys
    /// Its position in the order of arrival.
    fileprivate var number: UInt64 = 0
    private let notify: () -> Void
    fileprivate var isWoken = false
    /// The key whose element it was last woken for.
    fileprivate var cause: Bytes?
    fileprivate var isOver = false

    fileprivate init(_ awaited: AwaitedKeys, _ wake: @escaping () -> Void) {
      (self.awaited, notify) = (awaited, wake)
    }

    /// Wakes the client, unless it is already awake.
    fileprivate func wake() {
      guard !isWoken else { return }
      isWoken = true
      notify()
    }
  }

  private struct WaitQueueKey: Hashable {
    let namespace: Bytes
    let key: Bytes
  }

  private var lines: [WaitQueueKey: Deque<Waiter>] = [:]
  private var lastNumber: UInt64 = 0
  /// The number of waiting clients.
  private(set) var count = 0
  /// The number of those that read for a consumer group.
  private var groupCount = 0

  /// The number of commands in progress that may have to wait.
  ///
  /// Counter-example to following changes only once a client waits: a BLPOP finds nothing, and an LPUSH is
  /// applied right after it, before the BLPOP is answered. The client would never learn of the element.
  var askingCount = 0

  /// The number of keys that clients wait for.
  var keyCount: Int { lines.count }

  var isFollowing: Bool { count > 0 || askingCount > 0 }

  /// Adds a client to the end of the queue.
  func begin(_ awaited: AwaitedKeys, wake: @escaping () -> Void) -> Waiter {
    let waiter = Waiter(awaited, wake)
    lastNumber += 1
    waiter.number = lastNumber
    count += 1
    if awaited.isForGroup { groupCount += 1 }
    for key in awaited.keys {
      lines[WaitQueueKey(namespace: awaited.namespace, key: key), default: []].append(waiter)
    }
    return waiter
  }

  /// Continues to wait after a client was woken in vain.
  func goOn(_ waiter: Waiter) { waiter.isWoken = false }

  /// Stops waiting.
  ///
  /// - Parameter isServed: Whether the client got an element. If it was woken but got none, the next client
  ///   gets its turn.
  func end(_ waiter: Waiter, isServed: Bool) {
    guard !waiter.isOver else { return }
    waiter.isOver = true
    count -= 1
    if waiter.awaited.isForGroup { groupCount -= 1 }
    for key in waiter.awaited.keys {
      let place = WaitQueueKey(namespace: waiter.awaited.namespace, key: key)
      lines[place]?.removeAll { $0 === waiter }
      if lines[place]?.isEmpty == true { lines[place] = nil }
      // A client with several keys may have been woken for one key and taken from another.
      let mayRemain = !isServed || waiter.awaited.keys.count > 1 && waiter.cause == key
      // Reading for a group doesn't change the key, so no event tells the next consumer about further entries.
      guard waiter.isWoken, mayRemain || waiter.awaited.isForGroup else { continue }
      let next = wakeFirst(at: place, waiter.awaited.kind, of: waiter.awaited.group)
      // Further entries may have been released, which that consumer doesn't take.
      if waiter.awaited.claims, next?.awaited.claims == false {
        wakeFirst(at: place, .stream, of: waiter.awaited.group, onlyClaiming: true)
      }
    }
  }

  /// Wakes one consumer of each group, and all other readers of a stream.
  ///
  /// Counter-example to waking all consumers: 500 workers wait, and each job causes 500 writes to the log.
  private func wakeReaders(at place: WaitQueueKey, onlyClaiming: Bool = false) {
    var groups: Set<Bytes> = []
    for waiter in lines[place] ?? [] where waiter.awaited.kind == .stream && !waiter.isWoken {
      guard waiter.awaited.claims || !onlyClaiming else { continue }
      if waiter.awaited.group.map({ groups.insert($0).inserted }) ?? true { waiter.wake() }
    }
  }

  /// Wakes the readers of consumer groups whose stream or group may be gone, so that they get an error.
  private func wakeGroups(after event: KeyEvent) {
    var places = [WaitQueueKey(namespace: event.namespace ?? [], key: event.key)]
    switch event.content {
    case .published: return
    case .put(let record): if StoredValue.Header(record)?.kind == .stream { return }
    case .cleared: places = lines.keys.filter { event.namespace == nil || $0.namespace == event.namespace }
    // A waiter that tried again would create the consumer that was just removed.
    case .groupChanged:
      if event.command == "xnack" { return wakeReaders(at: places[0], onlyClaiming: true) }
      if event.command == "xgroup-createconsumer" || event.command == "xgroup-delconsumer" { return }
    case .deleted, .expired: break
    }
    for place in places {
      for waiter in lines[place] ?? [] where waiter.awaited.isForGroup { waiter.wake() }
    }
  }

  @discardableResult
  private func wakeFirst(
    at place: WaitQueueKey, _ kind: StoredValue.Kind, of group: Bytes? = nil, onlyClaiming: Bool = false
  ) -> Waiter? {
    guard
      let waiter = lines[place]?.first(where: {
        !$0.isWoken && $0.awaited.kind == kind && $0.awaited.group == group
          && ($0.awaited.claims || !onlyClaiming)
      })
    else { return nil }
    waiter.cause = place.key
    waiter.wake()
    return waiter
  }

  func tell(_ events: [KeyEvent]?, from first: UInt64, through last: UInt64) {
    guard let events else {
      // The order of a dictionary differs between runs, and a simulation must repeat.
      for waiter in lines.values.flatMap({ $0 }).sorted(by: { $0.number < $1.number }) { waiter.wake() }
      return
    }
    for event in events {
      if groupCount > 0 { wakeGroups(after: event) }
      guard case .put(let record) = event.content, let namespace = event.namespace,
        let kind = StoredValue.Header(record)?.kind, kind.isCollection
      else { continue }
      let place = WaitQueueKey(namespace: namespace, key: event.key)
      if kind == .stream { wakeReaders(at: place) } else { wakeFirst(at: place, kind) }
    }
  }
}
