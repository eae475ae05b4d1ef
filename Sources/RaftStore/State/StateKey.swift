import RaftCore
import RaftSystem

/// A key of a state. On the device, it's a byte for its owner, followed by the owner's key.
struct StateKey {
  private let mark: UInt8
  private let content: Bytes
  /// The hash for a ``KeyIndex``.
  let hash: UInt32

  private init(_ mark: UInt8, _ content: Bytes) {
    (self.mark, self.content) = (mark, content)
    hash = content.withUnsafeBytes(KeyIndex.hash)
  }

  static func own(_ key: Bytes) -> StateKey { StateKey(0, key) }

  static func machine(_ key: Bytes) -> StateKey { StateKey(1, key) }

  /// The key of the state machine's numbers. Scans of the machine's keys or the owner's keys never reach it.
  static let counts = StateKey(2, [])

  /// Returns the stored form of the end of a scan. Nil stands for the end of all keys of the state machine.
  static func machineEnd(_ upper: Bytes?) -> Bytes { (upper.map(machine) ?? counts).stored }

  /// Returns the owner's key.
  static func content(of stored: Bytes) -> Bytes { Bytes(stored.dropFirst()) }

  /// The key on the device.
  var stored: Bytes {
    Bytes(upTo: content.count + 1) {
      $0.append(mark)
      $0.append(content)
    }
  }

  /// Whether ``stored`` comes before another stored key, without creating it.
  func precedes(_ other: Bytes) -> Bool {
    guard let first = other.first else { return false }
    return first == mark ? content.lexicographicallyPrecedes(other.dropFirst()) : mark < first
  }

  /// Compares with ``stored``, without creating it.
  @inline(__always)
  func matches(_ stored: Bytes) -> Bool {
    guard stored.count == content.count + 1, stored[0] == mark else { return false }
    return stored.withUnsafeBytes { stored in
      content.withUnsafeBytes { content in
        guard let first = stored.baseAddress, let second = content.baseAddress else { return true }
        return memcmp(first + 1, second, content.count) == 0
      }
    }
  }
}
