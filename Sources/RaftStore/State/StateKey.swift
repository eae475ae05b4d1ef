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

  /// Whether ``stored`` comes before another stored key.
  func precedes(_ other: Bytes) -> Bool { compare(with: other) < 0 }

  /// Whether ``stored`` equals another stored key.
  @inline(__always)
  func matches(_ other: Bytes) -> Bool { other.count == content.count + 1 && compare(with: other) == 0 }

  /// Compares ``stored`` with another stored key, without creating it.
  @inline(__always)
  private func compare(with other: Bytes) -> Int {
    guard let otherMark = other.first else { return 1 }
    guard mark == otherMark else { return Int(mark) - Int(otherMark) }
    let order: Int = content.withUnsafeBytes { content in
      other.withUnsafeBytes { other in
        guard let first = content.baseAddress, let second = other.baseAddress else { return 0 }
        return Int(memcmp(first, second + 1, min(content.count, other.count - 1)))
      }
    }
    return order == 0 ? content.count + 1 - other.count : order
  }
}
