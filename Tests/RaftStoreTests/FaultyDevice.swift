import RaftCore
import RaftStore
import Testing

@testable import struct RaftStore.DurableStore

/// Two ordered stores on one device. A crash discards unsynced data, and a chosen operation fails.
///
/// `@unchecked Sendable`: a test uses one device on one thread.
final class FaultyDevice: @unchecked Sendable {
  /// The kind of fault.
  enum Fault: String, CaseIterable, Sendable, CustomTestStringConvertible {
    /// The power fails, and no later operation succeeds.
    case crash
    /// One operation fails, and later ones succeed. Data from a failed sync never becomes durable.
    case error
    /// From now on, nothing that grows fits on the device.
    case full

    var testDescription: String { rawValue }
  }

  /// One ordered store.
  struct Volume {
    /// The data that the running process sees.
    var live = MemoryBackend()
    /// The data that survives any crash.
    var durable = MemoryBackend()
    /// The batches that aren't durable yet, in order.
    var pending: [WriteBatch] = []
    /// The number of batches, from the first, that a failed sync has abandoned.
    var givenUp = 0
  }

  private(set) var volumes = [Volume(), Volume()]
  /// The number of write operations so far.
  private(set) var operations = 0
  /// The number of pairs visited by scans.
  fileprivate(set) var visits = 0
  /// The size of their values.
  fileprivate(set) var visitedBytes = 0
  /// The operation that fails, and the kind of fault.
  var plan: (operation: Int, fault: Fault)?
  private var isDead = false
  private var isFull = false

  init() {}

  /// A device with the visible contents of these volumes, all of it durable.
  init(_ consensus: MemoryBackend, _ data: MemoryBackend) {
    volumes = [Volume(live: consensus, durable: consensus), Volume(live: data, durable: data)]
  }

  var consensus: MemoryBackend { volumes[0].live }
  var data: MemoryBackend { volumes[1].live }

  /// The store on this device, before its recovery.
  func store(chunkBytesMax: Int? = nil) -> DurableStore<FaultyBackend> {
    var store = DurableStore(
      consensus: FaultyBackend(device: self, volume: 0), data: FaultyBackend(device: self, volume: 1))
    if let chunkBytesMax { store.chunkBytesMax = chunkBytesMax }
    return store
  }

  /// The device after a clean shutdown of the process.
  func restarted() -> FaultyDevice { FaultyDevice(consensus, data) }

  /// Every possible device after a crash. In each volume, some of the first unsynced batches survive.
  func crashes() -> [FaultyDevice] {
    let survivors = volumes.map { volume in
      (0...volume.pending.count).map { count in
        var durable = volume.durable
        for batch in volume.pending[..<count] { durable.apply(batch) }
        return durable
      }
    }
    return survivors[0].flatMap { consensus in survivors[1].map { FaultyDevice(consensus, $0) } }
  }

  /// Changes the contents of the device without notifying its user.
  func replace(_ consensus: MemoryBackend, _ data: MemoryBackend) {
    volumes = [Volume(live: consensus, durable: consensus), Volume(live: data, durable: data)]
  }

  private enum Verdict {
    case succeeds
    case fails(StoreError)
  }

  private func begin(isGrowing: Bool) -> Verdict {
    let fault = plan?.operation == operations ? plan?.fault : nil
    operations += 1
    isDead = isDead || fault == .crash
    isFull = isFull || fault == .full
    if isDead { return .fails(.failed("the power is gone")) }
    if isFull, isGrowing { return .fails(.failed("no space left on device")) }
    return fault == .error ? .fails(.failed("input/output error")) : .succeeds
  }

  fileprivate func apply(_ batch: WriteBatch, to volume: Int) throws(StoreError) {
    let isGrowing = batch.operations.contains { if case .put = $0 { true } else { false } }
    if case .fails(let error) = begin(isGrowing: isGrowing) {
      // An interrupted batch may or may not survive.
      volumes[volume].pending.append(batch)
      throw error
    }
    volumes[volume].live.apply(batch)
    volumes[volume].pending.append(batch)
  }

  fileprivate func sync(_ volume: Int) throws(StoreError) {
    if case .fails(let error) = begin(isGrowing: false) {
      volumes[volume].givenUp = volumes[volume].pending.count
      throw error
    }
    for batch in volumes[volume].pending.dropFirst(volumes[volume].givenUp) {
      volumes[volume].durable.apply(batch)
    }
    volumes[volume].pending = []
    volumes[volume].givenUp = 0
  }
}

/// An ordered store on a ``FaultyDevice``.
struct FaultyBackend: OrderedStore {
  let device: FaultyDevice
  let volume: Int

  func get(_ key: Bytes) -> Bytes? { device.volumes[volume].live.get(key) }

  func apply(_ batch: WriteBatch) throws(StoreError) { try device.apply(batch, to: volume) }

  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    device.volumes[volume].live.scan(from: lower, to: upper) { key, value in
      device.visits += 1
      device.visitedBytes += value.count
      return visit(key, value)
    }
  }

  func sync() throws(StoreError) { try device.sync(volume) }

  func flush() throws(StoreError) { try device.sync(volume) }

  func checkpoint() -> MemoryBackend { device.volumes[volume].live }
}

extension MemoryBackend {
  /// All pairs, in order.
  var pairs: [(key: Bytes, value: Bytes)] {
    var pairs: [(key: Bytes, value: Bytes)] = []
    scan(from: [], to: nil) { key, value in
      pairs.append((key, value))
      return true
    }
    return pairs
  }
}
