import RaftCore
import RaftSystem

/// A key of a state, in memory that is valid only during the call that passes it. On the device, it's a byte for
/// its owner, followed by the owner's key.
struct BorrowedStateKey {
  enum KeyOwnerPrefix: UInt8 {
    case node, machine
    /// The owner of the state machine's numbers. Scans of the other keys never reach them.
    case counts

    /// Returns the form of a key on the device.
    func stored(_ key: Bytes) -> Bytes {
      Bytes(upTo: key.count + 1) {
        $0.append(rawValue)
        $0.append(key)
      }
    }

    @inline(__always)
    func withKey<Result>(_ key: Bytes, _ body: (BorrowedStateKey) -> Result) -> Result {
      key.withUnsafeBytes { body(BorrowedStateKey(self, $0)) }
    }
  }

  private let mark: UInt8
  private let content: UnsafeRawBufferPointer
  /// The hash for a ``KeyPositionHashTable``.
  let hash: UInt32

  init(_ owner: KeyOwnerPrefix, _ content: UnsafeRawBufferPointer) {
    (mark, self.content, hash) = (owner.rawValue, content, KeyPositionHashTable.hash(content))
  }

  /// Creates a key from its stored form and its known hash.
  init(stored: UnsafeRawBufferPointer, hash: UInt32) {
    (mark, content, self.hash) = (stored[0], UnsafeRawBufferPointer(rebasing: stored[1...]), hash)
  }

  /// Returns the ``hash`` of a key's stored form.
  static func hash(ofStored stored: UnsafeRawBufferPointer) -> UInt32 {
    KeyPositionHashTable.hash(UnsafeRawBufferPointer(rebasing: stored.dropFirst()))
  }

  /// Returns the stored form of the end of a scan. Nil stands for the end of all keys of the state machine.
  static func machineEnd(_ upper: Bytes?) -> Bytes {
    upper.map(KeyOwnerPrefix.machine.stored) ?? KeyOwnerPrefix.counts.stored([])
  }

  /// Returns the owner's key.
  static func content(of stored: Bytes) -> Bytes { Bytes(stored.dropFirst()) }

  /// Does the same in an array that a scan uses again and again.
  static func copyContent(of stored: Bytes, into key: inout Bytes) {
    stored.withUnsafeBytes {
      BorrowedKeyOrValue(UnsafeRawBufferPointer(rebasing: $0[1...])).copy(into: &key)
    }
  }

  var storedCount: Int { content.count + 1 }

  /// The key on the device.
  var stored: Bytes {
    var stored = Bytes(zeros: storedCount)
    stored.withUnsafeMutableBytes { if let start = $0.baseAddress { copy(to: start) } }
    return stored
  }

  /// Copies ``stored`` to memory that has room for it.
  func copy(to target: UnsafeMutableRawPointer) {
    target.storeBytes(of: mark, as: UInt8.self)
    BorrowedKeyOrValue(content).copy(to: target + 1)
  }

  /// Compares ``stored`` with another stored key, without creating it.
  @inline(__always)
  func compare(with other: UnsafeRawBufferPointer) -> Int {
    guard let start = other.baseAddress, other.count > 0 else { return 1 }
    guard mark == other[0] else { return Int(mark) - Int(other[0]) }
    return RaftStore.compare(
      memory: content, UnsafeRawBufferPointer(start: start + 1, count: other.count - 1))
  }
}
