import RaftCore
import RaftStateMachine

/// The state of a read outside the log. While a log entry is applied, it is empty, so no replicated result depends on it.
///
/// A key or field is *overdue* if it expires after the last entry, but not after the time of the read. Such data stays
/// visible, and the read only notes that it has seen some; see `BoundedReadResult.needsTick`.
struct ReadOnlyQueryState: Sendable {
  fileprivate var time: UInt64 = 0
  fileprivate var seed: UInt64 = 0
  private var notesOverdue = false
  private(set) var hasSeenOverdue = false
  private(set) var isMemoryTight = false
  /// Whether it runs on the loop, and whether it has met a value that is too long for that.
  var isBrief = false
  var hasMetLongValue = false

  init() {}

  init(_ moment: ReadContext, after logTime: UInt64) {
    time = moment.time
    seed = moment.seed
    isMemoryTight = moment.isMemoryTight
    notesOverdue = moment.mayAwaitTick && moment.time > logTime
  }

  /// Notes a value that hasn't expired by the time of the log. The start of its record is enough.
  @inline(__always)
  mutating func note(_ header: StoredValue.Header, of record: some ByteString) {
    guard notesOverdue else { return }
    note(expiry: header.kind == .hash ? record.lend { Self.firstExpiry(inHash: $0) } : header.expiry)
  }

  fileprivate mutating func note(expiry: UInt64?) {
    if notesOverdue, let expiry, expiry <= time { hasSeenOverdue = true }
  }

  private static func firstExpiry(inHash record: BorrowedBytes) -> UInt64? { KeyRecordMetadata(record).due }
}

extension Keyspace {
  /// The time that replies report. Unlike ``time``, it advances between entries. Otherwise, the pending entries of a
  /// crashed consumer would never grow older in an idle cluster.
  var currentTime: UInt64 { max(time, reading.time) }

  /// The number from which random choices start.
  var randomSeed: UInt64 { revision ^ reading.seed }

  /// Returns the time from which the remaining lifetime of visible data counts. At least a millisecond remains.
  func currentTime(before expiry: UInt64) -> UInt64 { expiry > time ? min(currentTime, expiry - 1) : time }

  /// Makes the read count as having seen the key that expires first.
  mutating func noteNextExpiry() {
    guard expiries.mayHaveExpired(at: reading.time) else { return }
    let next = nextExpiry
    reading.note(expiry: next)
  }
}
