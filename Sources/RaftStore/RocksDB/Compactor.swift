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
///
/// `@unchecked Sendable` because all threads may use the library's handle.
final class Compactor: @unchecked Sendable {
  private struct Work {
    var removals: [(lower: Bytes, upper: Bytes)] = []
    var liveBytes: Int?
    var mergesTinyFiles = false

    var isEmpty: Bool { removals.isEmpty && liveBytes == nil && !mergesTinyFiles }
  }

  /// The amount of removed data from which a compaction is worthwhile.
  private static let bytesMin = 4 << 20
  /// The size up to which rewriting all files costs hardly more than a flush.
  private static let tinyBytes = 1 << 20
  /// The longest time for which a flush waits for room, in milliseconds. Counter-example to more: a large compaction takes
  /// minutes. After five seconds, the flush counts as hanging, and after ten, requests time out.
  private static let patience = 3_000

  private let handle: OpaquePointer
  private let path: String
  private let settings: RocksDatabase.Options
  private let waiting = Mutex((work: Work(), isRunning: false))
  /// Whether the database is open. The thread holds this lock while it uses the database.
  private let isOpen = Mutex(true)

  init(of handle: OpaquePointer, at path: String, _ settings: RocksDatabase.Options) {
    (self.handle, self.path, self.settings) = (handle, path, settings)
  }

  /// The number of files in the first level.
  var newFiles: Int {
    guard let text = rocksdb_property_value(handle, "rocksdb.num-files-at-level0") else { return .max }
    defer { free(text) }
    return Int(String(cString: text)) ?? .max
  }

  /// Waits while compactions have work left, unless the disk has room for them and for a dozen more buffers.
  ///
  /// Counter-example to leaving it to the library, which slows writes only at twenty new files: processors are scarce, and
  /// those files and their copies fill a disk of 200 MiB.
  func awaitRoom() {
    // The library has no event for the end of a compaction.
    for _ in 0..<Self.patience / 10 {
      guard isBehind, !hasRoom(toRewrite: fileBytes + 12 * settings.writeBufferBytes) else { return }
      usleep(10_000)
    }
  }

  /// Whether a compaction is running or due. After a failure, the library starts none.
  private var isBehind: Bool {
    number("compaction-pending") + number("num-running-compactions") > 0 && number("background-errors") == 0
  }

  /// Starts to merge the files of a tiny database that is set up for large flushes. Counter-example to waiting for eight
  /// files: a short queue looks for each new job in all of them, which adds a third to its cost.
  func mergeTinyFiles() {
    guard settings.hasLargeFlushes, fileBytes <= Self.tinyBytes, newFiles > 1 else { return }
    waiting.withLock { $0.work.mergesTinyFiles = true }
    start()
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
    if needsThread, !SystemThread.start({ self.run() }) { waiting.withLock { $0.isRunning = false } }
  }

  /// Ends a running compaction, and returns once the database may be closed.
  func stop() {
    rocksdb_disable_manual_compaction(handle)
    isOpen.withLock { $0 = false }
  }

  private func run() {
    SystemThread.name("raftnode.compact")
    while let work = takeWork() {
      awaitOlderViews()
      isOpen.withLock { if $0 { perform(work) } }
    }
  }

  /// Waits until no view can see the removed data. Counter-example to compacting at once: a backup or a check reads the
  /// former state, so the compaction keeps the data, and no other one follows.
  private func awaitOlderViews() {
    let latest = isOpen.withLock { $0 ? rocksdb_get_latest_sequence_number(handle) : 0 }
    while isOpen.withLock({ $0 && number("num-snapshots") > 0 && number("oldest-snapshot-sequence") < latest }
    ) {
      usleep(200_000)
    }
  }

  private func takeWork() -> Work? {
    waiting.withLock { waiting in
      waiting.isRunning = !waiting.work.isEmpty
      return waiting.isRunning ? exchange(&waiting.work, with: Work()) : nil
    }
  }

  private func perform(_ work: Work) {
    if work.mergesTinyFiles, fileBytes <= Self.tinyBytes, hasRoom(toRewrite: fileBytes) {
      return compact(nil)
    }
    if let live = work.liveBytes, fileBytes - live >= max(live / 2, Self.bytesMin), hasRoom(toRewrite: live) {
      return compact(nil)
    }
    for range in work.removals {
      let removed = bytes(from: range.lower, to: range.upper)
      // Only the newest files, and those at the ends of the range, have data that stays.
      guard removed >= max(fileBytes / 16, Self.bytesMin),
        hasRoom(toRewrite: min(fileBytes - removed, 256 << 20))
      else { continue }
      compact(range)
    }
  }

  /// Whether the disk can take the files of one step, which is at most 2 GiB. A compaction that fills it stops the node.
  private func hasRoom(toRewrite bytes: Int) -> Bool {
    // Some network file systems report no size.
    guard let space = settings.space(path), space.total > 0 else { return true }
    return space.free > UInt64(min(max(bytes, 0), 2 << 30) + Self.bytesMin)
  }

  private var fileBytes: Int { number("live-sst-files-size") }

  private func number(_ property: String) -> Int {
    var number: UInt64 = 0
    return rocksdb_property_int(handle, "rocksdb." + property, &number) == 0 ? Int(clamping: number) : 0
  }

  private func bytes(from lower: Bytes, to upper: Bytes) -> Int {
    var (fault, bytes) = (UnsafeMutablePointer<CChar>?.none, UInt64(0))
    (lower + upper).withUnsafeBytes { bounds in
      let (start, end) = (bounds.characters, bounds.characters?.advanced(by: lower.count))
      rocksdb_approximate_sizes(handle, 1, [start], [lower.count], [end], [upper.count], &bytes, &fault)
    }
    // This is only an estimate, so a failure must not stop the node.
    free(fault)
    return Int(clamping: bytes)
  }

  /// Compacts a range, or everything for nil. If that fails, the library refuses the next write with the reason.
  private func compact(_ range: (lower: Bytes, upper: Bytes)?) {
    let options = rocksdb_compactoptions_create()
    defer { rocksdb_compactoptions_destroy(options) }
    rocksdb_compactoptions_set_exclusive_manual_compaction(options, 0)
    // This is `kForceOptimized`, which includes the last level. Counter-example to leaving that out: the library has merged
    // the removals into it while a check could still see the data, and no file above it is left to merge.
    rocksdb_compactoptions_set_bottommost_level_compaction(options, 3)
    guard let (lower, upper) = range else {
      return rocksdb_compact_range_opt(handle, options, nil, 0, nil, 0)
    }
    (lower + upper).withUnsafeBytes { bounds in
      let (start, end) = (bounds.characters, bounds.characters?.advanced(by: lower.count))
      rocksdb_compact_range_opt(handle, options, start, lower.count, end, upper.count)
    }
  }
}
#endif
