import RaftCore
import Synchronization

/// The position of RANDOMKEY among the keys. Each call continues from the key that the previous one returned.
/// So every key gets its turn, however many there are, and each call visits only a few.
///
/// The position belongs to one node, and isn't part of the replicated state.
///
/// Long reads use it from other threads.
final class RandomKeyCursor: Sendable {
  private let calls = Atomic<UInt64>(0)
  private let last = Mutex<(namespace: Bytes, key: Bytes)?>(nil)

  /// Returns the first key for the next call to visit, and a number that determines its steps.
  func begin(in namespace: Bytes) -> (lower: Bytes, draw: UInt64) {
    // The next possible key after a key is the same key with a byte 0 at its end.
    guard let last = last.withLock({ $0 }), last.namespace == namespace else { return ([], draw()) }
    return (last.key + [0], draw())
  }

  /// Returns a number that no other call receives.
  func draw() -> UInt64 { calls.wrappingAdd(1, ordering: .relaxed).newValue }

  func end(at key: Bytes, in namespace: Bytes) { last.withLock { $0 = (namespace, key) } }
}
