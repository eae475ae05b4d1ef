import RaftCore

/// The start of a snapshot's content. The sessions follow it.
///
/// Layout: a byte with the level and two flags, and then ``numbers`` of 8 bytes each, little-endian. The level comes first
/// because it determines which versions can read the rest.
package struct SnapshotContentHeader {
  /// The flags in the first byte. Version 0.2 had no revision, and used the index instead.
  private static var revisionFlag: UInt8 { 0x80 }
  private static var chainsFlag: UInt8 { 0x40 }
  /// The flags in the revision.
  private static var backupsFlag: UInt64 { 1 << 63 }
  private static var offsetFlag: UInt64 { 1 << 62 }
  /// The flags in the time.
  private static var idempotencyFlag: UInt64 { 1 << 63 }
  private static var skipsFlag: UInt64 { 1 << 62 }

  package let level: UInt8
  /// The last applied entry, so that the snapshot can't be mistaken for another one.
  package let last: EntryID
  /// The time of the log and the revision at the last command.
  package private(set) var time: UInt64
  package private(set) var revision: UInt64
  /// The milliseconds by which the time of day is later than that of the log; nil if they agree.
  package var timeOffset: Int64?
  /// Whether the parts of large commands follow the sessions, and whether the backup state comes before the machine.
  package var hasChains = false
  package var hasBackups = false
  /// Whether idempotency keys come directly before the machine.
  package var hasIdempotencyKeys = false
  /// Whether the skipped commands follow the parts of large commands.
  package var hasSkips = false

  package init(level: UInt8, last: EntryID, time: UInt64, revision: UInt64) {
    (self.level, self.last, self.time, self.revision) = (level, last, time, revision)
  }

  /// Returns the feature level in a snapshot's first byte.
  package static func level(in mark: UInt8) -> UInt8 { mark & ~(revisionFlag | chainsFlag) }

  /// Reads the head after its first byte. `next` returns the following numbers.
  package init<Failure>(mark: UInt8, next: () throws(Failure) -> UInt64) throws(Failure) {
    let last = EntryID(term: Term(try next()), index: LogIndex(try next()))
    self.init(level: Self.level(in: mark), last: last, time: try next(), revision: last.index.rawValue)
    hasChains = mark & Self.chainsFlag != 0
    hasIdempotencyKeys = time & Self.idempotencyFlag != 0
    hasSkips = time & Self.skipsFlag != 0
    time &= ~(Self.idempotencyFlag | Self.skipsFlag)
    guard mark & Self.revisionFlag != 0 else { return }
    let number = try next()
    revision = number & ~(Self.backupsFlag | Self.offsetFlag)
    hasBackups = number & Self.backupsFlag != 0
    if number & Self.offsetFlag != 0 { timeOffset = Int64(bitPattern: try next()) }
  }

  /// The first byte.
  package var mark: UInt8 { level | Self.revisionFlag | (hasChains ? Self.chainsFlag : 0) }

  package var numbers: [UInt64] {
    let flags = (hasBackups ? Self.backupsFlag : 0) | (timeOffset == nil ? 0 : Self.offsetFlag)
    let flaggedTime = time | (hasIdempotencyKeys ? Self.idempotencyFlag : 0) | (hasSkips ? Self.skipsFlag : 0)
    var numbers = [last.term.rawValue, last.index.rawValue, flaggedTime, revision | flags]
    if let timeOffset { numbers.append(UInt64(bitPattern: timeOffset)) }
    return numbers
  }
}
