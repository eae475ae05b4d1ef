import RaftCore
import RaftStore

/// The means to undo changes that are already in the backend: those of a transaction, a script, or a command that
/// changes members. While the log is open, the backend notes the former value of each pair that changes. A ``Mark``
/// allows undoing only the latest changes.
///
/// Short pairs are packed, and the beginning that a key shares with the previous one of its table is stored once.
/// Otherwise, the log of a million new keys would be larger than their request.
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
    /// The key is that of a lane. The lane's previous key has its first `shared` bytes. The rest of the previous key,
    /// and the former value, are in ``packed`` with these sizes.
    case packed(lane: UInt8, shared: UInt8, rest: UInt16, former: UInt16?)
    /// The step is in ``unpacked``.
    case unpacked
  }

  /// The key of a table's latest packed step, and the ``round`` in which it was noted.
  private struct Lane {
    var key: Bytes = []
    var round = 0
  }

  /// The maximum size of a packed pair in bytes. Longer ones share their memory with the backend.
  private static var packedBytesMax: Int { 1_024 }
  /// All logs start with the same array, so that creating one allocates nothing.
  private static let emptyLanes = [Lane](repeating: Lane(), count: StoredTable.allCases.count + 1)

  /// The position at which the log was opened; nil while it's closed.
  private(set) var start: Mark?
  private var places: [Place] = []
  private var packed: Bytes = []
  private var unpacked: [Step] = []
  private var lanes = emptyLanes
  /// A number that changes with each mark and each undo. Within a round, only the oldest value of a key matters.
  private var round = 1

  /// Whether changes are being recorded.
  var isOpen: Bool { if case .some = start { true } else { false } }

  /// Starts to record changes. The log must be closed.
  mutating func open(in surroundings: Surroundings) { start = mark(in: surroundings) }

  /// Stops recording, and forgets all steps.
  mutating func close() {
    start = nil
    places.removeAll(keepingCapacity: places.capacity < 256)
    packed.removeAll(keepingCapacity: packed.capacity < 8 << 10)
    if !unpacked.isEmpty { unpacked = [] }
  }

  /// Notes the value of a stored key before a change; nil if it was absent.
  mutating func note(_ key: Bytes, former: Bytes?) {
    guard key.count + (former?.count ?? 0) <= Self.packedBytesMax else {
      return add(.restore(key, former: former))
    }
    let lane = StoredTable(of: key)?.rawValue ?? 0
    let previous = exchange(&lanes[Int(lane)], with: Lane(key: key, round: round))
    let shared = key.withUnsafeBytes { previous.key.withUnsafeBytes($0.sharedCount) }
    // Every new key changes the count of its namespace.
    if previous.round == round, shared == key.count, shared == previous.key.count { return }
    let kept = UInt8(clamping: shared)
    let rest = previous.key[Int(kept)...]
    places.append(
      .packed(lane: lane, shared: kept, rest: UInt16(rest.count), former: former.map { UInt16($0.count) }))
    packed += rest
    if let former { packed += former }
  }

  /// Notes that a range was hidden.
  mutating func noteClearedRange() { add(.uncover) }

  private mutating func add(_ step: Step) {
    places.append(.unpacked)
    unpacked.append(step)
  }

  /// Returns the current position.
  mutating func mark(in surroundings: Surroundings) -> Mark {
    round += 1
    return Mark(stepCount: places.count, surroundings: surroundings)
  }

  /// Whether any pair has changed since a position.
  func hasChanges(since mark: Mark) -> Bool { places.count > mark.stepCount }

  /// Forgets the latest change after a position, and returns the step that undoes it; nil if there is none.
  mutating func takeStep(after mark: Mark) -> Step? {
    guard hasChanges(since: mark) else { return nil }
    round += 1
    guard case .packed(let lane, let shared, let restBytes, let formerBytes) = places.removeLast() else {
      return unpacked.popLast()
    }
    let former = formerBytes.map { takePacked(Int($0)) }
    let key = lanes[Int(lane)].key
    lanes[Int(lane)].key = Bytes(key[..<Int(shared)]) + takePacked(Int(restBytes))
    return .restore(key, former: former)
  }

  private mutating func takePacked(_ count: Int) -> Bytes {
    defer { packed.removeLast(count) }
    return packed.withUnsafeBytes { Bytes($0.suffix(count)) }
  }
}
