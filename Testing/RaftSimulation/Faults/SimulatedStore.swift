import RaftCore
import RaftStore

// A device in the forms that the shipped store uses. All of them are `@unchecked Sendable` because a simulation
// runs on one thread.

extension SimulatedDevice {
  /// Opens the shipped store on top of this device.
  ///
  /// - Parameters:
  ///   - isSynced: Whether entries are synced before they are proved durable.
  ///   - segmentsLevel: The feature level at which the log moves into segments; nil if it keeps its format.
  func openStore(isSynced: Bool, segmentsLevel: UInt8?) throws(StoreError) -> DurableStore<SimulatedStore> {
    let log = try volume.open()
    let consensus = SimulatedStore(self, log: log)
    try volume.ledger.didOpen(consensus)
    let databases: (any StateHome)? = keepsState ? SimulatedStateStorage(self) : nil
    var store = DurableStore(
      consensus: consensus, data: SimulatedStore(self), states: folders ?? databases,
      isSynced: isSynced, synced: volume)
    store.conversion = segmentsLevel.map { VolumeConversion(of: log, at: $0) }
    return store
  }
}

/// One of the two ordered stores of a device.
struct SimulatedStore: OrderedStore {
  private let device: SimulatedDevice
  /// The log, or nil if this is the store for snapshots.
  private let log: VolumeLog?

  init(_ device: SimulatedDevice, log: VolumeLog? = nil) {
    self.device = device
    self.log = log
  }

  func get(_ key: Bytes) throws(StoreError) -> Bytes? {
    guard let log else { return device.data.live.get(key) }
    return try log.read { pairs throws(StoreError) in try pairs.get(key) }
  }

  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) throws(StoreError) {
    guard let log else { return device.data.live.scan(from: lower, to: upper, visit) }
    try log.read { pairs throws(StoreError) in try pairs.scan(from: lower, to: upper, visit) }
  }

  func apply(_ batch: WriteBatch) throws(StoreError) { try write(batch, isSynced: false) }

  func commit(_ batch: WriteBatch) throws(StoreError) { try write(batch, isSynced: true) }

  private func write(_ batch: WriteBatch, isSynced: Bool) throws(StoreError) {
    guard let log else { return try device.write(batch, to: device.data, isSynced: isSynced) }
    device.volume.ledger.willWrite(batch)
    try log.write(batch, isSynced: isSynced)
    if isSynced { device.volume.ledger.didSync() }
  }

  func sync() throws(StoreError) {
    guard let log else { return try device.sync(device.data) }
    try log.sync()
    device.volume.ledger.didSync()
  }

  func flush() throws(StoreError) { try sync() }

  func checkpoint() throws(StoreError) -> MemoryBackend {
    guard log == nil else { throw .failed("a node's log is never copied") }
    return device.data.live
  }
}

/// The states on a device. Creating and removing a state is durable at once.
private final class SimulatedStateStorage: StateHome, @unchecked Sendable {
  private let device: SimulatedDevice

  init(_ device: SimulatedDevice) { self.device = device }

  func open(_ generation: UInt64) -> any StateDevice {
    if let known = device.states.first(where: { $0.generation == generation }) {
      return SimulatedDatabase(device, known.area)
    }
    let area = SimulatedDevice.OrderedArea()
    device.states.append((generation, area))
    return SimulatedDatabase(device, area)
  }

  func removeAll(but generation: UInt64) { device.states.removeAll { $0.generation != generation } }
}

/// An area in the place of a RocksDB database, for a state or for a log of format 1.
final class SimulatedDatabase: CacheableStateDevice, LegacyLogDatabase, @unchecked Sendable {
  private let device: SimulatedDevice
  private let area: SimulatedDevice.OrderedArea
  private var loads = 0

  init(_ device: SimulatedDevice, _ area: SimulatedDevice.OrderedArea) {
    self.device = device
    self.area = area
  }

  func get(_ key: Bytes) -> Bytes? { area.live.get(key) }

  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    area.live.scan(from: lower, to: upper, visit)
  }

  func write(_ batch: WriteBatch, isSynced: Bool) throws(StoreError) {
    try device.write(batch, to: area, isSynced: isSynced)
  }

  func apply(_ batch: WriteBatch) throws(StoreError) { try write(batch, isSynced: false) }

  func syncLog() throws(StoreError) { try device.sync(area) }

  func flush() throws(StoreError) { try device.sync(area) }

  func view() -> any OrderedView { area.live }

  // The disk is slow, the caches hold only a few records, and every seventh fetch is lost.

  var cacheShares: (written: Int, records: Int) { (0, 4 << 10) }

  func load(_ key: Bytes, _ body: (UnsafeRawBufferPointer) -> Void) -> Bool {
    loads += 1
    guard loads % 7 != 0 else { return false }
    get(key)?.withUnsafeBytes(body)
    return true
  }

  func source(of read: () -> Void) -> SlowestTierRead {
    read()
    return .slowFile
  }
}
