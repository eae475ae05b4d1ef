#if RocksDB
import RaftCRocksDB
import RaftSystem
import RaftCore
import Synchronization

/// One RocksDB database. No file outside of this directory uses the RocksDB library.
///
/// `@unchecked Sendable` because all threads may use the library's handle, and the lock guards the reused
/// batch.
package final class RocksDatabase: @unchecked Sendable {
  let path: String
  /// The size of the library's cache of blocks, and that of the state's cache of records.
  let cacheBytes: Int
  let recordBytes: Int
  let writeBufferBytes: Int
  let handle: OpaquePointer
  let eagerFilterBytes: Int?
  let chunkedBytesMin: Int
  /// The size that a flush of the state usually stays below.
  let flushBytes: Int
  /// Whether any value may be a ``ChunkedValue``; nil until the first flush has looked.
  let hasChunks = Mutex(Bool?.none)
  let remedy: String
  private let options: OpaquePointer
  private let writing: OpaquePointer
  private let writingSynced: OpaquePointer
  private let reading: OpaquePointer
  private var batch: OpaquePointer
  private let lock = Mutex(())
  let place: DatabaseDirectory
  /// The list that has its files; nil if it is only read, or in no volume.
  private let neededFiles: NeededFiles?
  /// The location for copies of its files, or nil if none are made.
  let copies: TemporarySnapshotDirectories?
  let compactor: RocksCompactor
  /// The tombstones that an ``ErrorCheckedScan`` of the current contents has passed again. Counter-example to counting them as
  /// skipped: all those of a stretch seem to lie at its end, and each stretch leaves a removed range that holds nothing.
  let repeatedTombstones = Atomic<UInt64>(0)

  /// Opens or creates a database. `folder` stays locked as long as the database is open.
  init(
    at path: String, _ settings: Options, holding folder: (any Sendable)?,
    _ copies: TemporarySnapshotDirectories?
  ) throws(StoreError) {
    (self.path, self.copies, place) = (path, copies, DatabaseDirectory(path, holding: folder))
    neededFiles = settings.isReadOnly ? nil : (folder as? VolumeDirectory)?.neededFiles
    (recordBytes, writeBufferBytes) = (settings.recordBytes, settings.writeBufferBytes)
    cacheBytes = settings.cacheBytes - settings.recordBytes
    remedy = settings.remedy
    eagerFilterBytes = settings.eagerFilterBytes
    chunkedBytesMin = settings.chunkedBytesMin
    flushBytes = max(settings.flushBytes, settings.writeBufferBytes)
    options = rocksdb_options_create()
    rocksdb_options_set_create_if_missing(options, 1)
    rocksdb_options_set_paranoid_checks(options, 1)
    let limits = Self.setSizes(of: options, settings, at: path)
    rocksdb_options_set_wal_recovery_mode(options, Int32(rocksdb_tolerate_corrupted_tail_records_recovery))
    Self.setThreads(of: options)
    // Each flush adds to the manifest, which by default starts anew only at 1 GiB.
    rocksdb_options_set_max_manifest_file_size(options, min(writeBufferBytes / 4, 4 << 20))
    rocksdb_options_set_keep_log_file_num(options, 4)
    if let tables = OpenFileQuotas.claim().tables {
      // The library takes ten for its other files, and rounds the rest up for each shard.
      rocksdb_options_set_max_open_files(options, Int32(tables + 10))
      rocksdb_options_set_table_cache_numshardbits(options, 0)
    }
    // Only fatal messages go into the library's own log, which is on the same disk. If the library was built
    // with assertions, as Debian's is, a second message to a log on a full disk ends the process, before the
    // node can report why it is stopping.
    rocksdb_options_set_info_log_level(options, 4)
    rocksdb_options_set_max_total_wal_size(options, UInt64(4 * writeBufferBytes))
    // A check must not jump over the blocks that hold former values of a key.
    if settings.isReadOnly { rocksdb_options_set_max_sequential_skip_in_iterations(options, .max) }
    Self.setTables(of: options, kind: .lasting)
    writing = rocksdb_writeoptions_create()
    writingSynced = rocksdb_writeoptions_create()
    if settings.hasLog {
      rocksdb_writeoptions_set_sync(writingSynced, 1)
    } else {
      rocksdb_writeoptions_disable_WAL(writing, 1)
      rocksdb_writeoptions_disable_WAL(writingSynced, 1)
    }
    reading = rocksdb_readoptions_create()
    batch = rocksdb_writebatch_create()
    do throws(StoreError) {
      // Counter-example to the default: a compaction reserves 35 MB for each new file. On a small disk, that looks like the
      // files of another program, and a cache rejects writes.
      if !settings.hasLog { try Self.set("allow_fallocate=false", in: options, path) }
      try Self.setCache(of: options, bytes: cacheBytes, path)
      if settings.loadsFilters { try Self.loadFilters(with: options, path) }
      handle = try settings.isReadOnly ? Self.openToRead(path, options) : Self.open(path, options)
    } catch {
      Self.destroy(options, writing: [writing, writingSynced], reading: reading, batch)
      throw Self.adding(settings.remedy, to: error)
    }
    compactor = RocksCompactor(of: handle, at: path, settings, limits: limits)
    DatabaseExitLock.install()
    addNeededFiles()
    if !settings.hasLog, !settings.isReadOnly { loadLongestRecord() }
  }

  private func addNeededFiles() {
    neededFiles?.addDatabase(path) { [path, files = compactor.files] in
      var names = ["CURRENT"]
      if let manifest = FileSystemCalls.text(of: "\(path)/CURRENT", upTo: 64), manifest.hasSuffix("\n") {
        names.append(String(manifest.dropLast()))
      }
      DatabaseExitLock.shared.pass { names += files.liveTables }
      return names
    }
  }

  /// After a read error, the bound stays unknown, which is safe.
  private func loadLongestRecord() {
    guard compactor.files.bytes > 0 else { return compactor.longestRecord.didScan(upTo: nil) }
    if let record = try? get(PrefetchRecordSizeBound.key) { compactor.longestRecord.load(record) }
  }

  private static func setThreads(of options: OpaquePointer) {
    rocksdb_options_set_max_background_jobs(options, 2)
    // By default, opening starts 15 threads, and the library aborts the process if the system refuses one.
    if ThreadAllowance.spare < ThreadAllowance.ample {
      rocksdb_options_set_max_file_opening_threads(options, 1)
    }
  }

  /// Sets the sizes of buffers, levels and files.
  private static func setSizes(of options: OpaquePointer, _ settings: Options, at path: String)
    -> CompactionThresholds
  {
    let writeBufferBytes = settings.writeBufferBytes
    rocksdb_options_set_write_buffer_size(options, writeBufferBytes)
    rocksdb_options_set_max_write_buffer_number(options, 3)
    rocksdb_options_set_level_compaction_dynamic_level_bytes(options, 1)
    let diskBytes = (settings.space(path) ?? settings.space(Self.parent(of: path)))?.total ?? .max
    let limits = CompactionThresholds(for: settings, diskBytes: diskBytes)
    rocksdb_options_set_level0_file_num_compaction_trigger(options, Int32(limits.newFiles))
    rocksdb_options_set_level0_slowdown_writes_trigger(options, Int32(limits.slowFiles))
    rocksdb_options_set_level0_stop_writes_trigger(options, Int32(limits.stopFiles))
    rocksdb_options_set_max_bytes_for_level_base(options, UInt64(limits.levelBytes))
    let fileBytes = UInt64(limits.fileBytes)
    rocksdb_options_set_target_file_size_base(options, fileBytes)
    // A compaction removes its old files only at its end. Counter-example to the default of 25 files: on a disk of 200 MiB,
    // it copies all data at once, while a check keeps the former data too.
    rocksdb_options_set_max_compaction_bytes(options, min(max(diskBytes / 8, 2 * fileBytes), 25 * fileBytes))
    // Counter-example to syncing a file only at its end: the disk gets 64 MiB at once, and the log's next sync waits for them.
    rocksdb_options_set_bytes_per_sync(options, 1 << 20)
    // RocksDB 7.8 would call the system for each block. The buffer also takes a copy of a long value, so small nodes have none.
    if limits.delaysCompactions { rocksdb_options_compaction_readahead_size(options, 256 << 10) }
    return limits
  }

  /// Sets options for which the library has no function.
  static func set(_ text: String, in options: OpaquePointer, _ path: String) throws(StoreError) {
    var fault: UnsafeMutablePointer<CChar>?
    rocksdb_get_options_from_string(options, text, options, &fault)
    if fault != nil { throw error(fault, "opening", path) }
  }

  private static func parent(of path: String) -> String {
    path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
  }

  private static func openToRead(
    _ path: String, _ options: OpaquePointer
  ) throws(StoreError) -> OpaquePointer {
    if let missing = try RocksLogFileInspector(in: path).missing {
      throw .corrupt("the file \(missing) is missing: put it back, or replace this member")
    }
    var fault: UnsafeMutablePointer<CChar>?
    guard let handle = rocksdb_open_for_read_only(options, path, 0, &fault) else {
      throw error(fault, "opening", path)
    }
    return handle
  }

  private static func open(_ path: String, _ options: OpaquePointer) throws(StoreError) -> OpaquePointer {
    // Without this check, RocksDB would create a new database over the existing one.
    if let missing = (try? RocksLogFileInspector(in: path))?.missing {
      throw .corrupt("the file \(missing) is missing: put it back, or replace this member")
    }
    try VolumeDirectory.makePrivateDirectory(path)
    unlink("\(path)/\(draftName)")
    var fault: UnsafeMutablePointer<CChar>?
    if let handle = rocksdb_open(options, path, &fault) { return handle }
    let error = error(fault, "opening", path)
    guard case .corrupt(let reason) = error else { throw error }
    guard let damage = try RocksLogFileInspector(in: path).firstDamage() else { throw error }
    guard damage.isTorn else {
      throw .corrupt("\(damage.file) is damaged at byte \(damage.offset): \(reason)")
    }
    try RocksLogFileInspector.cut(damage.file, at: damage.offset)
    fault = nil
    guard let handle = rocksdb_open(options, path, &fault) else { throw Self.error(fault, "opening", path) }
    return handle
  }

  deinit {
    neededFiles?.forgetDatabase(path)
    DatabaseExitLock.shared.pass { shutDown() }
  }

  private func shutDown() {
    compactor.stop()
    rocksdb_close(handle)
    Self.destroy(options, writing: [writing, writingSynced], reading: reading, batch)
  }

  /// Frees what exists before the database is open. Swift runs no `deinit` if opening fails.
  private static func destroy(
    _ options: OpaquePointer, writing: [OpaquePointer], reading: OpaquePointer, _ batch: OpaquePointer
  ) {
    rocksdb_writebatch_destroy(batch)
    rocksdb_readoptions_destroy(reading)
    for manner in writing { rocksdb_writeoptions_destroy(manner) }
    rocksdb_options_destroy(options)
  }

  static func error(_ fault: UnsafeMutablePointer<CChar>?, _ doing: String, _ path: String)
    -> StoreError
  {
    guard let fault else { return .failed("\(doing) \(path): the database gave no reason") }
    defer { free(fault) }
    let reason = String(cString: fault)
    return reason.hasPrefix("Corruption")
      ? .corrupt("\(path): \(reason)") : .failed("\(doing) \(path): \(reason)")
  }

  private static func adding(_ remedy: String, to error: StoreError) -> StoreError {
    if case .corrupt(let reason) = error { .corrupt(reason + remedy) } else { error }
  }

  func check(_ fault: UnsafeMutablePointer<CChar>?, _ doing: String) throws(StoreError) {
    if let fault { throw Self.adding(remedy, to: Self.error(fault, doing, path)) }
  }

  package func get(_ key: Bytes) throws(StoreError) -> Bytes? { try part(0..<Int.max, of: key)?.bytes }

  package func part(_ range: Range<Int>, of key: Bytes) throws(StoreError) -> ValuePart? {
    try part(range, of: key, manner: nil)
  }

  /// - Parameter loadsChunks: Whether to read a ``ChunkedValue``. If not, such a value is an error.
  func part(_ range: Range<Int>, of key: Bytes, manner: OpaquePointer?, loadsChunks: Bool = true)
    throws(StoreError) -> ValuePart?
  {
    var found: ValuePart?
    var chunked: ChunkedValue?
    try lendRecord(of: key, manner) {
      found = ValuePart(range, of: $0)
      chunked = ChunkedValue(stub: $0)
    }
    guard let chunked else { return found }
    guard loadsChunks else { throw Self.tooLongToPrefetch }
    return try part(range, of: key, chunked, manner: manner) ?? found
  }

  static var tooLongToPrefetch: StoreError { .failed("a value is too long to prefetch") }

  /// Lends the value of `key` from the library's own memory, unless it may have chunks.
  func withValue(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Void) throws(StoreError)
    -> ValueLookup
  {
    var lookup = ValueLookup.absent
    _ = try withRecord(of: key, manner: nil) {
      lookup = ChunkedValue(stub: $0) == nil ? .lent : .chunked
      if lookup == .lent { body($0) }
    }
    return lookup
  }

  /// Lends the record of `key` if there is one.
  func lendRecord(of key: Bytes, _ manner: OpaquePointer?, _ body: (UnsafeRawBufferPointer) -> Void)
    throws(StoreError)
  {
    var failure: StoreError?
    key.withUnsafeBytes { key in
      do throws(StoreError) { _ = try withRecord(of: key, manner: manner, body) } catch { failure = error }
    }
    if let failure { throw failure }
  }

  private func withRecord(
    of key: UnsafeRawBufferPointer, manner: OpaquePointer?, _ body: (UnsafeRawBufferPointer) -> Void
  ) throws(StoreError) -> Bool {
    var fault: UnsafeMutablePointer<CChar>?
    let slice = rocksdb_get_pinned(handle, manner ?? reading, key.characters, key.count, &fault)
    try check(fault, "reading")
    guard let slice else { return false }
    defer { rocksdb_pinnableslice_destroy(slice) }
    var count = 0
    guard let start = rocksdb_pinnableslice_value(slice, &count) else { return false }
    body(UnsafeRawBufferPointer(start: start, count: count))
    return true
  }

  /// Applies all changes in the batch.
  package func write(_ changes: WriteBatch, isSynced: Bool) throws(StoreError) {
    let fault = lock.withLock { _ in write(changes, isSynced ? writingSynced : writing) }
    try check(fault, "writing to")
  }

  private func write(_ changes: WriteBatch, _ manner: OpaquePointer) -> UnsafeMutablePointer<CChar>? {
    rocksdb_writebatch_clear(batch)
    for operation in changes.operations {
      switch operation {
      case .put(let key, let value):
        key.withUnsafeBytes { key in
          value.withUnsafeBytes { value in
            rocksdb_writebatch_put(
              batch, key.baseAddress?.assumingMemoryBound(to: CChar.self), key.count,
              value.baseAddress?.assumingMemoryBound(to: CChar.self), value.count)
          }
        }
      case .delete(let key):
        key.withUnsafeBytes {
          rocksdb_writebatch_delete(batch, $0.baseAddress?.assumingMemoryBound(to: CChar.self), $0.count)
        }
      case .deleteRange(let lower, let upper):
        lower.withUnsafeBytes { lower in
          upper.withUnsafeBytes { upper in
            rocksdb_writebatch_delete_range(
              batch, lower.baseAddress?.assumingMemoryBound(to: CChar.self), lower.count,
              upper.baseAddress?.assumingMemoryBound(to: CChar.self), upper.count)
          }
        }
      }
    }
    var fault: UnsafeMutablePointer<CChar>?
    rocksdb_write(handle, manner, batch, &fault)
    // Clearing a batch keeps its memory.
    var bytes = 0
    _ = rocksdb_writebatch_data(batch, &bytes)
    if bytes > 4 << 20 { rocksdb_writebatch_destroy(exchange(&batch, with: rocksdb_writebatch_create())) }
    return fault
  }

  package func scan(
    from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool
  ) throws(StoreError) {
    try scan(from: lower, to: upper, upTo: .max) { visit($0, $1.bytes) }
  }

  package func scan(
    from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) throws(StoreError) {
    try ErrorCheckedScan(database: self, instant: nil, upper: upper).run(from: lower, upTo: length, visit)
  }

  /// Reads every block of the files, including removed data and filters, and so verifies its checksum.
  ///
  /// - Parameter isBroken: Checked repeatedly. Returns whether to end with an error.
  func readAllBlocks(unless isBroken: () -> Bool = { false }) throws(StoreError) {
    var settings = Options(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: writeBufferBytes)
    (settings.isReadOnly, settings.loadsFilters, settings.remedy) = (true, true, remedy)
    try ErrorCheckedScan(database: RocksDatabase(at: path, settings), instant: nil, upper: nil)
      .readBlocks(from: [], unless: isBroken)
  }

  package func flush() throws(StoreError) {
    try flushBuffer()
    reclaimSpace()
  }

  /// Writes what the library holds in memory to a file.
  func flushBuffer() throws(StoreError) {
    let options = rocksdb_flushoptions_create()
    defer { rocksdb_flushoptions_destroy(options) }
    rocksdb_flushoptions_set_wait(options, 1)
    var fault: UnsafeMutablePointer<CChar>?
    rocksdb_flush(handle, options, &fault)
    try check(fault, "flushing")
  }

  /// Copies everything applied so far to a directory that must not exist yet. Later changes do not affect the
  /// copy.
  func checkpoint(to folder: String) throws(StoreError) {
    var fault: UnsafeMutablePointer<CChar>?
    let checkpoint = rocksdb_checkpoint_object_create(handle, &fault)
    try check(fault, "copying")
    defer { rocksdb_checkpoint_object_destroy(checkpoint) }
    // With a log size of 0, RocksDB first writes data that is only in memory to files. Otherwise, the copy
    // would lack it.
    rocksdb_checkpoint_create(checkpoint, folder, 0, &fault)
    try check(fault, "copying")
    try VolumeDirectory.makePrivateDirectory(folder)
  }

  package func syncLog() throws(StoreError) {
    var fault: UnsafeMutablePointer<CChar>?
    rocksdb_flush_wal(handle, 1, &fault)
    try check(fault, "syncing")
  }
}

// MARK: - Freeing the space of removed data

extension RocksDatabase {
  func noteRemoval(from lower: Bytes, to upper: Bytes) { compactor.noteRemoval(from: lower, to: upper) }

  func noteRemovals(in batch: WriteBatch) {
    for case .deleteRange(let lower, let upper) in batch.operations { noteRemoval(from: lower, to: upper) }
  }

  /// Starts to free space in the background; see ``RocksCompactor/start(keeping:)``.
  func reclaimSpace(keeping liveBytes: Int? = nil) { compactor.start(keeping: liveBytes) }

  func mergeTinyFiles() { compactor.mergeTinyFiles() }

  /// See ``RocksCompactor/erase(round:)``.
  func eraseRemovedData(round: UInt64) -> Bool { compactor.erase(round: round) }
}

extension RocksDatabase: StateDevice {
  package func apply(_ batch: WriteBatch) throws(StoreError) {
    try write(batch, isSynced: false)
    noteRemovals(in: batch)
  }

  package func view() -> any OrderedView { View(self) }

  package var estimatedBytes: Int {
    var bytes: UInt64 = 0
    guard rocksdb_property_int(handle, "rocksdb.estimate-live-data-size", &bytes) == 0 else { return 0 }
    return Int(clamping: bytes)
  }

  /// Only differences on one thread mean anything, and only while other threads scan nothing but views.
  package var skippedTombstones: Int { tombstoneCounter()() }

  /// Removes the directory once the database is no longer used.
  package func leave() { place.leave() }
}
#endif
