import RaftCore
import RaftSystem

/// A device whose reads are costly enough to be cached, and may wait for a disk. Any thread may read from it.
package protocol CacheableStateDevice: StateDevice {
  /// The memory for the values that were written last, and that for other records, in bytes.
  var cacheShares: (written: Int, records: Int) { get }
  /// Lends the value of a key to a fetch. Returns false if the value is too long for that, and after a failure, which the
  /// state's own read then reports.
  func load(_ key: Bytes, _ body: (UnsafeRawBufferPointer) -> Void) -> Bool
  /// Runs a read, and returns where its data came from.
  func source(of read: () -> Void) -> SlowestTierRead
  /// Returns a view whose reads may fail instead of loading a long value.
  func viewForPrefetching() throws(StoreError) -> any OrderedView
  /// The number of threads that may load records at once, so that those fit into memory; 1 or more.
  var concurrentLoadsMax: Int { get }
}

extension CacheableStateDevice {
  package func viewForPrefetching() throws(StoreError) -> any OrderedView { try view() }
  package var concurrentLoadsMax: Int { .max }
}

/// The slowest place that a read has needed.
package enum SlowestTierRead: Sendable {
  case memory
  /// A file that was read in less time than it takes to wake another thread.
  case quickFile
  case slowFile
}

/// Fills the caches of a state from any thread, and knows whether that is worthwhile.
package final class StateCachePrefetcher: Sendable {
  /// The size from which a value isn't fetched, in bytes. Each thread would hold one, and the cache might not keep it.
  static var longBytes: Int { 256 << 10 }
  /// The maximum number of long keys, and that of topics.
  private static var notesMax: Int { 16_384 }
  /// The number of reads for each one that is measured.
  private static var sampleInterval: Int { 128 }
  /// The number of needless rehearsals in a row after which a topic gets only one in as many.
  private static var needlessMax: Int { 16 }

  /// The evidence that reads wait. It grows if more than one in nine reads of files does. Counter-example to
  /// trusting one slow read: on a busy machine, any read can lose its processor.
  private struct SlowReadEvidence {
    private var points = 0
    private(set) var isEnough = false
    var isUndecided: Bool { points > 0 && !isEnough }

    /// - Parameter hits: The number of reads that one from memory stands for.
    mutating func note(_ source: SlowestTierRead, hits: Int) {
      let more =
        switch source {
        case .memory: -hits
        case .quickFile: -512
        case .slowFile: 4_096
        }
      points = min(max(points + more, 0), 32_768)
      isEnough = points >= (isEnough ? 1 : 16_384)
    }
  }

  let records: RecordCache
  private let device: any CacheableStateDevice
  private let evidence = ContendedMutex(SlowReadEvidence())
  /// The hashes of keys that have had a long value.
  private let longKeys = ContendedMutex(Set<UInt32>())
  /// The number of rehearsals of each topic since one has waited, including the skipped ones.
  private let needless = ContendedMutex([UInt32: Int]())

  init(of device: any CacheableStateDevice) {
    (self.device, records) = (device, RecordCache(bytesMax: device.cacheShares.records))
  }

  var writtenBytesMax: Int { device.cacheShares.written }

  /// The number of fetches that may run at once.
  package var concurrentFetchesMax: Int { device.concurrentLoadsMax }

  /// Whether the reads that miss the caches have lately waited for the disk.
  package var isDiskSlow: Bool { evidence.withLock { $0.isEnough } }

  /// Measures a read of the state. Returns the number of reads until the next one to measure.
  func measure(_ read: () -> Void) -> Int {
    let source = device.source(of: read)
    return evidence.withLock { evidence in
      evidence.note(source, hits: Self.sampleInterval)
      return evidence.isUndecided ? 1 : Self.sampleInterval
    }
  }

  /// Returns those of the records, and of the ones that they lead to, which only the device has.
  ///
  /// - Parameter state: The state with its changes in memory; nil if another thread is using it.
  package func missing(_ wanted: [PrefetchRequest], above state: MachineState?) -> [PrefetchRequest] {
    var (absent, further) = ([PrefetchRequest](), [PrefetchRequest]())
    for record in wanted {
      func follow(_ value: UnsafeRawBufferPointer) { further += record.records(behind: value) }
      if let topic = record.rehearsal?.topic {
        if isWorthRehearsing(topic) { absent.append(record) }
      } else if state?.peek(record.key, follow) != true, !peek(record.key, follow), !isLong(record.hash) {
        absent.append(record)
      }
    }
    evidence.withLock { [hits = wanted.count - absent.count] in $0.note(.memory, hits: hits) }
    return further.isEmpty ? absent : absent + missing(further, above: state)
  }

  /// Reads a record from the device, or runs a rehearsal. Pass the result to ``keep(_:)``.
  package func fetch(_ record: PrefetchRequest) -> FetchedRecord {
    var fetched = FetchedRecord()
    if let (topic, run) = record.rehearsal {
      let source = useDevice {
        if let view = try? device.viewForPrefetching() { run(MachineStateView(view, below: [])) }
      }
      needless.withLock { counts in
        if counts.count >= Self.notesMax { counts.removeAll() }
        counts[topic] = source == .slowFile ? nil : counts[topic, default: 0] + 1
      }
      return fetched
    }
    guard !isLong(record.hash) else { return fetched }
    let edition = records.edition
    var (value, isRead, isShort) = (Bytes?.none, false, true)
    useDevice {
      isRead = device.load(BorrowedStateKey.KeyOwnerPrefix.machine.stored(record.key)) { found in
        isShort = found.count < Self.longBytes
        if isShort { (value, fetched.further) = (Bytes(found), record.records(behind: found)) }
      }
    }
    if !isShort || !isRead { noteLong(record.hash) } else { fetched.found = (record.key, value, edition) }
    return fetched
  }

  /// Adds a fetched record to the cache, unless a flush has overtaken it.
  package func keep(_ fetched: FetchedRecord) {
    guard let (key, value, edition) = fetched.found else { return }
    BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key) {
      records.add(value.map { BorrowedKeyOrValue($0) }, for: $0, asOf: edition)
    }
  }

  /// Frees the copy of a record that was just read for the last time. The flush would have to find it again.
  package func forget(_ key: UnsafeRawBufferPointer) { records.forget(BorrowedStateKey(.machine, key)) }

  func noteLong(_ hash: UInt32) {
    longKeys.withLock { keys in
      if keys.count >= Self.notesMax { keys.removeAll() }
      keys.insert(hash)
    }
  }

  @discardableResult
  private func useDevice(_ read: () -> Void) -> SlowestTierRead {
    var source = SlowestTierRead.memory
    DatabaseExitLock.shared.pass { source = device.source(of: read) }
    // A needless fetch costs much more than a lookup in memory.
    evidence.withLock { [source] in $0.note(source, hits: 32) }
    return source
  }

  private func peek(_ key: Bytes, _ body: (UnsafeRawBufferPointer) -> Void) -> Bool {
    BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key) { records.lendValue(of: $0, to: body) != nil }
  }

  private func isLong(_ hash: UInt32) -> Bool { longKeys.withLock { $0.contains(hash) } }

  /// Counter-example to always rehearsing: the top of a leaderboard is cached, but each read of it runs twice, and waits
  /// for a thread behind the fetches of other clients.
  private func isWorthRehearsing(_ topic: UInt32) -> Bool {
    needless.withLock { counts in
      guard let count = counts[topic], count >= Self.needlessMax else { return true }
      counts[topic] = count + 1
      return count % Self.needlessMax == Self.needlessMax - 1
    }
  }
}
