import RaftBackup
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem
import RaftText

/// A snapshot file or a backup, with the part of the log archive that brings it to a moment.
package struct PointInTimeRestoreSource {
  package let copy: FetchedBackup
  var replay: PointInTimeReplay?
  private let source: String
  /// The address of the backup, if it stands for the latest moment of a destination that has no log archive.
  private var latestWithoutArchive: String?
  /// The time that was asked for, in the cluster's time; nil for any other kind of moment.
  private var wantedTime: UInt64?
  /// Whether no option has named the moment.
  private var isMomentImplied = false

  /// Downloads the backup that a moment needs. Without a moment, a destination means its latest one. Remove ``copy``
  /// afterwards.
  ///
  /// - Parameters:
  ///   - node: The cluster that may still have to store the changes up to the moment.
  ///   - skew: The clock skew of that cluster.
  package init(
    _ source: String, at moment: PointInTimeOptions, beside volume: String?,
    awaiting node: NodeConnectionOptions? = nil,
    skew: ClusterTimeOffset? = nil
  ) throws {
    self = try Self.reading(source) {
      if let time = try moment.time() {
        return try Self.state(of: source, at: time, beside: volume, awaiting: node, skew: skew)
      }
      guard moment.isGiven || Self.isDestination(source) else {
        return try Self(source, replay: nil, beside: volume)
      }
      if var scheduled = node.flatMap({ ClusterBackupDestination(source, of: $0) }),
        scheduled.awaitChanges(through: moment.before.map { Revision($0).time } ?? .max) == true,
        moment.before == nil
      {
        throw NodeError.notInTime(
          "the cluster's latest changes are not archived; see raftnode backup, or choose an earlier moment with --at"
        )
      }
      guard moment.isGiven else { return try Self.latestState(of: source, beside: volume) }
      let point = moment.before.map { RestorePoint.before(revision: $0) } ?? .latest
      return try Self(source, replay: PointInTimeReplay(Self.log(at: source), to: point), beside: volume)
    }
    isMomentImplied = !moment.isGiven
  }

  /// A schedule without a log archive has no later moment than its newest backup. Only that backup tells whether the schedule has none.
  private static func latestState(of place: String, beside volume: String?) throws -> Self {
    let log = try log(at: place)
    if log.hasSegments { return try Self(place, replay: PointInTimeReplay(log, to: .latest), beside: volume) }
    var past = try Self(place, replay: nil, beside: volume)
    past.latestWithoutArchive = "\(try BackupLocation(place))/\(log.newestBackupName)"
    return past
  }

  private static func isDestination(_ source: String) -> Bool {
    (try? BackupLocation(source)).map { $0.splitName == nil } ?? false
  }

  /// Throws if a cluster archives its log to a destination. The latest moment there includes any accident, so importing it
  /// would bring nothing back.
  package static func checkIsForeign(_ source: String, to node: NodeConnectionOptions) throws {
    guard isDestination(source), let own = ClusterBackupDestination(source, of: node) else { return }
    let newest = try reading(source) { try BackupLocation(own.address).backups().last }
    throw UsageError(
      "\(source) means its latest moment, which this cluster has already. Choose an earlier one with --before or --at"
        + (newest.map { ", or name the newest backup: \(own.address)/\($0.name)" } ?? ""))
  }

  /// Takes the backup as it is, for a state machine whose commands only its own program can apply.
  ///
  /// - Throws: `StoppedNodeDirectoryError` if the log archive has later commands, or an option has named a moment. Only a
  ///   replay tells whether the archive reaches that moment.
  mutating func forgoReplay() throws {
    guard let base = replay?.base else { return }
    let log = try Self.reading(source) { try Self.log(at: source) }
    let later = ChangesAfterBackup(in: log, after: base, isKeyValue: false)
    guard isMomentImplied, later.count == 0, later.failure == nil else {
      throw StoppedNodeDirectoryError.unfit(
        "\(source) belongs to a custom state machine, so only its program can replay the commands since its backup; "
          + "let it call Replica.restore with the destination and the point in time. To do without them, name the backup: "
          + address(of: base))
    }
    replay = nil
  }

  private func address(of backup: BackupPosition) -> String {
    "\((try? BackupLocation(source))?.description ?? source)/\(backup.name)"
  }

  private static func state(
    of place: String, at typed: TimeArgument, beside volume: String?, awaiting node: NodeConnectionOptions?,
    skew: ClusterTimeOffset?
  ) throws -> Self {
    let time = node.map { clusterTime(of: typed, in: place, asking: $0, skew: skew) } ?? typed.milliseconds
    var scheduled = node.flatMap { ClusterBackupDestination(place, of: $0) }
    let isPast = time <= max(Timestamp.now.sinceEpoch, scheduled?.view.now ?? 0)
    let lacksChanges = isPast ? scheduled?.awaitChanges(through: time) : true
    let (log, backups) = (try log(at: place), try BackupLocation(place).backups())
    // A name has the second in which the backup began, and its data is a little later.
    let named = backups.indices.filter { backups[$0].backup.seconds * 1_000 == time }
    if let first = named.first, typed.backupName != nil || first == 0 || !log.hasSegments {
      let chosen = named.first { backups[$0].name.lowercased().contains(typed.backupName ?? "") } ?? first
      return try Self("\(place)/\(backups[chosen].name)", replay: nil, beside: volume)
    }
    let replay = try PointInTimeReplay(log, to: .at(milliseconds: time))
    // An idle cluster stores nothing, so its log ends early. Only that cluster can confirm that no change is missing, and not
    // even it if the log was turned off, and a later backup has the changes.
    replay.mayEndEarly =
      try lacksChanges == false && log.hasSegments && log.newestBackup { _, _ in true } == replay.base
    var past = try Self(place, replay: replay, beside: volume)
    past.wantedTime = time
    return past
  }

  /// Allows for the skew of a running cluster, if the backups are its own.
  private static func clusterTime(
    of typed: TimeArgument, in place: String, asking node: NodeConnectionOptions, skew: ClusterTimeOffset?
  ) -> UInt64 {
    guard typed.backupName == nil, let skew, !skew.isZero,
      let cluster = try? node.ask(.status)["cluster"]?.string,
      (try? BackupLocation(place).backups())?.first?.backup.cluster == cluster
    else { return typed.milliseconds }
    return skew.convert(typed, of: "--at")
  }

  init(_ source: String, replay: PointInTimeReplay?, beside volume: String?) throws {
    (self.source, self.replay) = (source, replay)
    copy = try FetchedBackup(replay.map { "\(source)/\($0.base.name)" } ?? source, beside: volume)
  }

  static func log(at place: String) throws -> LogArchive {
    guard place.contains("://"), case let address = try BackupLocation(place), address.splitName == nil else {
      throw UsageError(
        "\(place) has no log archive; name the destination of a schedule: s3://BUCKET/PREFIX or file:///DIRECTORY"
      )
    }
    return try LogArchive(at: address)
  }

  /// Gives the errors of a place their exit status.
  package static func reading<Value>(_ place: String, _ body: () throws -> Value) throws -> Value {
    do { return try body() } catch let error as BackupError { throw NodeError(error, at: place) }
  }

  /// Lends the snapshot, which replays the log when it is loaded.
  func withSnapshot<Value>(showsProgress: Bool = true, _ body: (SavedSnapshot) throws -> Value) throws
    -> Value
  {
    var saved = try SavedSnapshot(file: copy.file)
    let line = ProgressLine(isLogged: true)
    defer { line.end() }
    saved.replay = replay
    saved.latestWithoutArchive = try latestWithoutArchive.map {
      ($0, try SnapshotFileReader(copy.file).head.cluster)
    }
    if showsProgress { replay?.progress = { line.tell("replaying: \(CalendarTime.text(milliseconds: $0))") } }
    do { return try body(saved) } catch {
      if let failure = replay?.failure, failure.code != LogArchive.gapCode {
        throw NodeError(failure, at: source)
      }
      guard let error = error as? StoreError else { throw error }
      if case .failed = error { throw StoppedNodeDirectoryError.failed("\(error)") }
      guard isMomentImplied, let replay else { throw StoppedNodeDirectoryError.unfit("\(error)") }
      throw StoppedNodeDirectoryError.unfit(
        "\(error). To do without the log archive, name the backup: \(address(of: replay.base))")
    }
  }

  /// Lends the snapshot for a restore, with the splits that the destination records.
  package func withSnapshotToRestore<Value>(_ body: (SavedSnapshot) throws -> Value) throws -> Value {
    let splits = try recordedSplits()
    for split in splits {
      let names = TextFormatting.list(split.labels.map { Bytes($0.utf8).quotedName })
      StandardError.write(
        "raftnode: the site '\(split.site)' has split off with \(names), which the restored cluster therefore does not serve; "
          + "see raftnode namespaces reopen --help")
    }
    return try withSnapshot { saved in
      var saved = saved
      saved.splits = splits
      return try body(saved)
    }
  }

  private func recordedSplits() throws -> [Split] {
    let cluster = try SnapshotFileReader(copy.file).head.cluster
    var file: BackupLocation?
    if !source.contains("://") {
      // A file in a destination is in its cluster's directory.
      guard source != "-", let resolved = realpath(source, nil) else { return [] }
      defer { free(resolved) }
      let parents = String(cString: resolved).split(separator: "/").dropLast()
      guard parents.last == "\(cluster)" else { return [] }
      file = .folder(parents.map { "/" + $0 }.joined())
    }
    do throws(BackupError) {
      let address = if let file { file } else { try BackupLocation(source) }
      return try SplitMarker.splits(of: cluster, in: try (address.splitName?.place ?? address).open())
    } catch {
      // A user may be permitted to read one backup, but not to list the others.
      guard error.status == 403 else { throw NodeError(error, at: source) }
      StandardError.write("raftnode: warning: namespaces that a later split has moved stay open: \(error)")
      return []
    }
  }

  /// Rebuilds the keys in a temporary directory, because they may not fit into memory.
  ///
  /// - Parameter keys: The user's choice, whose namespace must be unambiguous throughout the replay.
  package func examine(
    for keys: KeyFilterOptions?, observe: SavedSnapshot.Observer<KeyValueMachine>?,
    preview: SavedSnapshot.Preview<KeyValueMachine>? = nil, _ body: (KeyValueMachine) throws -> Void
  ) throws {
    guard keys?.namespace == NamespaceZero.name else { return try rebuild(observe, preview, body) }
    var isAmbiguous = false
    let check: (KeyValueMachine) throws -> Void = {
      isAmbiguous = NamespaceZero.hasKeys(in: $0.read(NamespaceZero.query))
      if isAmbiguous { throw NamespaceZero.refusal(in: .backup) }
    }
    let checkedPreview: SavedSnapshot.Preview<KeyValueMachine> = { machine, revision in
      try check(machine)
      try preview?(machine, revision)
    }
    do {
      try rebuild(observe, checkedPreview) { machine in
        try check(machine)
        try body(machine)
      }
    } catch {
      // The replay reports any error of a preview as a failure of its store.
      throw isAmbiguous ? NamespaceZero.refusal(in: .backup) : error
    }
  }

  private func rebuild(
    _ observe: SavedSnapshot.Observer<KeyValueMachine>?, _ preview: SavedSnapshot.Preview<KeyValueMachine>?,
    _ body: (KeyValueMachine) throws -> Void
  ) throws {
    let folder = FetchedBackup.path(beside: nil)
    TemporaryFileCleanup.add(folder)
    defer { TemporaryFileCleanup.remove(folder) }
    // The history keeps all changes of the latest command, and no others.
    var history = ChangeHistory(bytesMax: 0, eventsMax: observe == nil ? 0 : .max)
    if observe != nil { history.trail = ExecutedCallsForUndo() }
    try withSnapshot(showsProgress: observe == nil) { saved in
      guard saved.label == nil else {
        throw StoppedNodeDirectoryError.unfit(
          "\(source) belongs to a custom state machine, whose data only its program can read")
      }
      try saved.examine(
        KeyValueMachine(backend: NodeBackend(), history: history), in: folder, observe: observe,
        preview: preview, body)
    }
  }

  /// Returns the loaded machine with the dates that its keys have after the latest clock correction in the destination.
  /// A file has no destination, so its dates stay.
  package func corrected(_ machine: KeyValueMachine) -> KeyValueMachine {
    guard source.contains("://") else { return machine }
    do throws(BackupError) {
      let address = try BackupLocation(source)
      // A snapshot that was merely copied there may be of another cluster.
      if let name = address.splitName?.name, BackupName("c/\(name)") == nil { return machine }
      let log = try LogArchive(at: address.splitName?.place ?? address)
      return machine.dated(by: try log.latestTimeOffset())
    } catch {
      // A user may be permitted to read one backup, but not to list the others.
      StandardError.write("raftnode: warning: expiries ignore any later clock correction: \(error)")
      return machine
    }
  }

  /// The time of day of the data, once it is loaded.
  package var time: UInt64 { replay?.reached.time ?? (try? SnapshotFileReader(copy.file).head.takenAt) ?? 0 }

  var momentText: String { replay?.reachedText ?? CalendarTime.text(milliseconds: time) }

  /// Says which moment was reached.
  package func tellMoment() {
    if source.contains("://") { StandardError.write("raftnode: the data is as of \(momentText)") }
    if let replay, let wantedTime, let log = try? Self.log(at: source),
      let skew = try? ClusterTimeOffset(at: wantedTime, reachedBy: replay, in: log)
    {
      skew.warnOfCorrection(after: wantedTime, of: "--at")
    }
  }
}
