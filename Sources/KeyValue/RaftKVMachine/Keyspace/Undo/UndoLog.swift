import RaftCore
import RaftStore

import struct RaftSystem.ByteArrayBuilder
import struct RaftSystem.ByteBuffer

/// The means to undo changes that are already in the backend: those of a transaction, a script, or a command that
/// changes members. While the log is open, the backend notes the former value of each pair that changes. A ``Savepoint``
/// allows undoing only the latest changes.
///
/// Short pairs are packed. In a long log, the beginning that a key shares with the previous one of its table is stored
/// once. Otherwise, the log of a million new keys would be larger than their request.
struct UndoLog: Sendable {
  /// The parts of a keyspace outside its backend that are undone too.
  struct InMemoryState: Sendable {
    var counts = KeyspaceStatistics()
    /// The ``ChangeHistory/end`` of the changes, and that of the messages.
    var (changes, messages) = (0, 0)
    /// The number of ``CommandAuditNotes``.
    var notableActions = 0
    /// The ``NamespaceTable/mark()``.
    var usage = 0
  }

  /// A position in the log.
  struct Savepoint: Sendable {
    fileprivate var actionCount = 0
    fileprivate(set) var inMemoryState = InMemoryState()
  }

  /// The way to undo one change.
  enum Action: Sendable {
    /// Writes back the value of a stored key; nil if it was absent.
    case restore(Bytes, former: Bytes?)
    /// Writes back the middle of the value of a stored key.
    indirect case patch(Bytes, CommonPrefixAndSuffix, former: Bytes)
    /// Brings back the value that a stored key has on the disk.
    case revert(Bytes)
    /// Forgets the latest of the ``UndoableRangeDeletions``.
    case uncover
  }

  /// The place of an action.
  private enum ActionLocation {
    /// The key and the former value are in ``packed`` with these sizes.
    case whole(key: UInt16, former: UInt16?)
    /// The key is that of a lane. The lane's previous key has its first `shared` bytes. The rest of the previous key,
    /// and the former value, are in ``packed`` with these sizes.
    case packed(lane: UInt8, shared: UInt8, rest: UInt16, former: UInt16?)
    /// The key, the former middle, their sizes and the ``CommonPrefixAndSuffix`` (4 bytes each) are in ``packed``.
    case patch
    /// The action is in ``unpacked``.
    case unpacked
  }

  /// The length of the key of a table's latest packed action, and the ``round`` in which it was noted.
  private struct LastKeyLengthOfTable {
    var keyBytes = 0
    var round = 0
  }

  /// The maximum size of a packed pair in bytes. Longer ones share their memory with the backend.
  private static var packedBytesMax: Int { 1_024 }
  /// The number of actions from which it pays to shorten their keys.
  static var wholeActionsMax: Int { 32 }
  /// All logs start with the same arrays, so that creating one allocates nothing.
  private static let emptyLanes = [LastKeyLengthOfTable](
    repeating: LastKeyLengthOfTable(), count: StoredTable.allCases.count + 1)
  private static let emptyKeys = Bytes(repeating: 0, count: emptyLanes.count * packedBytesMax)

  /// Whether changes are being recorded.
  private(set) var isOpen = false
  /// The position at which the log was last opened.
  private(set) var start = Savepoint()
  private var places: [ActionLocation] = []
  private var packed = ByteBuffer()
  private var unpacked: [Action] = []
  private var lanes = emptyLanes
  /// The keys of the lanes, each in a place of the largest size.
  private var laneKeys = emptyKeys
  /// A number that changes with each mark and each undo. Within a round, only the oldest value of a key matters.
  private var round = 1

  /// The approximate memory of the packed actions, in bytes.
  var packedBytes: Int { places.count * MemoryLayout<ActionLocation>.stride + packed.count }

  /// Starts to record changes. The log must be closed.
  mutating func open(in inMemoryState: InMemoryState) {
    start = mark(in: inMemoryState)
    isOpen = true
  }

  /// Stops recording, and forgets all actions.
  mutating func close() {
    isOpen = false
    if places.count > 256 { places = [] } else { while places.popLast() != nil {} }
    // That is enough for the pages that BF.ADD changes.
    packed.removeAll(keepingUpTo: 48 << 10)
    if !unpacked.isEmpty { unpacked = [] }
  }

  /// Notes the value of a stored key before a change; nil if it was absent.
  mutating func note<Value: ByteString>(_ key: some ByteString, former: Value?) {
    guard key.count + (former?.count ?? 0) <= Self.packedBytesMax else {
      return add(.restore(key.array, former: former?.array))
    }
    key.lend { key in
      if let former { former.lend { pack(key, former: $0) } } else { pack(key, former: nil) }
    }
  }

  /// Notes the value of a stored key before a change, or only its difference from the new value.
  @inline(__always)
  mutating func note<Value: ByteString>(_ key: some ByteString, former: Value?, new: Value?) {
    if places.count >= Self.wholeActionsMax, let former, let new,
      min(former.count, new.count) > Self.headBytes,
      key.lend({ key in former.lend { former in new.lend { noteDifference(key, former: former, new: $0) } } })
    {
      return
    }
    note(key, former: former)
  }

  /// The start of a collection's record, in which the version and the count change with every write.
  private static var headBytes: Int { 104 }

  /// Notes only the changed parts of a record that holds members. Returns false for other records.
  ///
  /// With whole records, a transaction that increments fields of a hash of 20 KiB 50,000 times would hold a gigabyte.
  @inline(never)
  private mutating func noteDifference(_ key: BorrowedBytes, former: BorrowedBytes, new: BorrowedBytes)
    -> Bool
  {
    guard former.count <= 2 * PackedSmallCollection.bytesMax, KeyRecordMetadata(former).holdsMembers else {
      return false
    }
    var head = CommonPrefixAndSuffix(former.part(upTo: Self.headBytes), new.part(upTo: Self.headBytes))
    var rest = CommonPrefixAndSuffix(former.part(from: Self.headBytes), new.part(from: Self.headBytes))
    head.end += former.count - Self.headBytes
    rest.start += Self.headBytes
    // The rest is undone first, which restores the length that the head's patch needs.
    note(key, changing: head.middle(of: former.count), of: former)
    note(key, changing: rest.middle(of: former.count), of: former)
    return true
  }

  /// Notes that a part of a stored key's value is about to be replaced.
  mutating func note(_ key: BorrowedBytes, changing range: Range<Int>, of former: BorrowedBytes) {
    // The patch needs exactly the new value, so the next change of the key must be undone too.
    round += 1
    places.append(.patch)
    packed.append(upTo: key.count + range.count + 16) {
      $0.append(string: key)
      $0.append(string: former.part(range))
      $0.append(littleEndian: key.count << 32 | range.count)
      $0.append(littleEndian: range.lowerBound << 32 | (former.count - range.upperBound))
    }
  }

  private mutating func takePatch() -> Action {
    let numbers = packed.takeLast(16)
    let (sizes, ends) = (Int(numbers.littleEndian(at: 0)), Int(numbers.littleEndian(at: 8)))
    let former = packed.takeLast(sizes & 0xFFFF_FFFF)
    return .patch(
      packed.takeLast(sizes >> 32), CommonPrefixAndSuffix(start: ends >> 32, end: ends & 0xFFFF_FFFF),
      former: former)
  }

  private mutating func pack(_ key: BorrowedBytes, former: BorrowedBytes?) {
    guard places.count < Self.wholeActionsMax else { return shorten(key, former: former) }
    places.append(.whole(key: UInt16(key.count), former: former.map { UInt16($0.count) }))
    packed.append(key, former)
  }

  private mutating func shorten(_ key: BorrowedBytes, former: BorrowedBytes?) {
    let lane = StoredTable(of: key)?.rawValue ?? 0
    let previous = exchange(&lanes[Int(lane)], with: LastKeyLengthOfTable(keyBytes: key.count, round: round))
    let place = Int(lane) * Self.packedBytesMax
    laneKeys.lend { keys in
      let previousKey = keys.part(from: place, upTo: previous.keyBytes)
      let shared = previousKey.memory.sharedCount(with: key.memory)
      // Every new key changes the count of its namespace.
      if previous.round == round, shared == key.count, shared == previousKey.count { return }
      let kept = UInt8(clamping: shared)
      let rest = previousKey.part(from: Int(kept))
      places.append(
        .packed(lane: lane, shared: kept, rest: UInt16(rest.count), former: former.map { UInt16($0.count) }))
      packed.append(rest, former)
    }
    _ = laneKeys.overwrite(from: place) { $0.append(string: key) }
  }

  /// Notes that a stored key is about to change, and that the disk keeps its value.
  mutating func note(keptOnDisk key: Bytes) { add(.revert(key)) }

  /// Notes that a range was hidden.
  mutating func noteClearedRange() { add(.uncover) }

  private mutating func add(_ action: Action) {
    places.append(.unpacked)
    unpacked.append(action)
  }

  /// Returns the current position.
  mutating func mark(in inMemoryState: InMemoryState) -> Savepoint {
    round += 1
    return Savepoint(actionCount: places.count, inMemoryState: inMemoryState)
  }

  /// Whether any pair has changed since a position.
  func hasChanges(since mark: Savepoint) -> Bool { places.count > mark.actionCount }

  /// Forgets the latest change after a position, and returns the action that undoes it; nil if there is none.
  mutating func takeAction(after mark: Savepoint) -> Action? {
    guard hasChanges(since: mark) else { return nil }
    round += 1
    let (key, former): (Bytes, Bytes?)
    switch places.removeLast() {
    case .unpacked: return unpacked.popLast()
    case .patch: return takePatch()
    case .whole(let keyBytes, let formerBytes):
      former = formerBytes.map { packed.takeLast(Int($0)) }
      key = packed.takeLast(Int(keyBytes))
    case .packed(let lane, let shared, let restBytes, let formerBytes):
      former = formerBytes.map { packed.takeLast(Int($0)) }
      let (place, rest) = (Int(lane) * Self.packedBytesMax, packed.takeLast(Int(restBytes)))
      key = laneKeys[place..<place + lanes[Int(lane)].keyBytes].array
      _ = laneKeys.overwrite(from: place + Int(shared)) { $0.append(rest) }
      lanes[Int(lane)].keyBytes = Int(shared) + rest.count
    }
    return .restore(key, former: former)
  }
}

extension ByteBuffer {
  @inline(__always)
  fileprivate mutating func append(_ key: BorrowedBytes, _ value: BorrowedBytes?) {
    append(upTo: key.count + (value?.count ?? 0)) {
      $0.append(string: key)
      if let value { $0.append(string: value) }
    }
  }
}
