import RaftCore
import RaftStore

/// The storage of one simulated host, below the shipped store. It consists of two ordered stores that lose
/// unsynced data in a crash, fail on demand, and can have corrupted records.
///
/// `@unchecked Sendable` because a simulation runs on one thread.
final class SimulatedDevice: @unchecked Sendable {
  /// An ordered store.
  final class Area {
    /// The data that the running process sees.
    fileprivate(set) var live = MemoryBackend()
    /// The data that is certain to survive a crash.
    fileprivate var synced = MemoryBackend()
    /// The unsynced batches, in order. A crash preserves some of the first ones.
    fileprivate var unsynced: [WriteBatch] = []
  }

  let consensus = Area()
  let data = Area()
  /// The stored states of the state machine, by generation.
  fileprivate var states: [(generation: UInt64, area: Area)] = []
  /// Whether the host's state machine keeps its state on the device.
  let keepsState: Bool
  /// Whether the device is full, so that nothing on it can grow.
  var isFull = false
  /// The number of operations that succeed before one fails; nil for no limit.
  var fuse: Int?
  /// Whether the next sync fails after it has written an unknown part of its data.
  var failsNextSync = false
  /// Whether the device has lost power. Every operation fails until ``crash(_:)``.
  private(set) var isDead = false
  /// The records with a flipped bit, in their corrupted form.
  private var rotten: [(area: Area, key: Bytes, record: Bytes)] = []
  private(set) var syncs = 0

  init(keepsState: Bool) { self.keepsState = keepsState }

  fileprivate func begin(_ isGrowing: Bool) throws(StoreError) {
    if isDead { throw .failed("the device is gone") }
    if let left = fuse {
      guard left > 0 else {
        isDead = true
        throw .failed("the power failed")
      }
      fuse = left - 1
    }
    if isGrowing, isFull { throw .failed("no space left on device") }
  }

  fileprivate func apply(_ batch: WriteBatch, to area: Area) throws(StoreError) {
    try begin(batch.operations.contains { if case .put = $0 { true } else { false } })
    area.live.apply(batch)
    area.unsynced.append(batch)
  }

  fileprivate func sync(_ area: Area) throws(StoreError) {
    try begin(false)
    if failsNextSync {
      failsNextSync = false
      isDead = true
      throw .failed("the sync failed")
    }
    syncs += 1
    area.synced = area.live
    area.unsynced.removeAll(keepingCapacity: true)
  }

  /// Simulates the end of the process. In each area, a random number of the first unsynced batches survives.
  /// The next batch is torn, and therefore lost.
  ///
  /// - Returns: The number of lost batches.
  func crash(_ random: inout RandomSource) -> Int {
    var lost = 0
    for area in [consensus, data] + states.map(\.area) where !area.unsynced.isEmpty {
      let survivors = Int.random(in: 0...area.unsynced.count, using: &random)
      for batch in area.unsynced[..<survivors] { area.synced.apply(batch) }
      lost += area.unsynced.count - survivors
      area.unsynced = []
      area.live = area.synced
    }
    isDead = false
    fuse = nil
    failsNextSync = false
    return lost
  }

  /// Flips a bit in a durable record.
  ///
  /// - Returns: Whether there was a record.
  func rot(_ random: inout RandomSource) -> Bool {
    let area = Bool.random(using: &random) && data.synced.count > 0 ? data : consensus
    guard area.synced.count > 0 else { return false }
    var left = Int.random(in: 0..<area.synced.count, using: &random)
    var chosen: (key: Bytes, record: Bytes)?
    area.synced.scan(from: [], to: nil) { key, record in
      chosen = (key, record)
      left -= 1
      return left >= 0
    }
    guard let (key, found) = chosen, !found.isEmpty else { return false }
    var record = found
    let bit = Int.random(in: 0..<(8 * record.count), using: &random)
    record[bit / 8] ^= 1 << UInt8(bit % 8)
    area.synced.put(record, for: key)
    // An unsynced write may already have replaced the record.
    if area.live.get(key) == found { area.live.put(record, for: key) }
    rotten.append((area, key, record))
    return true
  }

  /// Whether a store may fail on this device. The node then stops and restarts, and any other failure ends
  /// the run. If you add a fault, add its state here, and clear it in ``crash(_:)``.
  var excusesFailures: Bool { isDead || isFull || hasRot }

  /// Whether the device still holds a record with a flipped bit.
  var hasRot: Bool { rottenKey != nil }

  /// The key of a record with a flipped bit that is still on the device.
  var rottenKey: Bytes? { rotten.first { $0.area.live.get($0.key) == $0.record }?.key }

  /// Removes everything, as if the disk had been replaced.
  func erase() {
    for area in [consensus, data] {
      area.live = MemoryBackend()
      area.synced = MemoryBackend()
      area.unsynced = []
    }
    states = []
    rotten = []
    isFull = false
  }
}

/// One area of a device, in the form that the shipped store uses.
struct SimulatedStore: OrderedStore {
  private let device: SimulatedDevice
  private let area: SimulatedDevice.Area

  init(_ device: SimulatedDevice, _ area: SimulatedDevice.Area) {
    self.device = device
    self.area = area
  }

  func get(_ key: Bytes) -> Bytes? { area.live.get(key) }

  mutating func apply(_ batch: WriteBatch) throws(StoreError) { try device.apply(batch, to: area) }

  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    area.live.scan(from: lower, to: upper, visit)
  }

  mutating func sync() throws(StoreError) { try device.sync(area) }

  mutating func flush() throws(StoreError) { try device.sync(area) }

  mutating func checkpoint() -> MemoryBackend { area.live }
}

extension SimulatedDevice {
  /// Returns the shipped store on top of this device.
  func store(isSynced: Bool = true) -> DurableStore<SimulatedStore> {
    DurableStore(
      consensus: SimulatedStore(self, consensus), data: SimulatedStore(self, data),
      states: keepsState ? SimulatedStates(self) : nil, isSynced: isSynced)
  }
}

/// Sendable because the device shares the area by reference on one thread.
extension SimulatedDevice.Area: @unchecked Sendable {}

/// The states on a device, in the form that the shipped store uses. Creating and removing a state is durable
/// at once.
///
/// `@unchecked Sendable` because a simulation runs on one thread.
private final class SimulatedStates: StateHome, @unchecked Sendable {
  private let device: SimulatedDevice

  init(_ device: SimulatedDevice) { self.device = device }

  func open(_ generation: UInt64) -> any StateDevice {
    if let known = device.states.first(where: { $0.generation == generation }) {
      return SimulatedState(device, known.area)
    }
    let area = SimulatedDevice.Area()
    device.states.append((generation, area))
    return SimulatedState(device, area)
  }

  func removeAll(but generation: UInt64) { device.states.removeAll { $0.generation != generation } }
}

/// `@unchecked Sendable` because a simulation runs on one thread.
private final class SimulatedState: StateDevice, @unchecked Sendable {
  private let device: SimulatedDevice
  private let area: SimulatedDevice.Area

  init(_ device: SimulatedDevice, _ area: SimulatedDevice.Area) {
    self.device = device
    self.area = area
  }

  func get(_ key: Bytes) -> Bytes? { area.live.get(key) }

  func apply(_ batch: WriteBatch) throws(StoreError) { try device.apply(batch, to: area) }

  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    area.live.scan(from: lower, to: upper, visit)
  }

  func flush() throws(StoreError) { try device.sync(area) }

  func view() -> any OrderedView { area.live }
}
