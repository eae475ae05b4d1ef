import RaftCore

/// A change to user data.
public struct KeyEvent: Hashable, Sendable {
  /// The new state of the key.
  package enum Content: Hashable, Sendable {
    /// The key now holds this ``StoredValue``. It's kept in its stored form, so that both share their memory.
    case put(record: Bytes)
    /// A command removed the key.
    case deleted
    /// The key expired.
    case expired
    /// All keys of the namespace were removed. The event names none of them.
    case cleared
    /// No key changed. A message was published, and the key is its channel.
    case published(Bytes)
    /// A consumer group of the stream changed, but not its entries.
    case groupChanged

    /// Whether clients that watch keys see it.
    package var isWatched: Bool {
      switch self {
      case .put, .deleted, .expired, .cleared: true
      case .published, .groupChanged: false
      }
    }
  }

  /// The revision of the command that made the change.
  package var index: UInt64
  /// The namespace; nil for all namespaces.
  package var namespace: Bytes?
  /// The key; empty for all keys.
  package var key: Bytes
  /// The new state of the key.
  package var content: Content
  /// Whether the change created the key.
  package var isNew = false
  /// The name of the command that made the change; empty if it isn't a command of the table.
  package var command = ""

  /// The approximate memory use beyond its names and its value, in bytes.
  static var overheadBytes: Int { 150 }
}

/// A filter for the changes that a client follows.
package struct KeyFilter: Hashable, Sendable {
  package var namespace: Bytes
  /// The key itself, or a prefix of keys.
  package var key: Bytes
  /// Whether the filter matches all keys with that prefix.
  package var isPrefix: Bool

  /// Creates a filter for one key, or for all keys with a prefix.
  package init(namespace: Bytes, key: Bytes, isPrefix: Bool) {
    self.namespace = namespace
    self.key = key
    self.isPrefix = isPrefix
  }

  func matches(_ event: KeyEvent) -> Bool {
    guard event.namespace == nil || event.namespace == namespace else { return false }
    if case .cleared = event.content { return true }
    guard event.content.isWatched else { return false }
    return isPrefix ? event.key.starts(with: key) : event.key == key
  }
}

/// A follower's position in the history of changes.
package struct HistoryPosition: Hashable, Sendable {
  /// The revision of the next change.
  package var index: UInt64
  /// The number of changes at that index that the follower has already seen.
  package var seen: Int

  /// Creates a position before the first change at a revision.
  package init(index: UInt64, seen: Int = 0) {
    self.index = index
    self.seen = seen
  }
}

/// The latest changes, in log order. The history isn't part of the replicated state, but all replicas agree
/// on the part that they remember. Each replica remembers, within the limits, the changes that it has applied
/// since it started or received a snapshot.
package struct ChangeHistory: Sendable {
  /// The maximum size in bytes.
  package let bytesMax: Int
  /// The maximum number of changes.
  package let eventsMax: Int
  /// The index up to which changes may be forgotten. All later changes are remembered.
  package private(set) var forgottenThrough: UInt64 = 0

  /// The calls of the latest command; nil unless they are wanted.
  package var trail: ExecutedCallsForUndo?

  /// The streams whose consumer groups may have changed. Deliveries and acknowledgements are no events.
  var groupUses = StreamGroupUses()

  /// The kind of a change, which is its ``KeyEvent/Content`` without the bytes.
  enum Kind: UInt8, Sendable {
    case put, deleted, expired, cleared, published, groupChanged
  }

  /// A change without its stored key and its content. It becomes a ``KeyEvent`` only if a client follows it.
  struct Change: Sendable {
    let kind: Kind
    let index: UInt64
    let command: String
    /// The size of the namespace and the key in bytes.
    let nameBytes: Int
    var hasNamespace = true
    var isNew = false
  }

  private var queue = ChangeHistoryBuffer()
  /// The number of changes above which even those of the latest command are forgotten. Counter-example to keeping any
  /// number: a transaction sets a million keys, and telling one waiting client holds up the loop until an election.
  var commandEventsMax = 1 << 17
  /// The number of changes at ``hold()``; nil unless the later ones may still be undone.
  private var heldFrom: Int?
  /// The revision of held changes that were dropped, because their command has too many; nil if there are none.
  private var droppedIndex: UInt64?
  /// The index of the state that the history started from.
  private var resumedAfter: UInt64 = 0
  /// The revision of the first command since then; the highest number if there was none.
  private var firstIndex = UInt64.max
  /// The namespaces that were removed since the oldest remembered change, with the revisions of that.
  private var removals: [(namespace: Bytes, index: UInt64)] = []
  /// The hashes of the stored keys whose versions were erased, with the revisions of that, oldest first.
  private var erasures: [(hash: UInt64, index: UInt64)] = []
  private static var erasuresMax: Int { 1_024 }

  /// Creates an empty history.
  ///
  /// - Parameters:
  ///   - bytesMax: The approximate maximum size in bytes.
  ///   - eventsMax: The maximum number of changes.
  package init(bytesMax: Int = 16 << 20, eventsMax: Int = 65_536) {
    self.bytesMax = bytesMax
    self.eventsMax = eventsMax
  }

  /// An empty history for published messages. Clients can't recover those, so it keeps all of the latest command.
  static var forMessages: ChangeHistory {
    var history = ChangeHistory(bytesMax: 8 << 20)
    history.commandEventsMax = .max
    return history
  }

  /// The number of changes in the history.
  package var count: Int { queue.count }
  /// The size that counts towards the limit.
  var bytes: Int { queue.bytes }
  /// The position after the latest held change.
  var end: Int { queue.count + (droppedIndex == nil ? 0 : 1) }

  /// Forgets all changes. The next ones follow `index`.
  mutating func restart(after index: UInt64) {
    let kept = trail
    self = ChangeHistory(bytesMax: bytesMax, eventsMax: eventsMax)
    trail = kept
    forgottenThrough = index
    resumedAfter = index
  }

  /// Notes that the changes up to a revision were never recorded.
  mutating func forget(through index: UInt64) { forgottenThrough = max(forgottenThrough, index) }

  /// Whether the history has all changes from `index` on.
  ///
  /// No client ever received a position between the initial state and the first command after it, so such a
  /// position is invalid. Counter-example to accepting one: a cluster is restored from yesterday's backup. A
  /// client continues from its position in the old cluster, and never learns that the changes since yesterday
  /// were undone.
  func isComplete(from index: UInt64) -> Bool {
    index > forgottenThrough && !(index > resumedAfter + 1 && index < firstIndex)
  }

  /// Hides the earlier changes of a namespace that is being removed. Otherwise, the next team with that name could watch from an
  /// old revision, and read its predecessor's values.
  mutating func forget(_ namespace: Bytes, before index: UInt64) {
    removals.removeAll { [forgottenThrough] in $0.index <= forgottenThrough || $0.namespace == namespace }
    removals.append((namespace, index))
  }

  /// Returns the revision before which the changes of a namespace are hidden; 0 if none are.
  func removal(of namespace: Bytes) -> UInt64 { removals.first { $0.namespace == namespace }?.index ?? 0 }

  /// Hides the earlier values of a key whose versions are being erased. The changes of other keys stay, and so do their watches.
  mutating func forget(valuesOf key: Bytes, in namespace: Bytes, before index: UInt64) {
    if erasures.count == Self.erasuresMax {
      let oldest = erasures.removeFirst().index
      while count > 0, queue[0].index < oldest { forgetFirst() }
    }
    erasures.append((Self.hash(of: key, in: namespace), index))
  }

  /// Returns the revision of the erasure that hides an event; nil if none does.
  func erasure(of event: KeyEvent) -> UInt64? {
    guard event.index < erasures.last?.index ?? 0, case .put = event.content, let namespace = event.namespace
    else { return nil }
    let hash = Self.hash(of: event.key, in: namespace)
    return erasures.last { $0.hash == hash && event.index < $0.index }?.index
  }

  private static func hash(of key: Bytes, in namespace: Bytes) -> UInt64 {
    ByteHash.hash(KeyLayout.storedKey(namespace: namespace, key: key), seed: 0)
  }

  /// Records that a command ran, which may have changed something.
  mutating func begin(_ revision: UInt64) { firstIndex = min(firstIndex, revision) }

  /// Adds a change. Its index must not be less than the previous one.
  @inline(__always)
  mutating func record(_ change: Change, key: BorrowedBytes, content: some ByteString) {
    guard admits(at: change.index) else { return }
    begin(change.index)
    queue.append(change, key: key, content: content)
    if heldFrom == nil { trim() }
  }

  /// Adds the change that an event describes.
  mutating func record(_ event: KeyEvent) {
    let (kind, content): (Kind, Bytes) =
      switch event.content {
      case .put(let record): (.put, record)
      case .deleted: (.deleted, [])
      case .expired: (.expired, [])
      case .cleared: (.cleared, [])
      case .published(let message): (.published, message)
      case .groupChanged: (.groupChanged, [])
      }
    let namespace = event.namespace ?? []
    let change = Change(
      kind: kind, index: event.index, command: event.command, nameBytes: namespace.count + event.key.count,
      hasNamespace: event.namespace != nil, isNew: event.isNew)
    KeyLayout.lend(event.key, in: namespace) { record(change, key: $0, content: content) }
  }

  /// Returns false if the change's command alone has made more changes than the history can hold.
  private mutating func admits(at index: UInt64) -> Bool {
    if let heldFrom { expect(count - heldFrom + 1, at: index) }
    return index > forgottenThrough && droppedIndex == nil
  }

  /// Gives up on a command if it makes this many changes, so that they take no memory while it runs.
  mutating func expect(_ changeCount: Int, at index: UInt64) {
    guard changeCount > max(eventsMax, commandEventsMax) else { return }
    guard let heldFrom else { return forgetAll(through: index) }
    takeBack(to: heldFrom)
    droppedIndex = index
  }

  private mutating func trim() { if bytes > bytesMax || count > eventsMax { forgetOldest() } }

  @inline(never)
  private mutating func forgetOldest() {
    // The latest change stays, however large it is. Otherwise, followers would lose their position at every
    // large value.
    while bytes > bytesMax || count > eventsMax, count > 0, queue[0].index < queue[count - 1].index {
      forgetFirst()
    }
    if count > max(eventsMax, commandEventsMax) { forgetFirst() }
  }

  /// Forgets nothing until ``release()``, because the next changes may be undone. Counter-example to making room for
  /// them at once: a large transaction is rejected and changes nothing, but every watch loses its position.
  mutating func hold() { heldFrom = count }

  mutating func release() {
    heldFrom = nil
    if let index = droppedIndex.take() { forgetAll(through: index) }
    trim()
  }

  /// Removes the held changes after a former ``end``, because they were undone.
  mutating func takeBack(to former: Int) {
    if former == heldFrom { droppedIndex = nil }
    while count > former { queue.removeLast() }
  }

  @inline(never)
  private mutating func forgetAll(through index: UInt64) {
    while count > 0 { forgetFirst() }
    forgottenThrough = index
  }

  /// Forgets all changes at the first index, because an incomplete set of them is useless.
  private mutating func forgetFirst() {
    guard count > 0 else { return }
    let index = queue[0].index
    repeat { queue.removeFirst() } while count > 0 && queue[0].index == index
    forgottenThrough = index
  }

  /// Returns whether a filter, whose key has this stored form, matches the change at a position.
  private func matches(at position: Int, _ filter: KeyFilter, stored: Bytes) -> Bool {
    let item = queue[position]
    if item.change.kind == .published || item.change.kind == .groupChanged { return false }
    guard item.change.hasNamespace, item.change.kind != .cleared else {
      return filter.matches(event(at: position))
    }
    guard filter.isPrefix ? item.keyBytes >= stored.count : item.keyBytes == stored.count else {
      return false
    }
    return queue.withKey(at: position) { key in stored.lend { key.part(upTo: $0.count).equals($0) } }
  }

  /// Returns the change at a position among those that are remembered.
  private func event(at position: Int) -> KeyEvent {
    let item = queue[position]
    let name = KeyLayout.split(queue.withKey(at: position) { $0.array })
    let content: KeyEvent.Content =
      switch item.change.kind {
      case .put: .put(record: queue.content(at: position))
      case .deleted: .deleted
      case .expired: .expired
      case .cleared: .cleared
      case .published: .published(queue.content(at: position))
      case .groupChanged: .groupChanged
      }
    var event = KeyEvent(
      index: item.index, namespace: item.change.hasNamespace ? name?.namespace : nil, key: name?.key ?? [],
      content: content)
    (event.command, event.isNew) = (item.change.command, item.change.isNew)
    return event
  }

  /// The position of the first change with an index of at least `index`.
  private func firstPosition(from index: UInt64) -> Int {
    (0..<count).partitionPoint { queue[$0].index >= index }
  }
}

// MARK: - Following

/// A follower's request for changes.
public struct ChangeQuery: Hashable, Sendable {
  /// The filter for the changes.
  package var filter: KeyFilter
  /// The position to start from.
  package var position: HistoryPosition
  /// The size limit in bytes. Once the changes reach it, the page ends.
  package var bytesMax: Int

  /// Creates a request for changes.
  package init(filter: KeyFilter, position: HistoryPosition, bytesMax: Int) {
    self.filter = filter
    self.position = position
    self.bytesMax = bytesMax
  }
}

/// A page of changes, in log order.
public struct ChangePage: Hashable, Sendable {
  /// A change in a page.
  package struct Item: Hashable, Sendable {
    /// The change.
    package var event: KeyEvent
    /// Whether more matching changes with the same revision follow.
    package var hasMore = false
  }

  /// The matching changes.
  package var items: [Item] = []
  /// The position to start the next request from.
  package var next: HistoryPosition
  /// Whether the page reaches the end of the history.
  package var isAll = true
}

extension ChangeHistory {
  /// Returns all changes from a revision on, or nil if some of them are forgotten.
  ///
  /// - Complexity: O(log n + changes from there on).
  func events(from index: UInt64) -> [KeyEvent]? {
    isComplete(from: index) ? remembered(from: index) : nil
  }

  /// Returns the number of changes from a revision on that aren't forgotten.
  func count(from index: UInt64) -> Int { count - firstPosition(from: index) }

  /// Returns the changes from a revision on that aren't forgotten.
  func remembered(from index: UInt64) -> [KeyEvent] { (firstPosition(from: index)..<count).map(event(at:)) }

  /// Returns the changes from a position up to the applied index, or nil if some of them are forgotten.
  ///
  /// - Complexity: O(log n + changes from there on).
  func page(_ query: ChangeQuery, applied: UInt64) -> ChangePage? {
    guard isComplete(from: query.position.index) else { return nil }
    var page = ChangePage(next: query.position)
    let start = min(firstPosition(from: query.position.index) + query.position.seen, count)
    let stored = KeyLayout.storedKey(namespace: query.filter.namespace, key: query.filter.key)
    var bytes = 0
    for place in start..<count {
      let (index, isMatch) = (queue[place].index, matches(at: place, query.filter, stored: stored))
      if isMatch, page.items.last?.event.index == index {
        page.items[page.items.count - 1].hasMore = true
      }
      // Even if a change doesn't fit, it still shows that more changes follow the previous ones.
      if !page.isAll, isMatch || page.next.index != index { break }
      if !page.isAll { continue }
      page.next = HistoryPosition(index: index, seen: page.next.index == index ? page.next.seen + 1 : 1)
      guard isMatch else { continue }
      let event = event(at: place)
      page.items.append(.init(event: event))
      if case .put(let record) = event.content { bytes += PagedValueHead(record: record)?.count ?? 0 }
      bytes += queue[place].bytes
      if bytes >= query.bytesMax { page.isAll = false }
    }
    if page.isAll {
      if page.next.index <= applied { page.next = HistoryPosition(index: applied + 1) }
    } else if let last = page.items.last, !last.hasMore {
      // The page has all changes at this index, so the history may forget them.
      page.next = HistoryPosition(index: last.event.index + 1)
    }
    return page
  }
}

// MARK: - Exporting

/// The name of a key that has changed, and the position of that change.
struct ChangedKey: Sendable {
  let name: Bytes
  let position: HistoryPosition
}

extension ChangeHistory {
  /// Returns the changes of a namespace's keys from a position on, in no order. Returns nil if some of them are forgotten, or if a
  /// flush has left no names.
  ///
  /// - Complexity: O(log n + changes from there on + streams whose groups are in use).
  func changedKeys(in namespace: Bytes, from start: HistoryPosition) -> [ChangedKey]? {
    let prefix = KeyLayout.storedKey(namespace: namespace, key: [])
    guard isComplete(from: start.index), start.index >= removal(of: namespace),
      var changes = groupUses.streams(withPrefix: prefix, from: start)
    else { return nil }
    let filter = KeyFilter(namespace: namespace, key: [], isPrefix: true)
    var position = start
    for place in min(firstPosition(from: start.index) + start.seen, count)..<count {
      let item = queue[place]
      if item.index != position.index { position = HistoryPosition(index: item.index) }
      if matches(at: place, filter, stored: prefix) {
        guard item.change.kind != .cleared else { return nil }
        let name = Bytes(queue.withKey(at: place) { $0.array }.dropFirst(prefix.count))
        changes.append(ChangedKey(name: name, position: position))
      }
      position.seen += 1
    }
    return changes
  }
}
