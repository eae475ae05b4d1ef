import DequeModule
import RaftCore

/// A change to user data.
public struct KeyEvent: Hashable, Sendable {
  /// The new state of the key.
  public enum Content: Hashable, Sendable {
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
  public var index: UInt64
  /// The namespace; nil for all namespaces.
  public var namespace: Bytes?
  /// The key; empty for all keys.
  public var key: Bytes
  /// The new state of the key.
  public var content: Content
  /// Whether the change created the key.
  package var isNew = false
  /// The name of the command that made the change; empty if it isn't a command of the table.
  package var command = ""

  /// The approximate memory use beyond its names and its value, in bytes.
  static var overheadBytes: Int { 150 }

  /// The approximate memory use.
  var bytes: Int {
    let payload =
      switch content {
      case .put(let bytes), .published(let bytes): bytes.count
      case .deleted, .expired, .cleared, .groupChanged: 0
      }
    return payload + key.count + (namespace?.count ?? 0) + Self.overheadBytes
  }
}

/// A filter for the changes that a client follows.
public struct KeyFilter: Hashable, Sendable {
  public var namespace: Bytes
  /// The key itself, or a prefix of keys.
  public var key: Bytes
  /// Whether the filter matches all keys with that prefix.
  public var isPrefix: Bool

  /// Creates a filter for one key, or for all keys with a prefix.
  public init(namespace: Bytes, key: Bytes, isPrefix: Bool) {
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
public struct HistoryPosition: Hashable, Sendable {
  /// The revision of the next change.
  public var index: UInt64
  /// The number of changes at that index that the follower has already seen.
  public var seen: Int

  /// Creates a position before the first change at a revision.
  public init(index: UInt64, seen: Int = 0) {
    self.index = index
    self.seen = seen
  }
}

/// The latest changes, in log order. The history isn't part of the replicated state, but all replicas agree
/// on the part that they remember. Each replica remembers, within the limits, the changes that it has applied
/// since it started or received a snapshot.
@_documentation(visibility: package)
public struct ChangeHistory: Sendable {
  /// The maximum size in bytes.
  public let bytesMax: Int
  /// The maximum number of changes.
  public let eventsMax: Int
  /// The index up to which changes may be forgotten. All later changes are remembered.
  public private(set) var forgottenThrough: UInt64 = 0

  /// The place of a change, which is either in ``events`` or in ``packed``.
  private struct Mark {
    let index: UInt64
    /// The size that counts towards the limit, in bytes.
    let bytes: Int
    /// The position since the start of the history, including what is forgotten.
    let place: Int
    /// The sizes of a packed change and of its stored key in bytes; 0 for an event.
    var packedBytes: UInt16 = 0
    var keyBytes: UInt16 = 0
    var isNew = false
  }

  /// The name of the command whose changes are packed.
  static var packedCommand: String { "set" }

  /// All changes, in order.
  private var marks: Deque<Mark> = []
  private var events: Deque<KeyEvent> = []
  /// The stored keys and records of plain strings. They become events only if a client follows them.
  private var packed: Deque<UInt8> = []
  /// The numbers of events and of packed bytes that are forgotten.
  private var (forgottenEvents, forgottenBytes) = (0, 0)
  /// The number of changes above which even those of the latest command are forgotten. Counter-example to keeping any
  /// number: a transaction sets a million keys, and telling one waiting client holds up the loop until an election.
  var commandEventsMax = 1 << 17
  /// The number of changes at ``hold()``; nil unless the later ones may still be undone.
  private var heldFrom: Int?
  /// The revision of held changes that were dropped, because their command has too many; nil if there are none.
  private var droppedIndex: UInt64?
  private(set) var bytes = 0
  /// The index of the state that the history started from.
  private var resumedAfter: UInt64 = 0
  /// The revision of the first command since then; the highest number if there was none.
  private var firstIndex = UInt64.max

  /// Creates an empty history.
  ///
  /// - Parameters:
  ///   - bytesMax: The approximate maximum size in bytes.
  ///   - eventsMax: The maximum number of changes.
  public init(bytesMax: Int = 16 << 20, eventsMax: Int = 65_536) {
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
  public var count: Int { marks.count }
  /// The position after the latest held change.
  var end: Int { marks.count + (droppedIndex == nil ? 0 : 1) }

  /// Forgets all changes. The next ones follow `index`.
  mutating func restart(after index: UInt64) {
    self = ChangeHistory(bytesMax: bytesMax, eventsMax: eventsMax)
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

  /// Records that a command ran, which may have changed something.
  mutating func begin(_ revision: UInt64) { firstIndex = min(firstIndex, revision) }

  /// Adds a change. Its index must not be less than the previous one.
  mutating func record(_ event: KeyEvent) {
    guard admits(at: event.index) else { return }
    let mark = Mark(index: event.index, bytes: event.bytes, place: forgottenEvents + events.count)
    events.append(event)
    add(mark)
  }

  /// Adds the change of a plain string in the same way.
  mutating func record(_ pair: borrowing PlainPair, at index: UInt64, isNew: Bool) {
    guard admits(at: index) else { return }
    // An event has the namespace and the key without the 7 bytes around them.
    let mark = Mark(
      index: index, bytes: pair.bytes.count - 7 + KeyEvent.overheadBytes,
      place: forgottenBytes + packed.count,
      packedBytes: UInt16(pair.bytes.count), keyBytes: UInt16(pair.keyBytes), isNew: isNew)
    pair.bytes.withMemoryRebound(to: UInt8.self) { packed.append(contentsOf: $0) }
    add(mark)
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

  private mutating func add(_ mark: Mark) {
    begin(mark.index)
    marks.append(mark)
    bytes += mark.bytes
    if heldFrom == nil { trim() }
  }

  private mutating func trim() {
    // The latest change stays, however large it is. Otherwise, followers would lose their position at every
    // large value.
    while bytes > bytesMax || count > eventsMax, count > 0, marks[0].index < marks[count - 1].index {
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
    while count > former, let mark = marks.popLast() {
      bytes -= mark.bytes
      if mark.packedBytes == 0 { events.removeLast() } else { packed.removeLast(Int(mark.packedBytes)) }
    }
  }

  private mutating func forgetAll(through index: UInt64) {
    while count > 0 { forgetFirst() }
    forgottenThrough = index
  }

  /// Forgets all changes at the first index, because an incomplete set of them is useless.
  private mutating func forgetFirst() {
    guard let index = marks.first?.index else { return }
    var (count, eventCount, packedBytes) = (0, 0, 0)
    while count < marks.count, marks[count].index == index {
      let mark = marks[count]
      bytes -= mark.bytes
      if mark.packedBytes == 0 { eventCount += 1 } else { packedBytes += Int(mark.packedBytes) }
      count += 1
    }
    marks.removeFirst(count)
    if eventCount > 0 { events.removeFirst(eventCount) }
    if packedBytes > 0 { packed.removeFirst(packedBytes) }
    (forgottenEvents, forgottenBytes) = (forgottenEvents + eventCount, forgottenBytes + packedBytes)
    forgottenThrough = index
  }

  /// Returns whether a filter, whose key has this stored form, matches a change. A packed one stays packed.
  private func matches(_ mark: Mark, _ filter: KeyFilter, stored: Bytes) -> Bool {
    guard mark.packedBytes > 0 else { return filter.matches(events[mark.place - forgottenEvents]) }
    guard filter.isPrefix ? mark.keyBytes >= stored.count : mark.keyBytes == stored.count else {
      return false
    }
    let start = mark.place - forgottenBytes
    // Keys differ mostly at their ends.
    return stored.indices.reversed().allSatisfy { packed[start + $0] == stored[$0] }
  }

  /// Returns the change at a position among those that are remembered.
  private func event(at position: Int) -> KeyEvent {
    let mark = marks[position]
    guard mark.packedBytes > 0 else { return events[mark.place - forgottenEvents] }
    let start = mark.place - forgottenBytes
    let (middle, end) = (start + Int(mark.keyBytes), start + Int(mark.packedBytes))
    let name = KeyLayout.split(Bytes(packed[start..<middle]))
    var event = KeyEvent(
      index: mark.index, namespace: name?.namespace, key: name?.key ?? [],
      content: .put(record: Bytes(packed[middle..<end])))
    (event.command, event.isNew) = (Self.packedCommand, mark.isNew)
    return event
  }

  /// The position of the first change with an index of at least `index`.
  private func firstPosition(from index: UInt64) -> Int {
    var (low, high) = (0, count)
    while low < high {
      let middle = (low + high) / 2
      if marks[middle].index < index { low = middle + 1 } else { high = middle }
    }
    return low
  }
}

// MARK: - Following

/// A follower's request for changes.
public struct ChangeQuery: Hashable, Sendable {
  /// The filter for the changes.
  public var filter: KeyFilter
  /// The position to start from.
  public var position: HistoryPosition
  /// The size limit in bytes. Once the changes reach it, the page ends.
  public var bytesMax: Int

  /// Creates a request for changes.
  public init(filter: KeyFilter, position: HistoryPosition, bytesMax: Int) {
    self.filter = filter
    self.position = position
    self.bytesMax = bytesMax
  }
}

/// A page of changes, in log order.
public struct ChangePage: Hashable, Sendable {
  /// A change in a page.
  public struct Item: Hashable, Sendable {
    /// The change.
    public var event: KeyEvent
    /// Whether more matching changes with the same revision follow.
    public var hasMore = false
  }

  /// The matching changes.
  public var items: [Item] = []
  /// The position to start the next request from.
  public var next: HistoryPosition
  /// Whether the page reaches the end of the history.
  public var isAll = true
}

extension ChangeHistory {
  /// Returns all changes from a revision on, or nil if some of them are forgotten.
  ///
  /// - Complexity: O(log n + changes from there on).
  func events(from index: UInt64) -> [KeyEvent]? {
    isComplete(from: index) ? remembered(from: index) : nil
  }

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
      let (index, isMatch) = (marks[place].index, matches(marks[place], query.filter, stored: stored))
      if isMatch, page.items.last?.event.index == index {
        page.items[page.items.count - 1].hasMore = true
      }
      // Even if a change doesn't fit, it still shows that more changes follow the previous ones.
      if !page.isAll, isMatch || page.next.index != index { break }
      if !page.isAll { continue }
      page.next = HistoryPosition(index: index, seen: page.next.index == index ? page.next.seen + 1 : 1)
      guard isMatch else { continue }
      page.items.append(.init(event: event(at: place)))
      bytes += marks[place].bytes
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
