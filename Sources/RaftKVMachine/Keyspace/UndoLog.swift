import RaftCore

/// The means to undo changes that are already in the backend: those of a transaction, a script, or a command that
/// changes members. While the log is open, the backend notes the former value of each pair that changes. A ``Mark``
/// allows undoing only the latest changes.
///
/// Short pairs are packed. With two arrays for each, the log of a million SETs would take 200 MB.
struct UndoLog: Sendable {
  /// The parts of a keyspace outside its backend that are undone too.
  struct Surroundings: Sendable {
    var counts = KeyspaceCounts()
    /// The ``ChangeHistory/end`` of the changes, and that of the messages.
    var (changes, messages) = (0, 0)
  }

  /// A position in the log.
  struct Mark: Sendable {
    fileprivate let stepCount: Int
    let surroundings: Surroundings
  }

  /// The way to undo one change.
  enum Step: Sendable {
    /// Writes back the value of a stored key; nil if it was absent.
    case restore(Bytes, former: Bytes?)
    /// Forgets the latest of the ``ClearedRanges``.
    case uncover
  }

  /// The place of a step.
  private enum Place {
    /// A key and its former value are in ``packed``, with these sizes.
    case packed(key: UInt16, former: UInt16?)
    /// The step is in ``unpacked``.
    case unpacked
  }

  /// The maximum size of a packed pair in bytes. Longer ones share their memory with the backend.
  private static var packedBytesMax: Int { 1_024 }

  /// Whether changes are being recorded.
  private(set) var isOpen = false
  /// The position at which the log was opened; nil while it's closed.
  private(set) var start: Mark?
  private var places: [Place] = []
  private var packed: Bytes = []
  private var unpacked: [Step] = []

  /// Starts to record changes, unless it has started already.
  mutating func open(in surroundings: Surroundings) {
    guard !isOpen else { return }
    start = mark(in: surroundings)
    isOpen = true
  }

  /// Stops recording, and forgets everything.
  mutating func close() {
    (isOpen, start) = (false, nil)
    places.removeAll(keepingCapacity: places.capacity < 256)
    packed.removeAll(keepingCapacity: packed.capacity < 8 << 10)
    if !unpacked.isEmpty { unpacked = [] }
  }

  /// Notes the value of a stored key before a change; nil if it was absent.
  mutating func note(_ key: Bytes, former: Bytes?) {
    guard key.count + (former?.count ?? 0) <= Self.packedBytesMax else {
      return add(.restore(key, former: former))
    }
    places.append(.packed(key: UInt16(key.count), former: former.map { UInt16($0.count) }))
    packed += key
    if let former { packed += former }
  }

  /// Notes that a range was hidden.
  mutating func noteClearedRange() { add(.uncover) }

  private mutating func add(_ step: Step) {
    places.append(.unpacked)
    unpacked.append(step)
  }

  /// Returns the current position.
  func mark(in surroundings: Surroundings) -> Mark {
    Mark(stepCount: places.count, surroundings: surroundings)
  }

  /// Whether any pair has changed since a position.
  func hasChanges(since mark: Mark) -> Bool { places.count > mark.stepCount }

  /// Forgets the latest change after a position, and returns the step that undoes it; nil if there is none.
  mutating func takeStep(after mark: Mark) -> Step? {
    guard hasChanges(since: mark) else { return nil }
    guard case .packed(let keyBytes, let formerBytes) = places.removeLast() else { return unpacked.popLast() }
    let former = formerBytes.map { takePacked(Int($0)) }
    return .restore(takePacked(Int(keyBytes)), former: former)
  }

  private mutating func takePacked(_ count: Int) -> Bytes {
    defer { packed.removeLast(count) }
    return packed.withUnsafeBytes { Bytes($0.suffix(count)) }
  }
}
