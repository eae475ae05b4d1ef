import RaftCore
import RaftServer
import RaftTransport

/// The state shared by a node's JSON handlers: the clients that watch changes, and the refresh of the data's
/// age.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class SharedJSONClientState: ChangeFeedSubscriber, @unchecked Sendable {
  let options: JSONProtocolOptions
  private var watchesMax: Int { options.watchesMax }
  private var lastNumber: UInt64 = 0
  /// The clients with watches. Each stays alive while it has any, at most until its connection ends.
  private var followers: [UInt64: JSONHandler] = [:]
  private var index = WatchIndex()
  private var watches = 0
  private var progressWatches: [WatchIndex.Entry] = []
  private let feed: ChangeFeed
  /// The rate limit for new sessions. When the cluster has reached its limit of sessions, each new one closes
  /// the least recently used one. Without a rate limit, one client could close the sessions of all others.
  private var openings = PerAddressRateLimit(burst: 1_000, perSecond: 10)
  /// The origins of the sessions that were recently opened through this node.
  private var openers: [UInt64: UInt64] = [:]
  private var isRefreshing = false
  /// The thread that reads the fields of large requests; nil until the first one.
  var reading: EventLoop?
  /// The result of ``SharedChannelFinder`` for an edition of the users.
  var channelNote: (edition: Int, text: String?)?

  init(options: JSONProtocolOptions, feed: ChangeFeed) {
    (self.options, self.feed) = (options, feed)
    feed.followers.append(self)
  }

  var isFollowing: Bool { watches > 0 }

  func dismissClients(because reason: String) {
    for handler in Array(followers.values) { handler.end(RequestRefusal(.notReady, reason), .unavailable) }
  }

  var isFullOfWatches: Bool { watches >= watchesMax }

  var watchLimitText: String {
    "this node has reached its limit of \(watchesMax) watches; use another node, or raise --max-watches"
  }

  /// Makes room for one more watch. It closes the connection with the most watches, from the
  /// origin with the most watches.
  ///
  /// - Returns: False if there is no room, and no other origin has more watches than this one.
  func makeRoom(forWatchFrom origin: UInt64) -> Bool {
    let followers = followers.values.map { (handler: $0, share: $0.watchShare) }
    let counts = Dictionary(followers.map { ($0.share.origin, $0.share.count) }, uniquingKeysWith: +)
    let most = counts.max { ($0.value, $0.key) < ($1.value, $1.key) }
    guard let most, most.value > counts[origin] ?? 0 else { return false }
    let largest = followers.filter { $0.share.origin == most.key }.max { $0.share.count < $1.share.count }
    largest?.handler.giveUpWatches()
    return watches < watchesMax
  }

  /// Returns the error if a client of an origin can't open a session now, or nil if it can.
  func refusalOfSession(from origin: UInt64, at now: UInt64) -> RequestRefusal? {
    guard !openings.admits(origin, at: now) else { return nil }
    return RequestRefusal(
      .tooManySessions,
      "this address has opened too many sessions; a node lets it open \(openings.burst) at once, and then "
        + "\(openings.perSecond) in a second", type: Bytes(#""session""#.utf8))
  }

  func noteSession(_ id: UInt64, openedFrom origin: UInt64) {
    // Sessions that are never closed would pile up. A forgotten one only stays counted, for a tenth of a second.
    if openers.count >= 4_096 { openers = [:] }
    openers[id] = origin
  }

  /// A session that is closed displaces no other, so it doesn't count. Otherwise, a loop of `raftnode put` would keep the other
  /// programs on its machine from opening theirs.
  func noteSession(closed id: UInt64) {
    if let origin = openers.removeValue(forKey: id) { openings.refund(origin) }
  }

  func nextNumber() -> UInt64 {
    lastNumber += 1
    return lastNumber
  }

  /// Records the watches of a client that have started and ended.
  func note(
    _ turns: [JSONConnectionWatches.StartOrEnd], of handler: JSONHandler, isFollowing: Bool,
    on replica: KeyValueReplica
  ) {
    for turn in turns {
      let entry = WatchIndex.Entry(client: handler.number, watch: turn.number)
      watches += turn.hasBegun ? 1 : -1
      if turn.hasBegun {
        index.insert(entry, for: turn.filter)
        if turn.hasProgress { progressWatches.append(entry) }
      } else {
        index.remove(entry, for: turn.filter)
        if turn.hasProgress { progressWatches.removeAll { $0 == entry } }
      }
    }
    followers[handler.number] = isFollowing ? handler : nil
    if isFollowing { feed.start(on: replica) }
  }

  /// Wakes the watches that match the changes, and notifies their clients.
  func tell(_ events: [KeyEvent]?, from first: UInt64, through last: UInt64) {
    var woken: [JSONHandler] = []
    func wake(_ entry: WatchIndex.Entry, from index: UInt64) {
      guard let handler = followers[entry.client] else { return }
      if handler.wake(entry.watch, from: index) { woken.append(handler) }
    }
    func wakeAll(from index: UInt64) {
      for number in followers.keys.sorted() {
        if let handler = followers[number], handler.wake(nil, from: index) { woken.append(handler) }
      }
    }
    if events == nil { wakeAll(from: first) }
    for event in events ?? [] {
      guard event.content.isWatched else { continue }
      if let namespace = event.namespace, event.content != .cleared {
        for entry in index.entries(for: event.key, in: namespace) { wake(entry, from: event.index) }
      } else {
        wakeAll(from: event.index)
      }
    }
    if last / JSONConnectionWatches.progressRevisions > first / JSONConnectionWatches.progressRevisions {
      for entry in progressWatches { wake(entry, from: last + 1) }
    }
    for handler in woken { handler.pump() }
  }

  /// Lets each watch find out whether it has ended.
  func didClose(where isClosed: (Bytes) -> Bool, after revision: UInt64) {
    tell(nil, from: revision + 1, through: revision)
  }

  /// Asks the leader how current the node is, unless such a request is already in progress. Later reads that
  /// don't ask the leader can then report their age.
  func refreshAge(of replica: KeyValueReplica) {
    guard !isRefreshing else { return }
    isRefreshing = true
    replica.read(.position, .linearizable, within: nil) { [weak self] _ in self?.isRefreshing = false }
  }
}
