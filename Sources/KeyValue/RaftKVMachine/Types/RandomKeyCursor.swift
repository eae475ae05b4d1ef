import RaftCore
import Synchronization

/// The position of RANDOMKEY among the keys. Each call continues from the key that the previous one returned.
/// So every key gets its turn, however many there are, and each call visits only a few.
///
/// The position belongs to one node, and isn't part of the replicated state.
///
/// Long reads use it from other threads.
final class RandomKeyCursor: Sendable {
  /// The memory of the positions beyond which all but the latest are forgotten.
  private static var bytesMax: Int { 1 << 20 }

  private let calls = Atomic<UInt64>(0)
  /// The last key of each namespace. With one position for all, clients of two databases would only get the first keys of each.
  private let positions = Mutex<(keys: [Bytes: Bytes], bytes: Int)>(([:], 0))

  /// Returns the first key for the next call to visit, and a number that determines its steps.
  func begin(in namespace: Bytes) -> (lower: Bytes, draw: UInt64) {
    // The next possible key after a key is the same key with a byte 0 at its end.
    guard let last = positions.withLock({ $0.keys[namespace] }) else { return ([], draw()) }
    return (last + [0], draw())
  }

  /// Returns a number that no other call receives.
  func draw() -> UInt64 { calls.wrappingAdd(1, ordering: .relaxed).newValue }

  func end(at key: Bytes, in namespace: Bytes) {
    let entryBytes = WorkMeter.recordBytes + namespace.count
    positions.withLock {
      let former = $0.keys.updateValue(key, forKey: namespace)
      $0.bytes += key.count - (former?.count ?? -entryBytes)
      if $0.bytes > Self.bytesMax { $0 = ([namespace: key], entryBytes + key.count) }
    }
  }
}
