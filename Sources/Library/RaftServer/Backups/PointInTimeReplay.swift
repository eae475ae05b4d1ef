import RaftBackup
import RaftCore
import RaftStore
import RaftText

/// Brings the state of a backup forward to a moment, with the entries of the log archive.
package final class PointInTimeReplay {
  /// The size of the changes that may wait in memory, in bytes.
  private static var unwrittenBytesMax: Int { 32 << 20 }

  package let base: BackupPosition
  private let log: LogArchive
  private let point: RestorePoint
  /// The last entry, and the time and revision of the last command, that were applied.
  package private(set) var reached: (index: UInt64, time: UInt64, revision: UInt64)
  /// The error of the place that has ended the replay.
  package private(set) var failure: BackupError?
  /// Whether the log may end before the moment.
  package var mayEndEarly = false
  /// Whether all of the log archive was applied.
  package private(set) var isAtEndOfLog = false
  /// Receives the time that was reached, after each segment.
  package var progress: (UInt64) -> Void = { _ in }

  /// Plans a replay, by default from the newest backup before the moment.
  package init(_ log: LogArchive, from base: BackupPosition? = nil, to point: RestorePoint)
    throws(BackupError)
  {
    var base = base
    if base == nil { base = try log.newestBackup(where: point.includes) }
    guard let base else {
      let oldest = try log.oldestBackup()
      throw BackupError(
        "that is before the oldest backup, which is from \(Self.text(oldest.time, oldest.revision))")
    }
    (self.log, self.base, self.point) = (log, base, point)
    reached = (base.index, base.time, base.revision)
  }

  /// The moment that was reached, in words.
  package var reachedText: String { Self.text(reached.time, reached.revision) }

  private static func text(_ time: UInt64, _ revision: UInt64) -> String {
    "\(CalendarTime.text(milliseconds: time)), revision \(revision)"
  }

  /// Applies the entries to the backup's state. The applier must not get further ones, because the moment may lie
  /// within an entry.
  ///
  /// - Parameter observe: Sees the machine after each command, and returns whether to go on.
  func run<Machine>(
    on applier: inout Applier<Machine>, observe: SavedSnapshot.Observer<Machine>?,
    preview: SavedSnapshot.Preview<Machine>? = nil
  )
    throws(StoreError)
  {
    guard applier.last.index.rawValue == base.index else {
      throw .failed("\(base.name) was replaced; try again")
    }
    while case let entries = try nextEntries(), !entries.isEmpty {
      for entry in entries {
        let goesOn: Bool
        do { goesOn = try apply(entry, to: &applier, observe, preview) } catch let error as MalformedBytes {
          throw .corrupt("entry \(entry.id) of the log archive cannot be applied: \(error)")
        } catch {
          throw .failed("\(error)")
        }
        if let failure = applier.failure { throw failure }
        reached = (
          applier.last.index.rawValue, applier.timeOffset.date(of: applier.time), applier.revision.number
        )
        guard goesOn else { return }
        guard applier.state?.recentBytes ?? 0 >= Self.unwrittenBytesMax else { continue }
        applier.commit()
        applier.prepareFlush()
        try applier.state?.flush()
      }
      progress(reached.time)
    }
  }

  private var advice: String { "to get that state, use --before \(reached.revision &+ 1)" }

  private func nextEntries() throws(StoreError) -> [Entry<Bytes>] {
    // Counter-example to taking the backup: a cleaner has removed all files named `*.log`, and nobody notices.
    guard log.hasSegments || point != .latest else {
      throw .corrupt("there is no log archive after the backup of \(reachedText); \(advice)")
    }
    do throws(BackupError) {
      let entries = try log.entries(after: reached.index, of: base.cluster)
      isAtEndOfLog = entries.isEmpty
      if !entries.isEmpty || mayEndEarly || point.isReached(revision: reached.revision, time: reached.time) {
        return entries
      }
    } catch {
      let isGap = error.code == LogArchive.gapCode
      // A time isn't enough here, because the missing segment may begin in the same millisecond.
      if isGap, !point.includes(revision: reached.revision &+ 1, time: 0) { return [] }
      failure = error
      throw isGap
        ? .corrupt("the log archive is unreadable after \(reachedText): \(error); \(advice)")
        : .failed("\(error)")
    }
    throw .corrupt(
      "the log archive ends earlier, at \(reachedText), and can't tell whether anything was written since; \(advice). "
        + "For the newest state, give 'latest' as the time")
  }

  /// Applies the commands of an entry that come before the moment. Returns whether later ones may do so too.
  private func apply<Machine>(
    _ entry: Entry<Bytes>, to applier: inout Applier<Machine>, _ observe: SavedSnapshot.Observer<Machine>?,
    _ preview: SavedSnapshot.Preview<Machine>?
  ) throws -> Bool {
    let time = max(applier.time, entry.batchTime ?? 0)
    func isIncluded() -> Bool {
      point.includes(revision: applier.nextRevision(at: time).number, time: applier.timeOffset.date(of: time))
    }
    guard isIncluded() else { return false }
    try applier.begin(entry)
    defer { applier.skipRestOfEntry() }
    while isIncluded() {
      try preview?(applier.machine, applier.nextRevision(at: time).number)
      if observe != nil { applier.record = [] }
      guard try applier.next() != nil else { return true }
      if let command = applier.record?.first, observe?(applier.machine, command) == false { break }
    }
    return false
  }
}
