import RaftCore
import RaftSystem
import Synchronization

/// The state of a state machine on a device. It holds sorted bytes by key, and the last entry applied to
/// them.
///
/// Changes stay in memory, visible to every `get` and `scan`, until enough have accumulated. Another thread
/// then writes them all to the device at once and makes them durable. If a key changes again and again, the
/// device therefore sees only one write. The device always holds the state after some entry, along with a
/// record of which entry that is. It has no write-ahead log, because the Raft log already serves that
/// purpose. After a crash the state is an earlier one, and the entries after it are applied again.
///
/// Reads do not throw, because a state machine couldn't handle the error. Instead, the state keeps the first
/// failure. Its owner checks ``failure`` before sending out anything that may depend on the state.
///
/// `@unchecked Sendable` because only one thread at a time uses everything except `flush` and `copyFiles`.
public final class MachineState: @unchecked Sendable {
  /// The generation, which identifies this state among the node's states.
  public let generation: UInt64
  private let device: any StateDevice
  /// The device, if it is a database. That takes and lends bytes without arrays.
  let database: RocksDatabase?
  /// The device's cache; nil if it has none.
  package let cache: StateCachePrefetcher?
  /// The function that passes records to the threads that fetch them.
  package var fetcher: (([PrefetchRequest], StateCachePrefetcher) -> Void)?
  /// The number of the device's reads until one is measured.
  private var readsUntilSample = 1
  private var tombstoneDebt = 0
  /// Recent changes that are not being written to the device yet.
  private(set) var recent = UnflushedStateChanges()
  /// The changes being written to the device.
  private var sealed = UnflushedStateChanges()
  package private(set) var isSealed = false
  /// The values written to the device last. They are kept because recently changed keys are often read
  /// again, and a lookup here costs a tenth of one on the device.
  private var written = UnflushedStateChanges()
  /// The keys on the device, except for the ``sealed`` ones.
  private(set) var filter = KeyBloomFilter()
  /// The number of keys that the device was asked for in vain since the last seal, or would have been without a removed range.
  private(set) var misses = 0
  /// The successors of ``written`` and ``filter``, which the flush prepares.
  private let successors = Mutex<(UnflushedStateChanges, KeyBloomFilter)?>(nil)
  /// The hashes of the keys in ``warm(_:_:)``. It's kept for its memory.
  private var warmed: [UInt32] = []
  /// Numbers that the state machine keeps besides its pairs, such as their total size. They reach the device
  /// together with the changes made before them. After a crash, ``storedCounts`` returns the numbers that
  /// match the recovered state.
  public var counts: [Int] = []
  /// The size of the state machine's indexes, which is stored with the ``counts``. It has a record of its own, because
  /// version 0.5 discards counts of another length.
  package var indexBytes: Int?
  /// The size up to which those indexes don't count as data. It is stored with them.
  package var exemptIndexBytes = 0
  /// Whether a database may store long values in chunks, which releases before 0.7 can't read.
  package var mayChunkValues = false
  /// Whether the state machine must set ``lateChanges`` before each flush.
  package var needsLateChanges = false
  package var lateChanges: LateChanges?
  /// The memory and the number of the changes that the state machine holds back for those.
  package var lateSize = (bytes: 0, records: 0)
  /// The failure that makes the device unreliable, or nil if there is none.
  public private(set) var failure: StoreError?
  /// The first failure to write sealed changes. Nothing is written after it. Otherwise, the record of the
  /// last applied entry would cover changes that are missing.
  private let flushFailure = FirstStoreFailure()

  /// Changes to write to the device.
  package struct ImmutableWriteBuffer: Sendable {
    fileprivate let changes: UnflushedStateChanges
    fileprivate let late: LateChanges?
    fileprivate let mayChunk: Bool
    /// The values that were written before; nil if the state won't be read again.
    fileprivate var written: UnflushedStateChanges?
    /// The size of the data with these changes, if it has shrunk.
    fileprivate var liveBytes: Int?
    fileprivate var filter = KeyBloomFilter()
    fileprivate var misses = 0
  }

  /// Creates a state from the contents of a device.
  public init(_ device: any StateDevice, generation: UInt64) {
    self.device = device
    database = device as? RocksDatabase
    cache = (device as? any CacheableStateDevice).map { StateCachePrefetcher(of: $0) }
    self.generation = generation
  }

  // MARK: - For the state machine

  /// Returns the value of `key`, or nil if there is none.
  public func get(_ key: Bytes) -> Bytes? { value(of: key, .machine) }

  /// Sets the value of `key`.
  public func put(_ value: Bytes, for key: Bytes) { set(value, for: key, .machine) }

  /// Returns the bytes in `range` of the value of `key`, or nil if there is none.
  public func part(_ range: Range<Int>, of key: Bytes) -> ValuePart? {
    BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key) { key in
      if let part = recent.withChange(to: key, { $0?.part(range) }) { return part }
      return partBelow(range, of: key)
    }
  }

  /// Sets the value of `key`, which must have none. If it's removed again soon, the device never sees it.
  package func add(_ value: Bytes, for key: Bytes) { set(value, for: key, .machine, isNew: true) }

  /// Sets the value of `key`, or removes it if `value` is nil. Returns the bytes in `range` of the previous
  /// value, or nil if there was none.
  public func exchange(_ value: Bytes?, for key: Bytes, returning range: Range<Int>) -> ValuePart? {
    noteSize(of: value, for: key)
    return BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key) { key in
      let value = value.map { BorrowedKeyOrValue($0) }
      if let place = recent.place(of: key) {
        defer { recent.update(value, at: place, for: key) }
        return recent.withValue(at: place) { $0?.part(range) }
      }
      let former = recent.hides(key) ? nil : partBelow(range, of: key)
      if value != nil || former != nil { recent.insert(value, for: key, isNew: former == nil) }
      return former
    }
  }

  /// The best number of keys for ``warm(_:_:)``.
  @inlinable package static var warmedMax: Int { 32 }

  /// Makes the next lookups of some keys faster. `write` writes the key with a number, if it fits.
  package func warm(_ numbers: Range<Int>, _ write: (Int, inout ByteArrayBuilder) -> Void) {
    // Fewer changes stay in the processor's cache anyway.
    guard recent.count + sealed.count + written.count >= 16_384 else { return }
    withUnsafeTemporaryAllocation(byteCount: 256, alignment: 1) { key in
      for number in numbers {
        let end = ByteArrayBuilder.fill(key) { write(number, &$0) }
        warmed.append(BorrowedStateKey(.machine, UnsafeRawBufferPointer(rebasing: key[..<end])).hash)
      }
    }
    recent.warm(&warmed)
    if isSealed { sealed.warm(&warmed) }
    written.warm(&warmed)
    filter.sift(&warmed)
    _ = cache?.records.warm(warmed)
    warmed.removeAll(keepingCapacity: true)
  }

  /// If the disk is slow, starts to fetch keys that the state machine is about to read.
  package func fetchSoon(_ keys: @autoclosure () -> [Bytes]) {
    guard let fetcher, let cache, cache.isDiskSlow else { return }
    fetcher(cache.missing(keys().map { PrefetchRequest($0) }, above: self), cache)
  }

  /// Lends the whole value of `key` to `body`, which must not use the state.
  package func withValue(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Void)
    -> ValueLookup
  {
    let key = BorrowedStateKey(.machine, key)
    if let isLent = recent.lendValue(of: key, to: body) { return ValueLookup(isLent: isLent) }
    return withValueBelow(of: key, keeps: true, body)
  }

  /// Sets or removes the value of `key` if `accepts` returns true for its whole former value, which is nil if there is
  /// none. Returns whether it did, which it doesn't for a ``ValueLookup/chunked`` one. `accepts` must not use the state.
  package func put(
    _ value: UnsafeRawBufferPointer?, for key: UnsafeRawBufferPointer,
    if accepts: (_ former: UnsafeRawBufferPointer?) -> Bool
  ) -> Bool {
    let key = BorrowedStateKey(.machine, key)
    let value = value.map { BorrowedKeyOrValue($0) }
    if let isPut = recent.replace(with: value, for: key, if: accepts) { return isPut }
    var isAccepted = false
    let isHidden = recent.hides(key)
    // Counter-example to not counting these: a cache fills after FLUSHALL, and gets its filter only by a long scan.
    if isHidden { misses &+= 1 }
    let isNew = isHidden || withValueBelow(of: key, keeps: false) { isAccepted = accepts($0) } == .absent
    guard isNew ? accepts(nil) : isAccepted else { return false }
    if value != nil || !isNew { recent.insert(value, for: key, isNew: isNew) }
    return true
  }

  /// Sets or removes the value of `key`, without looking for the former one.
  ///
  /// - Parameter isNew: Whether the caller knows that there is none, as for ``add(_:for:)``.
  package func write(_ value: UnsafeRawBufferPointer?, for key: UnsafeRawBufferPointer, isNew: Bool) {
    recent.set(value.map { BorrowedKeyOrValue($0) }, for: BorrowedStateKey(.machine, key), isNew: isNew)
  }

  /// Gives `key` the value that it had at the last seal.
  package func revert(_ key: Bytes) {
    BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key) { key in
      guard recent.hides(key) else { return recent.dropChange(to: key) }
      // A scan has merged the key's tombstone into a range, which only a new change can override.
      recent.set(partBelow(0..<Int.max, of: key).map { BorrowedKeyOrValue($0.bytes) }, for: key)
    }
  }

  /// Removes `key` if it exists.
  public func delete(_ key: Bytes) { set(nil, for: key, .machine) }

  /// Removes all keys with `lower <= key < upper`. The cost does not depend on how many of them are on the
  /// device.
  public func delete(from lower: Bytes, to upper: Bytes) {
    recent.remove(
      from: BorrowedStateKey.KeyOwnerPrefix.machine.stored(lower),
      to: BorrowedStateKey.KeyOwnerPrefix.machine.stored(upper))
  }

  /// Visits pairs like `scan(from:to:upTo:_:)`, but usually reads a database only once, and leaves its cache alone.
  /// Applying must not depend on it, because it may not notice damage.
  package func skim(
    from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) {
    let lower = BorrowedStateKey.KeyOwnerPrefix.machine.stored(lower)
    let runs = TombstoneRuns(from: lower, on: device, database, debt: 0)
    read { device throws(StoreError) in
      try LayeredScan(layers: layers(), base: unchecked ?? device, length: length, tombstones: runs)
        .run(from: lower, to: BorrowedStateKey.machineEnd(upper)) {
          visit(BorrowedStateKey.content(of: $0), $1)
        }
    }
    // Counter-example to merging these runs without a checked scan: they hold keys that were missed, which would be lost.
    for run in runs.ranges { scanStored(from: run.lower, to: run.upper, upTo: 0) { _, _ in true } }
  }

  /// The approximate size of the data on the device, in bytes.
  public var estimatedBytes: Int { device.estimatedBytes }

  // MARK: - For its owner

  /// The device, if the state machine lives in its own files.
  package var folder: DurableMachineMetadataDevice? { device as? DurableMachineMetadataDevice }

  /// Records a failure of those files.
  package func fail(_ error: StoreError) { failure = failure ?? error }

  /// Returns the owner's value for `key`. The owner's keys never collide with those of the state machine.
  package func own(_ key: Bytes) -> Bytes? { value(of: key, .node) }

  /// Sets the owner's value for `key`, or removes it if `value` is nil.
  package func setOwn(_ value: Bytes?, for key: Bytes) { set(value, for: key, .node) }

  /// The approximate memory used by changes that are not being written to the device yet, in bytes.
  package var recentBytes: Int { recent.bytes + lateSize.bytes }
  package var recentRecords: Int { recent.count + lateSize.records }

  /// The memory that the state and its device hold, apart from unwritten changes.
  package var cachedBytes: Int { written.bytes + (cache?.records.bytes ?? 0) + (database?.memoryBytes ?? 0) }

  /// Takes all changes, to be written by ``flush(_:)``. Call ``didFlush()`` when that is done, and before
  /// sealing again. Call this method only when the changes are those of complete entries, including the
  /// record of the last one.
  ///
  /// - Parameter liveBytes: The size of the data if it has shrunk, so that the flush returns the space.
  package func seal(keeping liveBytes: Int? = nil) -> ImmutableWriteBuffer {
    precondition(!isSealed, "changes are written to the device one after the other")
    storeCounts()
    (sealed, isSealed) = (recent, true)
    recent = UnflushedStateChanges()
    defer { misses = 0 }
    return ImmutableWriteBuffer(
      changes: sealed, late: takeLateChanges(), mayChunk: mayChunkValues, written: written,
      liveBytes: liveBytes, filter: filter, misses: misses)
  }

  /// Writes sealed changes to the device. Returns when everything is on stable storage. Can be called from
  /// any thread.
  ///
  /// - Throws: ``StoreError``. The node must then stop.
  package func flush(_ sealed: ImmutableWriteBuffer) throws(StoreError) {
    if let failure = flushFailure.error { throw failure }
    var filter = sealed.filter
    // This comes first, so that the scan needn't pass these changes.
    database?.build(&filter, afterMisses: sealed.misses)
    do throws(StoreError) {
      let changes = try sealed.changes.adding(sealed.late)
      if !changes.isEmpty { try write(changes, isFlush: true, mayChunk: sealed.mayChunk) }
      try device.flush()
    } catch {
      flushFailure.note(error)
      throw error
    }
    if let liveBytes = sealed.liveBytes { database?.reclaimSpace(keeping: liveBytes) }
    guard let written = sealed.written else { return }
    database?.mergeTinyFiles()
    if sealed.liveBytes != nil { cache?.records.sweep() }
    // Otherwise, the result of one huge command would stay in memory while the next one runs.
    let isKept = sealed.changes.bytes <= database.map { max(6 * $0.flushBytes, 16 << 20) } ?? 64 << 20
    let bytesMax = cache?.writtenBytesMax ?? 3 << 19
    let next =
      isKept
      ? sealed.changes.cache(above: written, bytesMax: bytesMax, overflow: cache?.records)
      : UnflushedStateChanges()
    filter.add(sealed.changes)
    successors.withLock { [filter] in $0 = (next, filter) }
  }

  private func write(_ changes: UnflushedStateChanges, isFlush: Bool, mayChunk: Bool) throws(StoreError) {
    if let database {
      try database.apply(changes, isFlush: isFlush, mayChunk: mayChunk)
    } else {
      try device.apply(ChunkedValueWriteBatch(changes, chunkingFrom: nil).batch)
    }
    cache?.records.didWrite(changes)
  }

  /// Returns the unwritten changes of a state that is no longer used. Flush them after any changes that were
  /// sealed before.
  package func leftover() -> ImmutableWriteBuffer {
    storeCounts()
    return ImmutableWriteBuffer(changes: recent, late: takeLateChanges(), mayChunk: mayChunkValues)
  }

  /// Records that the sealed changes are on the device.
  package func didFlush() {
    (written, filter) = successors.withLock { $0.take() } ?? (sealed, KeyBloomFilter())
    (sealed, isSealed) = (UnflushedStateChanges(), false)
  }

  /// Writes the changes to the device without making them durable. This is for states under construction,
  /// where the device need not hold the state after some entry.
  package func spill() {
    guard failure == nil, !recent.isEmpty else { return }
    precondition(database == nil || !isSealed, "the caches that a flush prepares would lack these changes")
    storeCounts()
    let (changes, late) = (recent, lateChanges.take())
    (recent, written, filter) = (UnflushedStateChanges(), UnflushedStateChanges(), KeyBloomFilter())
    attempt { _ throws(StoreError) in
      try write(changes.adding(late), isFlush: false, mayChunk: mayChunkValues)
    }
  }

  /// Spills once the changes fill a file of the usual size. Counter-example to spilling each chunk of a snapshot: its
  /// keys are in order, so no compaction ever merges the files, and 20 GB become 20,000 of them.
  package func spillIfFull() { if recent.bytes >= min(database?.writeBufferBytes ?? 0, 16 << 20) { spill() } }

  /// Returns once everything is on stable storage. Nothing else may be using the state.
  ///
  /// - Throws: ``StoreError``.
  package func flush() throws(StoreError) {
    spill()
    if let failure { throw failure }
    try device.flush()
  }

  /// Returns the current state, which later changes do not affect, or nil if the device has failed.
  package func view() -> MachineStateView? {
    attempt { device throws(StoreError) in try device.view() }
      .map { MachineStateView($0, below: layers()) }
  }

  // MARK: - The device

  /// Returns all changes, sorted by key, with the newest layer first.
  private func layers() -> [UnflushedStateChanges] {
    recent.arrange()
    sealed.arrange()
    return isSealed ? [recent, sealed] : [recent]
  }

  func set(_ value: Bytes?, for key: Bytes, _ owner: BorrowedStateKey.KeyOwnerPrefix, isNew: Bool = false) {
    noteSize(of: value, for: key)
    owner.withKey(key) { recent.set(value.map { BorrowedKeyOrValue($0) }, for: $0, isNew: isNew) }
  }

  func value(of key: Bytes, _ owner: BorrowedStateKey.KeyOwnerPrefix) -> Bytes? {
    owner.withKey(key) { key in
      if let value = recent.withChange(to: key, { $0?.bytes }) { return value }
      if let value = withOlderChange(to: key, { $0?.bytes }) { return value }
      return storedPart(0..<Int.max, of: key)?.bytes
    }
  }

  /// Returns what `body` makes of the value that a key had before the recent changes, or nil if only the device
  /// knows it.
  @inline(__always)
  private func withOlderChange<Result>(to key: BorrowedStateKey, _ body: (BorrowedKeyOrValue?) -> Result)
    -> Result?
  {
    if isSealed, let result = sealed.withChange(to: key, body) { return .some(result) }
    return written.withChange(to: key, body)
  }

  private func storedPart(_ range: Range<Int>, of key: BorrowedStateKey) -> ValuePart? {
    var part: ValuePart?
    if cache != nil, withStoredValue(of: key, keeps: true, { part = ValuePart(range, of: $0) }) != .chunked {
      return part
    }
    return read { device throws(StoreError) in try device.part(range, of: key.stored) } ?? nil
  }

  /// Returns part of the value that a key had before the recent changes.
  private func partBelow(_ range: Range<Int>, of key: BorrowedStateKey) -> ValuePart? {
    if let part = withOlderChange(to: key, { $0?.part(range) }) { return part }
    return storedPart(range, of: key)
  }

  /// Lends the value that a key had before the recent changes.
  private func withValueBelow(of key: BorrowedStateKey, keeps: Bool, _ body: (UnsafeRawBufferPointer) -> Void)
    -> ValueLookup
  {
    if isSealed, let isLent = sealed.lendValue(of: key, to: body) { return ValueLookup(isLent: isLent) }
    if let isLent = written.lendValue(of: key, to: body) { return ValueLookup(isLent: isLent) }
    return withStoredValue(of: key, keeps: keeps, body)
  }

  /// Lends the device's value of a key that has no change. If `keeps`, the value enters the cache.
  private func withStoredValue(
    of key: BorrowedStateKey, keeps: Bool, _ body: (UnsafeRawBufferPointer) -> Void
  )
    -> ValueLookup
  {
    if filter.excludes(key.hash) { return .absent }
    if let isFound = cache?.records.lendValue(of: key, to: body) {
      // Only a fetch adds an absent key.
      if !isFound { misses &+= 1 }
      return ValueLookup(isLent: isFound)
    }
    func pass(_ value: UnsafeRawBufferPointer) {
      // A flush can't overtake this read, because it writes only keys that have a change.
      if keeps, let records = cache?.records {
        records.add(BorrowedKeyOrValue(value), for: key, asOf: records.edition)
      }
      if value.count >= StateCachePrefetcher.longBytes { cache?.noteLong(key.hash) }
      body(value)
    }
    let lookup = withUnsafeTemporaryAllocation(byteCount: key.storedCount, alignment: 1) { stored in
      if let start = stored.baseAddress { key.copy(to: start) }
      return read { device throws(StoreError) -> ValueLookup in
        guard let database else {
          return ValueLookup(isLent: try device.get(key.stored)?.withUnsafeBytes(pass) != nil)
        }
        return try database.withValue(of: UnsafeRawBufferPointer(stored), pass)
      } ?? .absent
    }
    if lookup == .absent { misses &+= 1 }
    if lookup == .chunked { cache?.noteLong(key.hash) }
    return lookup
  }

  func scanStored(
    from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) {
    let runs = TombstoneRuns(from: lower, on: device, database, debt: tombstoneDebt)
    read { device throws(StoreError) in
      try LayeredScan(layers: layers(), base: device, length: length, tombstones: runs)
        .run(from: lower, to: upper, visit)
    }
    // A scan that has failed may have missed keys.
    guard failure == nil else { return }
    tombstoneDebt = runs.debt
    for range in runs.ranges { recent.mergeTombstones(from: range.lower, to: range.upper) }
  }

  /// Returns whether the state can read a key without the device. If so, it lends the value, if there is one.
  func peek(_ key: Bytes, _ body: (UnsafeRawBufferPointer) -> Void) -> Bool {
    BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key) { key in
      if recent.lendValue(of: key, to: body) != nil { return true }
      if isSealed, sealed.lendValue(of: key, to: body) != nil { return true }
      return written.lendValue(of: key, to: body) != nil || filter.excludes(key.hash)
    }
  }

  @inline(__always)
  private func noteSize(of value: Bytes?, for key: Bytes) {
    if let value, value.count >= StateCachePrefetcher.longBytes {
      cache?.noteLong(key.withUnsafeBytes(KeyPositionHashTable.hash))
    }
  }

  /// Attempts to read from the device, and measures some of these reads.
  @inline(__always) @discardableResult
  private func read<Result>(_ body: (any StateDevice) throws(StoreError) -> Result) -> Result? {
    readsUntilSample &-= 1
    guard readsUntilSample == 0, let cache else { return attempt(body) }
    var result: Result?
    readsUntilSample = cache.measure { result = attempt(body) }
    return result
  }

  /// Runs an operation on the device, unless the device has failed before.
  @discardableResult
  func attempt<Result>(
    _ body: (any StateDevice) throws(StoreError) -> Result
  ) -> Result? {
    guard failure == nil else { return nil }
    do throws(StoreError) {
      return try body(device)
    } catch {
      failure = error
      return nil
    }
  }
}
