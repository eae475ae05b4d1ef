import RaftCore
import RaftSystem
import Synchronization

/// Copies of single records of a device, found by hash. Any thread may use it.
///
/// A copy is out of date only between a write to the device and the end of ``didWrite(_:)``. During that time, the state
/// finds the key among its changes, and doesn't look here.
final class RecordCache: Sendable {
  private typealias Part = ContendedMutex<RecordCacheShard>

  private static var shardBytes: Int { 2 << 20 }
  /// The number of writes with removed ranges during which each shard is swept once. Counter-example to sweeping all
  /// each time: keys expire, so every flush removes a range, and has to look at gigabytes.
  private static var sweepInterval: Int { 8 }

  private let parts: [Part]
  private let writes = Atomic(0)
  private let removals = Atomic(0)
  /// Whether anything was ever added. Until then, lookups and writes skip the shards.
  private let isUsed = Atomic(false)

  init(bytesMax: Int) {
    let count = min(max(bytesMax / Self.shardBytes, 1), 16_384)
    parts = (0..<count).map { _ in Part(RecordCacheShard(bytesMax: bytesMax / count)) }
  }

  deinit {
    // A snapshot replaces the state on the loop, which must not wait until gigabytes are freed.
    if parts.count > 32 { SystemAllocator.releaseLater(parts) }
  }

  /// A number that changes after each write to the device. Take it before reading from there.
  var edition: Int { writes.load(ordering: .sequentiallyConsistent) }

  /// The memory in use.
  var bytes: Int { parts.reduce(0) { sum, part in sum + part.withLock { $0.liveBytes + $0.wastedBytes } } }

  /// Chooses by the high bits, because a shard's index uses the low ones.
  private func part(_ hash: UInt32) -> Part { parts[(Int(hash) &* parts.count) >> 32] }

  /// Lends the value of a key to `body`, which must not use the cache. Returns false if the device lacks the key, and nil
  /// if that isn't known.
  func lendValue(of key: BorrowedStateKey, to body: (UnsafeRawBufferPointer) -> Void) -> Bool? {
    guard isUsed.load(ordering: .relaxed) else { return nil }
    return part(key.hash).withLock { $0.lendValue(of: key, to: body) }
  }

  /// Brings the records of up to 64 hashes into the processor's cache; see ``UnflushedStateChanges/warm(_:)``.
  ///
  /// - Returns: One bit for each hash, from the lowest on. It is clear only if no record has that hash.
  func warm(_ hashes: [UInt32]) -> UInt64 {
    guard isUsed.load(ordering: .sequentiallyConsistent) else { return 0 }
    var known = UInt64.max
    for step in 0..<3 {
      for (place, hash) in hashes.enumerated() where known &>> place & 1 == 1 {
        if !part(hash).withLock({ $0.warm(hash, step: step) }) { known &= ~(1 &<< place) }
      }
    }
    return known
  }

  /// Adds what a read of the device has found, unless the device has changed since an ``edition``.
  ///
  /// Counter-example to adding it anyway: a write and its flush overtake a fetch, and the former value comes back.
  func add(_ value: BorrowedKeyOrValue?, for key: BorrowedStateKey, asOf seen: Int) {
    if !isUsed.load(ordering: .sequentiallyConsistent) {
      isUsed.store(true, ordering: .sequentiallyConsistent)
    }
    part(key.hash).withLock { if seen == edition { $0.add(value, for: key) } }
  }

  /// Drops the copy of a key, if there is one.
  func forget(_ key: BorrowedStateKey) { part(key.hash).withLock { $0.change(key, to: nil) } }

  /// Follows changes that the device has just applied.
  func didWrite(_ changes: UnflushedStateChanges) {
    // This comes first, so that a former value is either rejected, or already in its shard.
    writes.add(1, ordering: .sequentiallyConsistent)
    guard isUsed.load(ordering: .sequentiallyConsistent) else { return }
    if !changes.removed.isEmpty {
      let turn = removals.add(1, ordering: .relaxed).newValue
      for (number, part) in parts.enumerated() {
        part.withLock { shard in
          shard.remove(changes.removed)
          if (turn + number) % Self.sweepInterval == 0 { shard.sweep() }
        }
      }
    }
    changes.forEachChange(selecting: warm) { key, value in
      part(key.hash).withLock { $0.change(key, to: value) }
    }
  }

  /// Frees the records of all removed ranges now.
  func sweep() { for part in parts { part.withLock { $0.sweep() } } }
}
