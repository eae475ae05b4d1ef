import RaftBackup
import RaftCore
import RaftKVClient
import RaftKVExport
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem
import RaftText

/// The values that undo an accident.
///
/// The keys that a command changes are known only after it has run, so the log is replayed twice. The first replay finds
/// the keys, and the second stops before their changes. The values wait in a file, because they may not fit into memory.
package final class UndoPlan {
  /// Something to read before the command with a revision.
  private enum ReadBeforeRevision {
    case value(UndoKeyChangeTracker.Key)
    case trace(UndoKeyChangeTracker.Key)
    case flush(namespace: Bytes?)
    case existence(UndoKeyChangeTracker.Key, question: Int)
  }

  private let choice: KeyFilterOptions
  private let values: ScratchFile
  private var accident: UndoKeyChangeTracker
  private var belongings: UndoNamespaceItemTracker
  private var traces: [UndoKeyChangeTracker.Key: KeyStateToRestore.StateBeforeUndo] = [:]
  /// The keys that were absent before the accident.
  private var created: [UndoKeyChangeTracker.Key] = []
  /// The questions of the ``UndoAffectedKeys`` whose keys existed.
  private var existing = Set<Int>()
  /// The keys whose values without the accident are unknown.
  private var uncertain = Set<UndoKeyChangeTracker.Key>()

  /// The number of changes to undo, and the time of the first.
  package var count: Int { accident.count > 0 ? accident.count : namespaceItems.count }
  package var time: UInt64 { accident.time ?? belongings.time ?? 0 }
  /// The settings, libraries and users of namespaces that the accident has changed.
  package var namespaceItems: [NamespaceItemToRestore] {
    choice.match == nil ? Array(belongings.changed.values) : []
  }

  /// Whether the chosen changes include some of the whole cluster, which an undo never reverts.
  package var leavesSharedChanges: Bool { belongings.sharedCount > 0 && !choice.isGiven }

  /// - Parameter node: The cluster whose latest writes the log archive must have; nil to take the archive as it is.
  package init(
    _ revisions: ClosedRange<UInt64>, at place: String, keys: KeyFilterOptions, authors: ChangeAuthorFilter,
    awaiting node: NodeConnectionOptions?
  ) throws {
    (choice, values, accident) = (
      keys, try ScratchFile(), UndoKeyChangeTracker(revisions, keys: keys, authors: authors)
    )
    belongings = UndoNamespaceItemTracker(revisions, keys: keys, authors: authors)
    if let node, let obstacle = try ArchiveCatchUp(place: place, node: node, namespace: keys.only).obstacle()
    {
      throw NodeError.notInTime(Self.refusal(obstacle))
    }
    let log = try PointInTimeRestoreSource.reading(place) { try PointInTimeRestoreSource.log(at: place) }
    let base = try PointInTimeRestoreSource.reading(place) {
      try PointInTimeReplay(log, to: .before(revision: revisions.lowerBound)).base
    }
    let search = try PointInTimeReplay(log, from: base, to: .latest)
    var past = try PointInTimeRestoreSource(place, replay: search, beside: nil)
    defer { past.copy.remove() }
    try findKeys(in: past, search, isWhole: node != nil)
    if node == nil, let newest = try log.backup(beyond: search) {
      StandardError.write(
        "raftnode: warning: the log archive ends before \(newest.name), so later writes may be overlooked")
    }
    let stops = stops
    if let end = stops.last?.revision {
      past.replay = try PointInTimeReplay(log, from: base, to: .before(revision: end))
      try read(
        stops[...], in: past,
        datedBy: try PointInTimeRestoreSource.reading(place) { try log.latestTimeOffset() })
    }
    accident.influence.resolve(existing: existing)
    uncertain = Set(
      accident.influence.affectedKeys.filter { accident.course(of: $0).map { $0.later != nil } ?? true })
  }

  private static func refusal(_ reason: String) -> String {
    "\(reason). An undo could bring back what others have removed since, so nothing was written. To undo anyway, add --force"
  }

  /// Visits the keys that the accident has changed.
  ///
  /// - Parameter settle: Writes the visited keys, and returns those that haven't got their former values back.
  package func visitKeys(
    _ visit: (KeyStateToRestore) throws -> Void, settle: () throws -> [KeyStateToRestore.NamespaceAndKey]
  ) throws {
    var moved = UndoRenameProtectedKeys(of: accident, created: created)
    // A key that others have changed is never written, so it needn't wait for its sources.
    let waiting = moved.receivers.filter { accident.keys[$0]?.later == nil }
    try visitAll { if !waiting.contains($0.id) { try visit($0) } }
    guard !waiting.isEmpty else { return }
    for key in try settle() { moved.noteUnrestored(key) }
    try visitAll {
      guard waiting.contains($0.id) else { return }
      var key = $0
      key.origin = moved.origins[key.id]
      try visit(key)
    }
  }

  private func visitAll(_ visit: (KeyStateToRestore) throws -> Void) throws {
    func offer(_ key: UndoKeyChangeTracker.Key, _ value: DumpedKey?) throws {
      let (course, write) = (accident.course(of: key), accident.influence.dependentWrite(to: key))
      var wanted = KeyStateToRestore(
        namespace: key.namespace, name: key.name, value: value,
        trace: traces[key] ?? KeyStateToRestore.StateBeforeUndo(),
        later: course?.later, earlier: course?.earlier ?? write?.change)
      if uncertain.contains(key) {
        (wanted.isUncertain, wanted.later) = (true, course?.later ?? write?.change)
        wanted.dependency = write?.source == key ? nil : write?.source
      }
      try visit(wanted)
    }
    // Removals come first, because they make room.
    for key in created {
      let isReported = uncertain.contains(key) || accident.influence.dependentWrite(to: key) != nil
      if traces[key] != nil || isReported { try offer(key, nil) }
    }
    for key in uncertain.filter({ accident.keys[$0] == nil }).sorted(by: Self.isBefore) {
      try offer(key, nil)
    }
    var offset: UInt64 = 0
    while offset < values.bytes {
      var head = ByteReader(try values.read(8, at: offset))
      let length = try head.readUInt64()
      let value = try DumpedKey(decoding: values.read(Int(length), at: offset + 8))
      offset += 8 + length
      try offer(UndoKeyChangeTracker.Key(namespace: value.namespace, name: value.name), value)
    }
  }

  private func findKeys(in past: PointInTimeRestoreSource, _ replay: PointInTimeReplay, isWhole: Bool) throws
  {
    let (revisions, line) = (accident.revisions, ProgressLine(isLogged: true))
    defer { line.end() }
    replay.progress = { line.tell("searching: \(CalendarTime.text(milliseconds: $0))") }
    let observe: SavedSnapshot.Observer<KeyValueMachine> = { [self] machine, applied in
      if applied.revision >= revisions.lowerBound {
        let command = ReplayedCommandEffects(applied, in: machine)
        accident.take(command)
        belongings.take(command, in: machine)
      }
      return true
    }
    let preview: SavedSnapshot.Preview<KeyValueMachine> = { [self] in belongings.preview($0, before: $1) }
    do {
      try past.examine(for: choice, observe: observe, preview: preview) { _ in }
    } catch {
      guard let gap = replay.failure, gap.code == LogArchive.gapCode else { throw error }
      let text = "the log archive is unreadable after \(replay.reachedText): \(gap)"
      guard replay.reached.revision >= revisions.upperBound else {
        throw StoppedNodeDirectoryError.unfit("\(text); only changes up to there can be undone")
      }
      guard !isWhole else { throw StoppedNodeDirectoryError.unfit(Self.refusal(text)) }
      line.warn("warning: \(text); a key that others have removed since then may come back")
    }
    guard isWhole || revisions.upperBound == .max || replay.reached.revision >= revisions.upperBound else {
      throw StoppedNodeDirectoryError.unfit(
        "the log archive ends earlier, at \(replay.reachedText); wait until "
          + "the change is archived, or use FIRST-latest"
      )
    }
    guard count > 0 else {
      throw StoppedNodeDirectoryError.unfit(
        "no change up to \(replay.reachedText) matches the options; see raftnode history")
    }
    line.warn("changes to undo: \(count); searched to \(replay.reachedText)")
    if leavesSharedChanges {
      let changes = TextFormatting.count(belongings.sharedCount, "change")
      line.warn("not undone: \(changes) of the cluster's users, settings or shared functions")
    }
    if let script = accident.searchingScript {
      line.warn(
        "warning: a script has searched for keys, or used a key that the accident changed, at revision \(script.revision); "
          + "without the accident, it might also have changed keys that are now undone")
    }
  }

  private static func isBefore(_ one: UndoKeyChangeTracker.Key, _ other: UndoKeyChangeTracker.Key) -> Bool {
    one.name.lexicographicallyPrecedes(other.name)
  }

  /// The stops of the second replay, in order.
  private var stops: [(revision: UInt64, stop: ReadBeforeRevision)] {
    var stops = accident.flushed.map {
      (revision: $0.value.first, stop: ReadBeforeRevision.flush(namespace: $0.key))
    }
    for (key, course) in accident.keys.sorted(by: { Self.isBefore($0.key, $1.key) }) {
      stops.append((course.first, .value(key)))
      stops.append((course.last + 1, .trace(key)))
    }
    for (number, key, revision) in accident.influence.questions {
      stops.append((revision, .existence(key, question: number)))
    }
    return stops.sorted { $0.revision < $1.revision }
  }

  /// Reads all dates with the cluster's current offset. With that of their own moment, a key would seem to have expired
  /// if the clock was behind then, and would live too long if it was ahead.
  private func read(
    _ stops: ArraySlice<(revision: UInt64, stop: ReadBeforeRevision)>, in past: PointInTimeRestoreSource,
    datedBy offset: LogToWallClockOffset
  ) throws {
    var stops = stops
    let preview: SavedSnapshot.Preview<KeyValueMachine> = { [self] machine, next in
      while let first = stops.first, first.revision <= next {
        try read(stops.removeFirst().stop, in: machine.dated(by: offset))
      }
    }
    try past.examine(for: nil, observe: nil, preview: preview) { try preview($0, .max) }
  }

  private func read(_ stop: ReadBeforeRevision, in machine: KeyValueMachine) throws {
    switch stop {
    case .value(let key):
      if let value = try machine.savedKey(key.name, in: key.namespace) {
        try keep(value)
      } else {
        created.append(key)
      }
    case .trace(let key): traces[key] = try KeyStateToRestore.StateBeforeUndo(of: key, in: machine)
    case .existence(let key, let question):
      if machine.savedHead(of: key.name, in: key.namespace) != nil { existing.insert(question) }
    case .flush(let namespace):
      try machine.visitKeys(in: namespace ?? choice.only, matching: choice.pattern) {
        guard accident.keys[UndoKeyChangeTracker.Key(namespace: $0.namespace, name: $0.name)] == nil,
          namespace != nil || accident.flushed[$0.namespace] == nil
        else { return }
        try keep($0)
      }
    }
  }

  private func keep(_ value: DumpedKey) throws {
    let bytes = value.encoded()
    var head = ByteWriter()
    head.write(UInt64(bytes.count))
    for part in [head.bytes, bytes] { try values.append(part[...]) }
  }
}
