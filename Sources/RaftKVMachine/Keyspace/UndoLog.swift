import RaftCore

/// The means to undo changes that are already in the backend: those of a transaction, a script, or a command that
/// changes members. While the log is open, the backend notes the former value of each pair that changes, and the
/// keyspace holds back its events. A ``Mark`` allows undoing only the latest changes.
struct UndoLog: Sendable {
  /// A position in the log.
  struct Mark: Sendable {
    fileprivate let pairCount: Int
    fileprivate let eventCount: Int
    /// The statistics at that position.
    let counts: KeyspaceCounts
  }

  /// Whether changes are being recorded.
  private(set) var isOpen = false
  /// The position at which the log was opened; nil while it's closed.
  private(set) var start: Mark?
  /// The events to publish unless their changes are undone.
  private(set) var events: [KeyEvent] = []
  private var pairs: [Step] = []

  /// The way to undo one change.
  enum Step: Sendable {
    /// Writes back the value of a stored key; nil if it was absent.
    case restore(Bytes, former: Bytes?)
    /// Forgets the latest of the ``ClearedRanges``.
    case uncover
  }

  /// Starts to record changes, unless it has started already.
  mutating func open(with counts: KeyspaceCounts) {
    guard !isOpen else { return }
    start = mark(with: counts)
    isOpen = true
  }

  /// Stops recording, and forgets everything.
  mutating func close() {
    (isOpen, start) = (false, nil)
    pairs.removeAll(keepingCapacity: pairs.capacity < 64)
    if !events.isEmpty { events.removeAll(keepingCapacity: events.capacity < 64) }
  }

  /// Notes the value of a stored key before a change; nil if it was absent.
  mutating func note(_ key: Bytes, former: Bytes?) { pairs.append(.restore(key, former: former)) }

  /// Notes that a range was hidden.
  mutating func noteClearedRange() { pairs.append(.uncover) }

  mutating func hold(_ event: KeyEvent) { events.append(event) }

  /// Returns the current position.
  func mark(with counts: KeyspaceCounts) -> Mark {
    Mark(pairCount: pairs.count, eventCount: events.count, counts: counts)
  }

  /// Whether any pair has changed since a position.
  func hasChanges(since mark: Mark) -> Bool { pairs.count > mark.pairCount }

  /// Forgets everything after a position, and returns the steps that undo it, in that order.
  mutating func rewind(to mark: Mark) -> [Step] {
    let undone = Array(pairs[mark.pairCount...].reversed())
    pairs.removeSubrange(mark.pairCount...)
    events.removeSubrange(mark.eventCount...)
    return undone
  }
}
