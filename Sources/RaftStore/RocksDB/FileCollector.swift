#if RocksDB
import RaftCore
import RaftSystem
import Synchronization

/// Keeps the library from compacting new files while ``LevelSizes`` says that it pays, and then merges them.
final class FileCollector: Sendable {
  /// The kinds of reads, with their cost for each new file. A seek can't use the filter, and loads a block.
  enum Read: Int {
    case lookup = 1
    case seek = 16
  }

  private struct Notes {
    var limits: LevelLimits
    /// Keys of the last large flush, at equal distances among its changes, or nil before the first one.
    var samples: [Bytes]?
    /// The number of new files at the last review.
    var newFiles = 0
    /// The number of times that reads have asked one of them.
    var lookups = 0
  }

  /// The number of keys that stand for a flush.
  static let sampleCount = 32
  private static let readsPerReview = 1 << 18

  private let files: RocksFiles
  private let usual: LevelLimits
  private let mayCollect: Bool
  private let freeBytes: @Sendable () -> UInt64
  private let notes: Mutex<Notes>
  /// The cost of the reads since the last review.
  private let reads = Atomic(0)

  /// Starts the compactions of a database with large flushes, which opens without them.
  init(of files: RocksFiles, at path: String, _ settings: RocksDatabase.Options, usual: LevelLimits) {
    (self.files, self.usual) = (files, usual)
    notes = Mutex(Notes(limits: usual))
    // Each read asks all new files, so they must stay open.
    mayCollect = settings.hasLargeFlushes && FileShares.claim().tables ?? .max >= 256
    freeBytes = { settings.space(path)?.free ?? 0 }
    // A former process, or the sender of a snapshot, may have collected files.
    let count = files.newFiles
    var first = usual
    first.allowsManyFiles = count >= (settings.hasLargeFlushes ? usual.newFiles : usual.addedFilesMax)
    // Counter-example to leaving them to the library: its compaction takes the processor from the replay of the log.
    if first.allowsManyFiles, hasFittingSize, hasRoom { first = .collecting }
    if !settings.isReadOnly, settings.hasLargeFlushes || first != usual { apply(first) }
  }

  var limits: LevelLimits { notes.withLock { $0.limits } }

  /// Whether a ``review()`` could change anything. If not, it forgets the reads so far.
  func needsReview() -> Bool {
    if limits != usual || hasFittingSize { return true }
    reads.store(0, ordering: .relaxed)
    return false
  }

  /// Counts a read. Returns whether it's time for a review. Counter-example to reviewing only after flushes: the writes end,
  /// and every scan opens thirty files for good.
  @inline(__always)
  func count(_ read: Read) -> Bool {
    let (before, after) = reads.wrappingAdd(read.rawValue, ordering: .relaxed)
    return before < Self.readsPerReview && after >= Self.readsPerReview
  }

  /// Notes where a flush has changed keys. Without samples, no more files are collected.
  func noteFlush(samples: [Bytes]) { notes.withLock { $0.samples = samples } }

  /// Takes the next step, which may be a long compaction. Only one thread at a time may call this.
  func review() {
    let sizes = files.levels
    let lookups = notes.withLock { notes in
      let more = reads.exchange(0, ordering: .relaxed) * notes.newFiles
      notes.lookups = sizes.newFiles < notes.newFiles ? 0 : notes.lookups + more
      notes.newFiles = sizes.newFiles
      return notes.lookups
    }
    // Under its usual limits, the library would put the next file into a middle level, and the merge would take two passes.
    if sizes.newFiles == 0, limits == .collecting { return }
    let step = sizes.step(lookups: lookups)
    guard step != .leaveToLibrary, canCollect(sizes) else {
      return leaveToLibrary(allowingManyFiles: limits.allowsManyFiles && sizes.newFiles >= usual.newFiles)
    }
    set(.collecting)
    // With more files, the library has begun the merge by itself.
    guard step == .merge, sizes.newFiles < LevelLimits.collecting.newFiles else { return }
    // Counter-example to merging beside a check: the files keep what it can see, so the library rewrites them all again
    // when any later view ends, even on an idle node.
    if files.hasView(before: files.sequence) { return }
    files.compact(nil)
    notes.withLock { ($0.newFiles, $0.lookups) = (0, 0) }
  }

  /// Ends the collecting if the disk has filled up, because any compaction would rewrite all data in one step.
  func checkRoom() { if limits == .collecting, !hasRoom { leaveToLibrary(allowingManyFiles: true) } }

  /// The merge copies all files, while more arrive, and a backup may take its own copy.
  private var hasRoom: Bool { freeBytes() / 4 >= files.bytes }

  /// A smaller database has no middle level anyway.
  private var hasFittingSize: Bool {
    guard mayCollect else { return false }
    let bytes = files.bytes
    return bytes > usual.levelBytes && bytes <= LevelSizes.bytesMax
  }

  private func canCollect(_ sizes: LevelSizes) -> Bool {
    // Beyond its limits, the library has already begun to compact these files.
    let isInTime =
      limits == .collecting || sizes.newFiles < usual.newFiles && sizes.newBytes < usual.levelBytes
    return isInTime && hasFittingSize && sizes.lastBytes > usual.levelBytes && hasRoom && areChangesSpread
  }

  /// Counter-example to ignoring this: keys arrive in ascending order. The library would leave the older ones alone, but each
  /// merge rewrites them.
  private var areChangesSpread: Bool {
    guard let samples = notes.withLock({ $0.samples }) else { return limits == .collecting }
    let all = files.bytes
    // A wide gap is more likely untouched data between two busy places.
    let gaps = zip(samples, samples.dropFirst()).map { files.bytes(from: $0, to: $1) }
    return gaps.filter { $0 <= all / 8 }.reduce(0, +) >= all / 2
  }

  private func leaveToLibrary(allowingManyFiles: Bool) {
    var next = usual
    next.allowsManyFiles = allowingManyFiles
    set(next)
  }

  private func set(_ next: LevelLimits) { if next != limits { apply(next) } }

  private func apply(_ next: LevelLimits) {
    files.set([
      "level0_file_num_compaction_trigger": next.newFiles, "max_bytes_for_level_base": next.levelBytes,
      "level0_slowdown_writes_trigger": next.slowFiles, "level0_stop_writes_trigger": next.stopFiles,
      "target_file_size_base": next.fileBytes, "disable_auto_compactions": 0,
    ])
    notes.withLock { $0.limits = next }
  }
}
#endif
