import RaftReplica

/// A place in the changes that match a watch. Changes are the same on every node, so it holds on all of them.
struct WatchPosition: Equatable, Sendable {
  /// The version of the next change.
  private(set) var from: UInt64
  /// The number of changes of that version that were passed on. One batch can make several.
  private var seen = 0
  /// The number of those that the current subscription has yet to repeat.
  private var repeats = 0

  init(from: UInt64) { self.from = from }

  /// Notes that a new subscription begins at ``from``.
  mutating func resume() { repeats = seen }

  /// Moves past a change, and returns whether it is new.
  mutating func pass(_ version: UInt64, hasMore: Bool) -> Bool {
    guard version != from || repeats == 0 else {
      repeats -= 1
      return false
    }
    (seen, repeats) = (hasMore ? (version == from ? seen : 0) + 1 : 0, 0)
    from = hasMore ? version : version + 1
    return true
  }

  /// Notes that no change up to `version` is left.
  mutating func skip(through version: UInt64) {
    if version >= from { self = WatchPosition(from: version + 1) }
  }
}

/// The events of a watch, each exactly once, across any number of connections and nodes.
struct ResumableWatchReader {
  private let store: KeyValueStore
  private let request: EncodedClientRequest
  private let key: String
  /// The position; nil until a watch for new changes has begun.
  private var position: WatchPosition?
  /// The cluster that has given the position, if it has sites.
  private var cluster: String?
  /// That of the subscription. It counts only with the first event, because a watch that is about to end is confirmed too.
  private var answeringCluster: String?
  private var lines: WatchEventBuffer.Reader?
  /// The nodes other than that of the subscription.
  private var alternatives: [String] = []
  private var hasBegun = false
  /// The nodes that are left to ask after one has forgotten the changes; nil if none has.
  private var otherNodes: [String]?

  init(of store: KeyValueStore, key: String, isPrefix: Bool, from version: UInt64?) {
    (self.store, self.key) = (store, key)
    request = EncodedClientRequest("watch", on: .watch).with("namespace", store.namespace)
      .with(isPrefix ? "prefix" : "key", key).with("progress", true)
    position = version.map { WatchPosition(from: $0) }
  }

  /// Starts the watch if necessary, and returns the version of the next change.
  @discardableResult
  mutating func begin() async throws(KeyValueError) -> UInt64 {
    while lines == nil {
      guard otherNodes != nil else {
        // Once it runs, a watch outlasts any outage.
        try await subscribe(on: nil, until: hasBegun ? .never : store.deadline(nil))
        break
      }
      guard let other = otherNodes?.popLast() else {
        let message =
          "no node retains the changes since version \(position?.from ?? 0); read the data again"
        throw KeyValueError(.historyLost, message, key: key)
      }
      do { try await subscribe(on: other, until: store.deadline(nil)) } catch {
        guard error.code != .cancelled, error.code != .closed else { throw error }
      }
    }
    return position?.from ?? 0
  }

  private mutating func subscribe(on onlyNode: String?, until deadline: Deadline) async throws(KeyValueError)
  {
    let reader = WatchEventBuffer.Reader(id: store.client.newWatchID())
    let call = RetriedClientCall(
      request.with("id", reader.subscription.id).with("from", position?.from).with("cluster", cluster),
      until: deadline)
    (call.subscription, call.onlyNode) = (reader.subscription, onlyNode)
    let answer: NodeResponseMessage
    do { answer = try await store.perform(call) } catch { throw error.about(key) }
    guard let from = answer["from"]?.integer() else { throw .unreadable }
    if position == nil { position = WatchPosition(from: from) }
    position?.resume()
    answeringCluster = answer["cluster"]?.string
    if !hasBegun { cluster = answeringCluster }
    (lines, alternatives, hasBegun) = (reader, call.otherNodes, true)
  }

  /// Returns the next line of a watch that has begun, or nil at the first interruption.
  mutating func nextLine() async -> NodeResponseMessage? { await lines?.next() }

  /// Returns the next event.
  mutating func next() async throws(KeyValueError) -> NodeResponseMessage {
    while !Task.isCancelled {
      try await begin()
      guard let line = await lines?.next() else {
        (lines, otherNodes) = (nil, nil)
        continue
      }
      guard let version = line["index"]?.integer() else {
        // The node has forgotten the changes. One that has run for longer may remember them.
        lines = nil
        otherNodes = otherNodes ?? alternatives
        continue
      }
      (otherNodes, cluster) = (nil, answeringCluster)
      if line["type"]?.string == "progress" {
        position?.skip(through: version)
      } else if position?.pass(version, hasMore: line["more"]?.bool == true) == true {
        return line
      }
    }
    throw KeyValueError.cancelled.about(key)
  }
}
