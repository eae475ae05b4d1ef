#if RocksDB
import RaftCRocksDB
import RaftCore
import RaftSystem
import Synchronization

/// Keeps a database's files in proportion to its data. It runs compactions on a thread of its own, and makes flushes wait
/// for them.
///
/// RocksDB merges files only after further writes, and ignores how much data a removal covers. Counter-example to leaving
/// it to the library: a client deletes 700 MB, and an idle node keeps all of it.
final class RocksCompactor: Sendable {
  private struct PendingWork {
    var removals: [(lower: Bytes, upper: Bytes)] = []
    var liveBytes: Int?
    var mergesTinyFiles = false
    var scansSizes = false
    var erases = false

    var compacts: Bool { !removals.isEmpty || liveBytes != nil || mergesTinyFiles }
    var isEmpty: Bool { !compacts && !scansSizes && !erases }
  }

  private struct Erasure {
    var round: UInt64 = 0
    /// The table files that may have removed data; nil until they are listed.
    var tables: [String]?
    /// The earliest time of the next step, in milliseconds.
    var due = 0
  }

  /// The amount of removed data from which a compaction is worthwhile.
  private static let bytesMin = 4 << 20
  /// The longest time for which a flush waits for room, in milliseconds. Counter-example to more: a large compaction takes
  /// minutes. After five seconds, the flush counts as hanging, and after ten, requests time out.
  private static let patience = 3_000

  let files: RocksCompactionOperations
  let limits: CompactionThresholds
  let longestRecord = PrefetchRecordSizeBound()
  private let path: String
  private let settings: RocksDatabase.Options
  private let waiting = Mutex((work: PendingWork(), isRunning: false))
  private let erasure = Mutex(Erasure())
  /// Whether the database is open. The thread holds this lock while it uses the database.
  private let isOpen = Mutex(true)
  /// It ends a scan, which could otherwise take that lock again and again.
  private let isStopping = Atomic(false)

  init(
    of handle: OpaquePointer, at path: String, _ settings: RocksDatabase.Options, limits: CompactionThresholds
  ) {
    (files, self.path, self.settings) = (RocksCompactionOperations(handle: handle), path, settings)
    self.limits = limits
  }

  /// Whether its thread has work.
  var isBusy: Bool { waiting.withLock { $0.isRunning } }

  /// Waits while compactions have work left, if very many files are new, or the disk lacks room for them and for a dozen
  /// more buffers.
  ///
  /// Counter-example to leaving it to the library, which slows writes only at twenty new files: processors are scarce, and
  /// those files and their copies fill a disk of 200 MiB.
  func awaitRoom() {
    // The library has no event for the end of a compaction.
    for waited in stride(from: 0, to: Self.patience, by: 10) {
      guard isBehind,
        waited < CompactionThresholds.pause(atNewFiles: files.newFiles)
          || !hasRoom(toRewrite: files.bytes + 12 * settings.writeBufferBytes)
      else { return }
      usleep(10_000)
    }
  }

  /// Whether a compaction is running or due. After a failure, the library starts none.
  private var isBehind: Bool {
    files.number("compaction-pending") + files.number("num-running-compactions") > 0
      && files.number("background-errors") == 0
  }

  /// Starts to merge the files of a tiny database early. Otherwise, short sessions and jobs would be looked for in up to 16
  /// files, although merging them costs next to nothing.
  func mergeTinyFiles() {
    guard limits.delaysCompactions, hasTinyLayers else { return }
    waiting.withLock { $0.work.mergesTinyFiles = true }
    start()
  }

  /// Whether a read asks several files, and rewriting them all costs hardly more than the last flushes did.
  private var hasTinyLayers: Bool {
    let bytes = files.bytes
    guard bytes <= 8 << 20 else { return false }
    let sizes = files.levels
    let layers = sizes.newFiles + (sizes.lastBytes > 0 ? 1 : 0)
    return layers > 1 && (bytes <= 1 << 20 || sizes.newBytes >= bytes / 3)
  }

  /// Starts the scan that ``longestRecord`` needs, or lets it go on.
  func scanRecordSizes() {
    if !waiting.withLock({ exchange(&$0.work.scansSizes, with: true) }) { start() }
  }

  /// Takes a step toward files without any data that was removed before the first call with this number. Returns whether that
  /// is reached. It never blocks.
  func erase(round: UInt64) -> Bool {
    let (isDone, isDue) = erasure.withLock { erasure in
      if erasure.round != round { erasure = Erasure(round: round) }
      return (erasure.tables?.isEmpty == true, SystemClock.milliseconds >= erasure.due)
    }
    if !isDone, isDue {
      waiting.withLock { $0.work.erases = true }
      start()
    }
    return isDone
  }

  /// Notes a removed range for the next ``start(keeping:)``.
  func noteRemoval(from lower: Bytes, to upper: Bytes) {
    waiting.withLock { $0.work.removals.append((lower, upper)) }
  }

  /// Starts to compact the large ranges that were removed.
  ///
  /// - Parameter liveBytes: The size of the data, if it has shrunk. If the files are half as large again, all of them are
  ///   compacted. That writes at most twice as much as it frees.
  func start(keeping liveBytes: Int? = nil) {
    let needsThread = waiting.withLock { waiting in
      waiting.work.liveBytes = liveBytes ?? waiting.work.liveBytes
      guard !waiting.work.isEmpty else { return false }
      return !exchange(&waiting.isRunning, with: true)
    }
    // Without a thread, the work waits for the next call.
    if needsThread, !SystemThread.start(isShallow: true, { self.run() }) {
      waiting.withLock { $0.isRunning = false }
    }
  }

  /// Ends a running compaction, and returns once the database may be closed.
  func stop() {
    isStopping.store(true, ordering: .relaxed)
    // A manual compaction may be queued behind an automatic one, which can take minutes on a slow disk.
    rocksdb_cancel_all_background_work(files.handle, 0)
    rocksdb_disable_manual_compaction(files.handle)
    isOpen.withLock { $0 = false }
  }

  private func run() {
    SystemThread.name("raftnode.compact")
    while let work = takeWork() {
      if work.scansSizes, isOpen.withLock({ $0 && scanSomeSizes() }) {
        waiting.withLock { $0.work.scansSizes = true }
      }
      if work.erases { advanceErasure() }
      guard work.compacts else { continue }
      awaitOlderViews()
      isOpen.withLock { if $0 { perform(work) } }
    }
  }

  /// Only the directory shows the end. Counter-example to trusting one compaction: it moves a file without rewriting it, or
  /// a lookup keeps a replaced one.
  private func advanceErasure() {
    var step = erasure.withLock { $0 }
    guard step.tables?.isEmpty != true, SystemClock.milliseconds >= step.due else { return }
    if step.tables == nil { awaitOlderViews() }
    isOpen.withLock { isOpen in
      guard isOpen, files.flushAndRemoveReplaced(), let former = step.tables ?? tables() else { return }
      if !files.liveTables.isDisjoint(with: former),
        hasRoom(toRewrite: min(files.bytes, files.levels.stepBytes))
      {
        files.compact(nil)
      }
      step.tables = tables().map { Set($0) }.map { former.filter($0.contains) } ?? former
    }
    step.due = SystemClock.milliseconds + 500
    erasure.withLock { [step] in if $0.round == step.round { $0 = step } }
  }

  private func tables() -> [String]? { try? VolumeDirectory.names(in: path).filter { $0.hasSuffix(".sst") } }

  /// Scans so little that closing the database needn't wait. Returns whether the scan should go on.
  private func scanSomeSizes() -> Bool {
    guard !isStopping.load(ordering: .relaxed), let start = longestRecord.unscanned,
      let found = files.longestPair(from: start, readingBytes: 16 << 20)
    else { return false }
    longestRecord.note(bytes: found.bytes)
    longestRecord.didScan(upTo: found.next)
    return found.next != nil
  }

  /// Waits until no view can see the removed data. Counter-example to compacting at once: a backup or a check reads the
  /// former state, so the compaction keeps the data, and no other one follows.
  private func awaitOlderViews() {
    let latest = isOpen.withLock { $0 ? files.sequence : 0 }
    while isOpen.withLock({ $0 && files.hasView(before: latest) }) { usleep(200_000) }
  }

  private func takeWork() -> PendingWork? {
    waiting.withLock { waiting in
      waiting.isRunning = !waiting.work.isEmpty
      return waiting.isRunning ? exchange(&waiting.work, with: PendingWork()) : nil
    }
  }

  private func perform(_ work: PendingWork) {
    if work.mergesTinyFiles, hasTinyLayers, hasRoom(toRewrite: files.bytes) {
      return files.compact(nil)
    }
    if let live = work.liveBytes, files.bytes - live >= max(live / 2, Self.bytesMin), hasRoom(toRewrite: live)
    {
      return files.compact(nil)
    }
    for range in work.removals {
      let removed = files.bytes(from: range.lower, to: range.upper)
      // Only the newest files, and those at the ends of the range, have data that stays.
      guard removed >= max(files.bytes / 16, Self.bytesMin),
        hasRoom(toRewrite: min(files.bytes - removed, files.levels.stepBytes))
      else { continue }
      files.compact(range)
    }
    // The library takes one file at a time.
    if work.liveBytes != nil, hasRoom(toRewrite: min(files.bytes, files.levels.stepBytes)) {
      files.freeUnviewed()
    }
  }

  /// Whether the disk can take the files of one step, which is at most 2 GiB. A compaction that fills it stops the node.
  private func hasRoom(toRewrite bytes: Int) -> Bool {
    // Some network file systems report no size.
    guard let space = settings.space(path), space.total > 0 else { return true }
    return space.free > UInt64(min(max(bytes, 0), 2 << 30) + Self.bytesMin)
  }
}
#endif
