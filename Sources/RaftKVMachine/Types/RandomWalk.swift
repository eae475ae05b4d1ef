import RaftCore

/// The position of RANDOMKEY among the keys. Each call continues from the key that the previous one returned.
/// So every key gets its turn, however many there are, and each call visits only a few.
///
/// The position belongs to one node, and isn't part of the replicated state.
///
/// `@unchecked Sendable`: confined to the thread that reads from the state machine.
final class RandomWalk: @unchecked Sendable {
  private var calls: UInt64 = 0
  private var last: (namespace: Bytes, key: Bytes)?

  /// Returns the first key for the next call to visit, and a number that determines its steps.
  func begin(in namespace: Bytes) -> (lower: Bytes, draw: UInt64) {
    calls &+= 1
    // The next possible key after a key is the same key with a byte 0 at its end.
    guard let last, last.namespace == namespace else { return ([], calls) }
    return (last.key + [0], calls)
  }

  /// Returns a number that no other call receives.
  func draw() -> UInt64 {
    calls &+= 1
    return calls
  }

  func end(at key: Bytes, in namespace: Bytes) { last = (namespace, key) }
}
