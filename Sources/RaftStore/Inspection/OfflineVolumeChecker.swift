import RaftCore

/// Checks everything in the directory of a stopped node without changing it.
package struct OfflineVolumeChecker {
  /// Returns the last entry applied to a kept state.
  package typealias Progress = (MachineState) throws(StoreError) -> EntryID?

  private let folder: VolumeDirectory
  private let progress: Progress
  private let tell: (String) -> Void
  private var report: VolumeReport
  private var base: LogBaseRecord?
  private var state: HardStateRecord?
  /// The log entry at the index of the last applied entry.
  private var atApplied: EntryID?
  /// The explanation if synced writes are missing.
  private var shortLogCause = "it has been truncated, or replaced by an old copy"

  /// The number of records between two progress messages.
  private static let recordsPerWord = 10_000

  /// Checks a directory.
  ///
  /// - Parameters:
  ///   - path: The directory.
  ///   - progress: Returns the last entry applied to a kept state.
  ///   - tell: Receives repeated progress messages.
  /// - Throws: ``StoppedNodeDirectoryError`` if the directory is not a volume or is in use.
  package static func report(
    on path: String, progress: @escaping Progress, tell: @escaping (String) -> Void = { _ in }
  ) throws(StoppedNodeDirectoryError) -> VolumeReport {
    let folder = try VolumeDirectory(reading: path)
    do throws(StoreError) { try Volume.expectReadable(folder) } catch { throw .failed("\(error)") }
    var check = OfflineVolumeChecker(folder, progress, tell)
    check.run()
    return check.report
  }

  private init(_ folder: VolumeDirectory, _ progress: @escaping Progress, _ tell: @escaping (String) -> Void)
  {
    self.folder = folder
    self.progress = progress
    self.tell = tell
    report = VolumeReport(path: folder.path)
  }

  private mutating func run() {
    countFiles()
    let opened: (any OrderedView)? = folder.format == .database ? open("consensus") : openSegments()
    guard let consensus = opened else { return }
    readRecords(in: consensus)
    checkState()
    if base != nil { checkLog(in: consensus) }
    checkOtherRecords(in: consensus)
    checkEnds()
    checkSynced()
    let snapshots: (any OrderedView)? = folder.format == .files ? openChunks() : open("snapshots")
    if let snapshots { checkChunks(in: snapshots) }
  }

  private mutating func countFiles() {
    do throws(StoreError) {
      report.files.append(.init(name: ".", try VolumeDirectory.sizes(in: folder.path)))
      for name in try VolumeDirectory.names(in: folder.path)
      where !VolumeContents.isIgnored(name) && VolumeDirectory.isDirectory("\(folder.path)/\(name)") {
        report.files.append(.init(name: name, try VolumeDirectory.sizes(in: "\(folder.path)/\(name)")))
      }
    } catch { report.note(error) }
  }

  private mutating func openSegments() -> SegmentLog? {
    tell("the files in consensus")
    var ending: SegmentLog.EndPosition?
    do throws(StoreError) {
      let log = try SegmentLog(in: FileSystemSegmentDirectory(path: "\(folder.path)/consensus")) { _, found in
        ending = found
        return false
      }
      if let ending { shortLogCause = ending.cause }
      if let ending, ending.isTorn {
        report.notes.append(
          "\(ending.file) ends in an unfinished write at byte \(ending.offset), which is ignored")
      }
      return log
    } catch {
      report.note(error)
      return nil
    }
  }

  private mutating func openChunks() -> FileSnapshotStore? {
    do throws(StoreError) {
      return try FileSnapshotStore(in: FileSystemSegmentDirectory(path: "\(folder.path)/snapshots"))
    } catch {
      report.note(error)
      return nil
    }
  }

  private mutating func open(_ name: String) -> RocksDatabase? {
    let path = "\(folder.path)/\(name)"
    guard VolumeDirectory.isDirectory(path) else {
      report.note("the directory \(path) is missing", "Put it back. \(VolumeReport.replace)")
      return nil
    }
    do throws(StoreError) {
      var options = RocksDatabase.Options(hasLog: true, cacheBytes: 1 << 20, writeBufferBytes: 16 << 20)
      options.isReadOnly = true
      // The report has its own advice.
      options.remedy = ""
      let database = try RocksLogFileInspector.openDatabase(at: path, options, holding: folder)
      // Scans skip removed data, but a compaction will read it.
      tell("the files in \(name)")
      do throws(StoreError) { try database.readAllBlocks() } catch { report.note(error) }
      return database
    } catch {
      if let damage = try? RocksLogFileInspector(in: path).firstDamage() {
        guard !damage.isTorn else {
          report.note(
            "\(damage.file) ends in a torn write, as after a power failure, at byte \(damage.offset)",
            "Start the node: it truncates the file there, and loses no acknowledged "
              + "write. Then stop it, and run the check again to examine the rest.")
          return nil
        }
        report.note("\(damage.file) is damaged at byte \(damage.offset): \(error)")
      } else {
        report.note(error)
      }
      return nil
    }
  }

  // MARK: - Consensus

  private mutating func readRecords(in consensus: any OrderedView) {
    tell("records of the node")
    report.identity = read(ReplicaRecordKeys.identity, "the record of the node's identity", in: consensus) {
      reader throws(MalformedBytes) in try NodeIdentity(from: &reader)
    }
    base = read(ReplicaRecordKeys.base, "the record of the log's first index", in: consensus) {
      reader throws(MalformedBytes) in try LogBaseRecord(from: &reader)
    }
    state = read(ReplicaRecordKeys.state, "the record of term and vote", in: consensus) {
      reader throws(MalformedBytes) in try HardStateRecord(from: &reader)
    }
    report.hardState = state?.hardState
    report.commitIndex = state?.commitIndex
    report.base = base?.base
    report.snapshot = base?.snapshot
    report.configuration = base?.baseConfiguration
    guard report.isSound else { return }
    if (base == nil) != (state == nil) {
      report.note("the record of \(base == nil ? "the log's first index" : "term and vote") is missing")
    } else if base != nil, report.identity?.cluster == nil {
      report.note(
        report.identity == nil
          ? "the data directory has a Raft log, but the node's identity record is missing"
          : "the data directory has a Raft log, but no cluster id")
    }
    if base == nil, report.isSound { report.notes.append("the node is not in a cluster yet: it has no log") }
  }

  private mutating func read<Content>(
    _ key: Bytes, _ name: String, in database: any OrderedView,
    _ content: (inout ByteReader) throws(MalformedBytes) -> Content
  ) -> Content? {
    do throws(StoreError) {
      guard let stored = try database.get(key) else { return nil }
      return try ChecksummedValueFormat.read(key, stored, name, content)
    } catch {
      report.note(error)
      return nil
    }
  }

  private mutating func checkLog(in consensus: any OrderedView) {
    guard let base else { return }
    var log = LogGapChecker(from: base.base)
    scan(
      consensus, "entries of the log", from: ReplicaRecordKeys.entry(.zero), to: ReplicaRecordKeys.entriesEnd
    ) {
      check, key, record throws(StoreError) in
      let name = ReplicaRecordKeys.index(of: key).map { "entry \($0)" } ?? "the key of an entry"
      let entry = try ChecksummedValueFormat.read(key, record, name) { reader throws(MalformedBytes) in
        try Entry<Bytes>(from: &reader)
      }
      guard entry.id.index == ReplicaRecordKeys.index(of: key) else {
        throw .corrupt("\(name) holds entry \(entry.id)")
      }
      check.report.entries.count += 1
      check.report.entries.bytes += UInt64(record.count)
      if let fault = log.step(to: entry.id) { check.report.note(fault) }
      if entry.id.index == check.report.applied?.index { check.atApplied = entry.id }
      if case .configuration(let configuration) = entry.content {
        check.report.configuration = IndexedConfiguration(index: entry.id.index, configuration: configuration)
      }
    }
    report.last = log.last
  }

  private mutating func checkOtherRecords(in consensus: any OrderedView) {
    if base == nil, state == nil, report.isSound {
      scan(
        consensus, "entries of the log", from: ReplicaRecordKeys.entry(.zero),
        to: ReplicaRecordKeys.entriesEnd
      ) {
        check, _, _ throws(StoreError) in
        check.report.note("there are entries, but the record of the log's first index is missing")
      }
    }
    let known = [ReplicaRecordKeys.state, ReplicaRecordKeys.base, ReplicaRecordKeys.identity]
    for (lower, upper) in [(Bytes(), ReplicaRecordKeys.entry(.zero)), (ReplicaRecordKeys.entriesEnd, nil)] {
      scan(consensus, "records of the node", from: lower, to: upper) { check, key, _ throws(StoreError) in
        guard !known.contains(key) else { return }
        check.report.note("\(check.folder.path)/consensus holds a record with an unknown key: \(key)")
      }
    }
  }

  private mutating func checkSynced() {
    let writes = state?.writes ?? 0
    guard let synced = VolumeDirectory.syncedCount(in: folder.path), synced > writes else { return }
    report.note(
      "the last \(synced - writes) of \(synced) writes to the log are gone, though they were synced: \(shortLogCause)"
    )
  }

  /// Checks that the records, the log and the state agree with each other.
  private mutating func checkEnds() {
    guard let base, let state, let last = report.last else { return }
    if last.index != state.lastIndex {
      report.note("the log ends at entry \(last.index), and was written through entry \(state.lastIndex)")
    }
    if last.term > state.hardState.term {
      report.note(
        "the last entry \(last) has a later term than the node's term, "
          + "\(state.hardState.term): a vote may have been lost"
      )
    }
    if state.commitIndex > state.lastIndex {
      report.note("entries are committed through \(state.commitIndex), and the log ends at \(last.index)")
    }
    guard let configuration = report.configuration else {
      return report.note("the cluster's membership is missing from the log")
    }
    if let node = report.identity?.node, configuration.configuration.members.allSatisfy({ $0.id != node }) {
      report.notes.append("the newest configuration does not name this node: it is joining, or was removed")
    }
    if let applied = report.applied { checkFit(applied, base.base, last) }
    let files = "\(MachineDirectories.prefix)\(max(base.state, 1))"
    guard !VolumeDirectory.isDirectory("\(folder.path)/\(files)") else {
      return report.notes.append(
        "\(files) holds the state machine's own files, which only its program can check")
    }
    let start = report.applied ?? report.snapshot?.last ?? .zero
    if start.index < base.base.index {
      report.note(
        "the log begins after entry \(base.base), but the state ends earlier, at entry \(start)"
      )
    }
  }

  private mutating func checkFit(_ applied: EntryID, _ base: EntryID, _ last: EntryID) {
    guard applied.index >= base.index else { return }
    guard applied.index <= last.index else {
      return report.note("the state ends at entry \(applied), and the log at entry \(last)")
    }
    let here = applied.index == base.index ? base : atApplied
    if let here, here != applied {
      report.note("the state ends at entry \(applied), but the log has entry \(here) at that index")
    }
  }

  // MARK: - State and snapshots

  private mutating func checkState() {
    let generation = max(base?.state ?? 1, 1)
    let path = "\(folder.path)/data-\(generation)"
    for files in report.files where files.name.hasPrefix("data-") && files.name != "data-\(generation)" {
      report.notes.append(
        "\(files.name) is obsolete data, or a partly received snapshot: the next start removes it")
    }
    guard VolumeDirectory.isDirectory(path), let database = open("data-\(generation)") else { return }
    let state = MachineState(database, generation: generation)
    do throws(StoreError) {
      report.applied = try progress(state)
      if base == nil, report.applied != nil, self.state == nil {
        report.note("the data directory has a state, but its Raft log is missing")
      }
    } catch { report.note(error) }
    scan(database, "keys of the state", from: [], to: nil) { check, key, _ throws(StoreError) in
      if key.first ?? 0 < ChunkedValue.indexMark { check.report.stateKeys += 1 }
    }
  }

  private mutating func checkChunks(in snapshots: any OrderedView) {
    var fingerprint = SnapshotFingerprint()
    var (count, strays): (UInt64, UInt64) = (0, 0)
    var isWhole = true
    let named = base?.snapshot == nil ? nil : base?.generation
    scan(snapshots, "snapshot chunks", from: [], to: nil) { check, key, record throws(StoreError) in
      guard let place = ReplicaRecordKeys.place(of: key), ReplicaRecordKeys.isChunk(key) else {
        throw .corrupt("\(check.folder.path)/snapshots holds a record with an unknown key: \(key)")
      }
      // A power failure may have torn the file of an unfinished snapshot.
      if check.folder.format == .files, place.generation != named {
        strays += UInt64(record.count - ChecksummedValueFormat.headerBytes)
        return
      }
      let piece = try ChecksummedValueFormat.read(
        key, record, "the chunk at offset \(place.offset) of snapshot \(place.generation)"
      ) { reader throws(MalformedBytes) in try reader.readRaw(reader.remaining) }
      guard place.generation == named else {
        strays += UInt64(piece.count)
        return
      }
      isWhole = isWhole && place.offset == count
      count += UInt64(piece.count)
      fingerprint.add(piece)
    }
    if let snapshot = report.snapshot,
      !isWhole || count != snapshot.bytes || fingerprint.value != snapshot.fingerprint
    {
      report.note("the snapshot that ends at entry \(snapshot.last) is damaged or incomplete")
    }
    guard strays > 0 else { return }
    if base == nil {
      report.note("the data directory has a snapshot, but its Raft log is missing")
    } else {
      report.notes.append(
        "\(strays) bytes of snapshots that were sent or received: the next start removes them")
    }
  }

  /// Visits records and reports any defects.
  private mutating func scan(
    _ database: any OrderedView, _ what: String, from lower: Bytes, to upper: Bytes?,
    _ visit: (inout OfflineVolumeChecker, Bytes, Bytes) throws(StoreError) -> Void
  ) {
    var count = 0
    var bytes: UInt64 = 0
    // This many faults are enough to show the kind of damage. More would only fill the screen.
    var faultsLeft = 10
    tell(what)
    do throws(StoreError) {
      try database.scan(from: lower, to: upper) { key, record in
        count += 1
        bytes += UInt64(record.count)
        if count % Self.recordsPerWord == 0 { tell("\(what): \(count), \(bytes) bytes") }
        do throws(StoreError) {
          try visit(&self, key, record)
        } catch {
          report.note(error)
          faultsLeft -= 1
        }
        return faultsLeft > 0
      }
    } catch { report.note(error) }
  }
}

/// Walks through a log and detects gaps.
private struct LogGapChecker {
  private(set) var last: EntryID

  init(from base: EntryID) { last = base }

  /// Advances to the next existing entry. Returns a description of the problem, if there is one.
  mutating func step(to entry: EntryID) -> String? {
    guard entry.index > last.index else { return "entry \(entry) lies before the log's beginning, \(last)" }
    defer { last = entry }
    guard entry.index == last.index.next else {
      return last.index.next == LogIndex(entry.index.rawValue - 1)
        ? "entry \(last.index.next) is missing from the log"
        : "entries \(last.index.next) to \(entry.index.rawValue - 1) are missing from the log"
    }
    return entry.term < last.term ? "entry \(entry) follows entry \(last), which has a later term" : nil
  }
}
