import RaftCore
import Synchronization

/// A device that keeps what it has read in a cache of its own. Any thread may call these methods.
package protocol CachingDevice: StateDevice {
  /// Looks for a key without reading from the disk. Returns false if that isn't enough. Otherwise, it lends the value to
  /// `body`, if there is one.
  func peek(_ key: Bytes, _ body: (UnsafeRawBufferPointer) -> Void) -> Bool
  /// Reads a key into the cache, and lends its value. It ignores failures, which the state's own read reports.
  func load(_ key: Bytes, _ body: (UnsafeRawBufferPointer) -> Void)
  /// Runs a read, and returns whether it waited for longer than it takes to wake another thread.
  func waits(during read: () -> Void) -> Bool
}

/// A record that a command or a query will probably read.
package struct WantedRecord: Sendable {
  /// The size of the longest value that can lead to further records, in bytes.
  private static var leadBytesMax: Int { 128 }

  /// The state machine's key.
  package let key: Bytes
  private let further: (@Sendable (Bytes) -> [Bytes])?

  /// - Parameter further: Returns the keys that a short value of the record leads to. That value may be out of date.
  package init(_ key: Bytes, further: (@Sendable (Bytes) -> [Bytes])? = nil) {
    (self.key, self.further) = (key, further)
  }

  func records(behind value: UnsafeRawBufferPointer) -> [WantedRecord] {
    guard let further, value.count <= Self.leadBytesMax else { return [] }
    return further(Bytes(value)).map { WantedRecord($0) }
  }
}

/// Fills the cache of a state's device from any thread, and knows whether that is worthwhile.
///
/// No fetched value reaches the state. Counter-example to handing it over: a write and its flush overtake the fetch, and
/// the former value comes back.
package final class DeviceCache: Sendable {
  /// The size from which a value isn't fetched, in bytes. Each thread would hold one, and the cache might not keep it.
  static var longBytes: Int { 256 << 10 }
  private static var longKeysMax: Int { 16_384 }
  /// The number of reads for each one that is measured.
  static var sampleInterval: Int { 128 }

  /// The evidence that reads wait. It grows if more than one in nine of the cache's misses does. Counter-example to
  /// trusting one slow read: on a busy machine, any read can lose its processor.
  private struct Evidence {
    private var points = 0
    private(set) var isEnough = false
    var isUndecided: Bool { points > 0 && !isEnough }

    mutating func noteMiss(hasWaited: Bool) { add(hasWaited ? 4_096 : -512) }

    mutating func noteHits(_ count: Int) { add(-count) }

    private mutating func add(_ more: Int) {
      points = min(max(points + more, 0), 32_768)
      isEnough = points >= (isEnough ? 1 : 16_384)
    }
  }

  private let device: any CachingDevice
  private let evidence = Mutex(Evidence())
  /// The hashes of keys that have had a long value.
  private let longKeys = Mutex(Set<UInt32>())

  init(of device: any CachingDevice) { self.device = device }

  /// Whether the reads that miss the cache have lately waited for the disk.
  package var isDiskSlow: Bool { evidence.withLock { $0.isEnough } }

  /// Measures a read of the state. Returns the number of reads until the next one to measure.
  func measure(_ key: StateKey, _ read: () -> Void) -> Int {
    if device.peek(key.stored, { _ in }) {
      read()
      evidence.withLock { $0.noteHits(Self.sampleInterval) }
    } else {
      let hasWaited = device.waits(during: read)
      evidence.withLock { $0.noteMiss(hasWaited: hasWaited) }
    }
    return evidence.withLock { $0.isUndecided } ? 1 : Self.sampleInterval
  }

  /// Returns those of the records, and of the ones that they lead to, which only the disk has.
  ///
  /// - Parameter state: The state with its changes in memory; nil if another thread is using it.
  package func missing(_ records: [WantedRecord], above state: MachineState?) -> [WantedRecord] {
    var (absent, further) = ([WantedRecord](), [WantedRecord]())
    for record in records {
      func follow(_ value: UnsafeRawBufferPointer) { further += record.records(behind: value) }
      if state?.peek(record.key, follow) == true || isLong(record.key) { continue }
      if !device.peek(StateKey.Owner.machine.stored(record.key), follow) { absent.append(record) }
    }
    evidence.withLock { [hits = records.count - absent.count] in $0.noteHits(hits) }
    return further.isEmpty ? absent : absent + missing(further, above: state)
  }

  /// Reads a record into the cache, and then those that it leads to.
  package func fetch(_ record: WantedRecord) {
    guard !isLong(record.key) else { return }
    let stored = StateKey.Owner.machine.stored(record.key)
    var further: [WantedRecord] = []
    func follow(_ value: UnsafeRawBufferPointer) {
      if value.count >= Self.longBytes { noteLong(record.key) }
      further = record.records(behind: value)
    }
    // If another read has been faster, this one says nothing about the disk.
    if !device.peek(stored, follow) {
      let hasWaited = device.waits { device.load(stored, follow) }
      evidence.withLock { $0.noteMiss(hasWaited: hasWaited) }
    }
    for next in further { fetch(next) }
  }

  func noteLong(_ key: Bytes) {
    let hash = key.withUnsafeBytes { KeyIndex.hash($0) }
    longKeys.withLock { keys in
      if keys.count >= Self.longKeysMax { keys.removeAll() }
      keys.insert(hash)
    }
  }

  private func isLong(_ key: Bytes) -> Bool {
    longKeys.withLock { !$0.isEmpty && $0.contains(key.withUnsafeBytes { KeyIndex.hash($0) }) }
  }
}
