import RaftBackup
import RaftCore
import RaftKVMachine
import RaftServer
import RaftStore
import RaftSystem

/// Restores from a destination with the code of `raftnode snapshot restore`, and compares the result with the record.
struct RestoreChecker {
  let stage: BackupRunContext
  /// The file for a downloaded backup. Its name affects no run.
  private let path = RestoreChecker.temporaryPath()

  static func temporaryPath() -> String {
    (getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp")
      + "/raftsim-\(UInt64.random(in: 0 ... .max)).snapshot"
  }

  init(on stage: BackupRunContext) { self.stage = stage }

  private var record: ExpectedDataHistory { stage.record }

  /// Returns why some moment of a span can't be restored; nil if all can.
  func obstacle(toRestoring span: ClosedRange<UInt64>, from folder: InMemoryObjectStore) -> String? {
    stage.count(.span)
    do {
      // One replay passes all moments. The second one starts from a later backup, as a real restore would.
      try restore(at: span.upperBound, from: folder, startingBy: span.lowerBound)
      try restore(at: span.lowerBound + stage.random.next() % UInt64(span.count), from: folder)
      return nil
    } catch {
      return "\(error)"
    }
  }

  /// Returns why the end of the log archive lacks the last write; nil if it has it.
  func obstacleToRestoringAll(from folder: InMemoryObjectStore) -> String? {
    do {
      let reached = try restore(to: .latest, from: folder)
      return reached >= record.last.revision
        ? nil : "the log ends at revision \(reached), before \(record.last.revision)"
    } catch {
      return "\(error)"
    }
  }

  /// Restores to some moment of the run. That may be refused, but must not give other data.
  func tryAnyMoment(in folder: InMemoryObjectStore) {
    let change = stage.random.pick(record.changes)
    do {
      guard stage.random.oneIn(2) else { return try restore(at: change.time + 1, from: folder) }
      let reached = try restore(to: .before(revision: change.revision + 1), from: folder)
      require(reached, includes: change, andAtMost: change)
    } catch {
      stage.count(.refusal)
    }
  }

  /// Restores to the end of the log. That may be refused, but must not stop before a time that was once stored.
  func tryLatest(in folder: InMemoryObjectStore, storedThrough time: UInt64) {
    guard let reached = try? restore(to: .latest, from: folder) else { return stage.count(.refusal) }
    require(reached, includes: record.lastChange { $0.time < time }, andAtMost: record.last)
  }

  private func restore(at time: UInt64, from folder: InMemoryObjectStore, startingBy start: UInt64? = nil)
    throws
  {
    let reached = try restore(to: .at(milliseconds: time), from: folder, startingBy: start)
    // The log archive may end within that millisecond.
    require(
      reached, includes: record.lastChange { $0.time < time },
      andAtMost: record.lastChange { $0.time <= time })
  }

  private func require(
    _ reached: UInt64, includes least: ExpectedDataHistory.Change, andAtMost most: ExpectedDataHistory.Change
  ) {
    if reached < least.revision {
      stage.timeline.fail(
        "a restore passes over a gap in silence: it ends at revision \(reached), before \(least.revision)")
    } else if record.lastChange(where: { $0.revision <= reached }).revision > most.revision {
      stage.timeline.fail("a restore goes beyond its moment: to revision \(reached), after \(most.revision)")
    }
  }

  /// Compares the data after each replayed command and at the end. Returns the revision that was reached.
  private func restore(
    to point: RestorePoint, from folder: InMemoryObjectStore, startingBy start: UInt64? = nil
  )
    throws -> UInt64
  {
    let log = try LogArchive(in: folder)
    let base = try start.map { try PointInTimeReplay(log, to: .at(milliseconds: $0)).base }
    let replay = try PointInTimeReplay(log, from: base, to: point)
    try SequentialFileWriter(draft: path).append((folder.object(replay.base.name) ?? [])[...])
    defer { unlink(path) }
    var saved = try SavedSnapshot(file: path)
    saved.replay = replay
    let machine = try saved.loadInMemory(KeyValueMachine()) { compare($0, at: $1.revision) }
    if compare(machine, at: replay.reached.revision) { stage.count(.restore) }
    return replay.reached.revision
  }

  private func compare(_ machine: KeyValueMachine, at revision: UInt64) -> Bool {
    if ExpectedDataHistory.data(in: machine) == record.lastChange(where: { $0.revision <= revision }).data {
      return true
    }
    stage.timeline.fail("a restore has the wrong data: at revision \(revision)")
    return false
  }
}
