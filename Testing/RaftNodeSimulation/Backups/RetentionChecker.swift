import RaftBackup
import RaftServer

/// The schedules as the operator has meant them, and the rule that no node deletes what they keep.
final class RetentionChecker {
  private let timeline: SimulationTimeline
  /// Each schedule, with the time at which the cluster acknowledged its replacement.
  private var schedules: [(schedule: BackupState.Schedule, end: UInt64)] = []

  init(on timeline: SimulationTimeline) { self.timeline = timeline }

  /// The newest schedule, even if it was turned off.
  var newest: BackupState.Schedule? { schedules.last?.schedule }

  /// Notes a new schedule, or none. While the request is under way, nodes may follow the old one or the new one.
  func replace(by schedule: BackupState.Schedule?, request: () -> Void) {
    let former = schedules.indices.last
    if let schedule { schedules.append((schedule, .max)) }
    request()
    if let former { schedules[former].end = min(schedules[former].end, timeline.now) }
  }

  /// Checks that the schedule allows a request to delete.
  func checkDeletion(of name: String, in folder: InMemoryObjectStore, of destination: SimulatedDestination) {
    // A node may not know yet what the destination has lost.
    let whole = InMemoryObjectStore(folder.objects.merging(destination.lost) { $1 })
    let last = InMemoryObjectStore.entries(ofSegment: name)?.upperBound
    guard folder.objects[name] != nil, last != nil || BackupName(name) != nil else { return }
    // A node needs a moment between reading the schedule and sending its request.
    let valid = schedules.filter {
      $0.end >= timeline.now - .milliseconds(100) && $0.schedule.place == destination.place
    }.map(\.schedule)
    if valid.contains(where: {
      isSurplus(name, in: folder, under: $0) || isSurplus(name, in: whole, under: $0)
    }) {
      return
    }
    let promise =
      valid.last.map { "\($0.keep) backups, one every \($0.seconds) s" } ?? "no schedule for that place"
    timeline.fail("a node deletes what the schedule keeps: \(name), with \(promise)")
  }

  /// A schedule keeps its last backups, and every moment since the one that is `keep - 1` intervals old.
  private func isSurplus(_ name: String, in folder: InMemoryObjectStore, under schedule: BackupState.Schedule)
    -> Bool
  {
    let (backups, keep) = (folder.backups, Int(schedule.keep))
    guard let newest = backups.last else { return true }
    let base = backups.lastIndex { $0.time <= newest.time - (keep - 1) * Int(schedule.seconds) * 1_000 } ?? 0
    if let entries = InMemoryObjectStore.entries(ofSegment: name) {
      return entries.upperBound <= backups[base].last
    }
    guard let position = backups.dropLast(keep).firstIndex(where: { $0.name == name }) else { return false }
    if position < base { return true }
    // A backup within that time may go if no stored entry needs it.
    let (own, pieces) = (backups[position].last, folder.pieces.compactMap(InMemoryObjectStore.entries))
    func isStored(after entry: UInt64) -> Bool { pieces.contains { $0.contains(entry + 1) } }
    return position > 0
      && (!isStored(after: own)
        || stride(from: backups[position - 1].last, to: own, by: 1).allSatisfy(isStored))
  }
}
