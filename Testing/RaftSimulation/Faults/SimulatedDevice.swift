import RaftCore
import RaftStore

/// The storage of one simulated host, below the shipped store. It holds the files of the log, and ordered stores
/// for snapshots and states. All of them lose unsynced data in a crash, fail on demand, and can be corrupted.
///
/// `@unchecked Sendable` because a simulation runs on one thread.
final class SimulatedDevice: @unchecked Sendable {
  /// An ordered store.
  final class OrderedArea: @unchecked Sendable {
    /// The data that the running process sees.
    fileprivate(set) var live = MemoryBackend()
    /// The data that is certain to survive a crash.
    fileprivate var synced = MemoryBackend()
    /// The unsynced batches, in order. A crash preserves some of the first ones.
    fileprivate var unsynced: [WriteBatch] = []

    /// Returns an area with the durable data of this one.
    func copy() -> OrderedArea {
      let copy = OrderedArea()
      (copy.live, copy.synced) = (synced, synced)
      return copy
    }

    /// Flips a bit in a durable record. Returns the record in its corrupted form, or nil if there is none.
    func rot(_ random: inout RandomSource) -> (key: Bytes, record: Bytes)? {
      guard let (key, found) = records.randomElement(using: &random), !found.isEmpty else { return nil }
      var record = found
      let bit = Int.random(in: 0..<(8 * record.count), using: &random)
      record[bit / 8] ^= 1 << UInt8(bit % 8)
      synced.put(record, for: key)
      // An unsynced write may already have replaced the record.
      if live.get(key) == found { live.put(record, for: key) }
      return (key, record)
    }

    /// Loses the last durable entry of a log. Returns whether there was one.
    func loseLastEntry() -> Bool {
      guard let key = records.last(where: { ReplicaRecordKeys.isEntry($0.key) })?.key else { return false }
      synced.delete(key)
      live.delete(key)
      return true
    }

    private var records: [(key: Bytes, record: Bytes)] {
      var records: [(key: Bytes, record: Bytes)] = []
      synced.scan(from: [], to: nil) { key, record in
        records.append((key, record))
        return true
      }
      return records
    }
  }

  private(set) lazy var volume = SimulatedVolume(on: self, seed: volumeRandom.next())
  private(set) var data = OrderedArea()
  /// The stored states of the state machine, by generation.
  var states: [(generation: UInt64, area: OrderedArea)] = []
  /// The states of a machine that lives in its own files; nil for any other.
  var folders: SimulatedDirectories?
  /// Whether the host's state machine keeps its state on the device.
  let keepsState: Bool
  /// Whether the device is full, so that nothing on it can grow.
  var isFull = false
  /// The number of operations that succeed before one fails; nil for no limit.
  var fuse: Int?
  /// Whether the next sync fails after it has written an unknown part of its data.
  var failsNextSync = false
  /// Whether the device has failed. Every operation fails until ``crash(_:)``.
  private(set) var isDead = false
  /// The number of syncs that have begun.
  private(set) var syncCount = 0
  /// The events on this device.
  var coverage = Coverage()
  /// The chunks of snapshots with a flipped bit, in their corrupted form.
  private var rotten: [(key: Bytes, record: Bytes)] = []
  private var volumeRandom: RandomSource

  init(keepsState: Bool, seed: UInt64) {
    self.keepsState = keepsState
    volumeRandom = RandomSource(seed: seed)
  }

  /// Begins an operation, or fails it.
  func begin(_ isGrowing: Bool) throws(StoreError) {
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

  /// Begins a sync, or fails it.
  func beginSync() throws(StoreError) {
    try begin(false)
    syncCount += 1
    guard failsNextSync else { return }
    failsNextSync = false
    isDead = true
    throw .failed("the sync failed")
  }

  func write(_ batch: WriteBatch, to area: OrderedArea, isSynced: Bool) throws(StoreError) {
    try begin(batch.operations.contains { if case .put = $0 { true } else { false } })
    area.live.apply(batch)
    area.unsynced.append(batch)
    if isSynced { try sync(area) }
  }

  func sync(_ area: OrderedArea) throws(StoreError) {
    try beginSync()
    area.synced = area.live
    area.unsynced.removeAll(keepingCapacity: true)
  }

  /// Simulates the end of the process, which is a power failure two times in three. In each area, a random number
  /// of the first unsynced batches survives. The next batch is torn, and therefore lost.
  func crash(_ random: inout RandomSource) {
    for area in [volume.database, data] + states.map(\.area) where !area.unsynced.isEmpty {
      let survivors = Int.random(in: 0...area.unsynced.count, using: &random)
      for batch in area.unsynced[..<survivors] { area.synced.apply(batch) }
      if survivors < area.unsynced.count { coverage.count(.unsyncedWritesLost) }
      area.unsynced = []
      area.live = area.synced
    }
    volume.crash(isPowerFailure: Int.random(in: 0..<3, using: &random) > 0, &random)
    isDead = false
    fuse = nil
    failsNextSync = false
  }

  /// Corrupts the log or a snapshot.
  ///
  /// - Returns: Whether there was anything to corrupt.
  func rot(_ random: inout RandomSource) -> Bool {
    guard Bool.random(using: &random), let chunk = data.rot(&random) else { return volume.rot(&random) }
    rotten.append(chunk)
    return true
  }

  /// Whether a store may fail on this device. The node then stops and restarts, and any other failure ends
  /// the run. If you add a fault, add its state here, and clear it in ``crash(_:)``.
  var excusesFailures: Bool { isDead || isFull || hasRot }

  /// Whether the device may still hold corrupted data.
  var hasRot: Bool { volume.isDamaged || rottenKey != nil }

  /// The key of a chunk with a flipped bit that is still on the device.
  var rottenKey: Bytes? { rotten.first { data.live.get($0.key) == $0.record }?.key }

  /// Takes over what a power failure could leave of another device's log, snapshots and states.
  func fill(from other: SimulatedDevice) {
    volume.fill(from: other.volume, &volumeRandom)
    data = other.data.copy()
    states = other.states.map { ($0.generation, $0.area.copy()) }
  }

  /// Removes everything, as if the disk had been replaced.
  func erase() {
    volume = SimulatedVolume(on: self, seed: volumeRandom.next())
    data = OrderedArea()
    states = []
    folders?.erase()
    rotten = []
    isFull = false
  }
}
