import RaftCore
import RaftStore

/// The range of keys for a scan, which gives its cursors their meaning.
struct ScanKeyRange: Equatable {
  let namespace: Bytes
  /// The prefix of all keys in the scan.
  let prefix: Bytes

  /// Returns the first key with a prefix.
  func first(
    with prefix: Bytes, _ store: inout Keyspace
  ) throws(CommandError) -> Bytes? {
    var first: Bytes?
    try store.scanKeys(namespace: namespace, from: prefix, to: prefix.afterAllWithPrefix) { key, _, _ in
      first = key.array
      return false
    }
    return first
  }
}

/// The position of a scan as a number. Except for ``SavedScanCursors``, the nodes keep no state for a
/// scan, so any node can continue it.
///
/// Keys are scanned in order, and the next key can be much longer than a number. So the number describes a
/// path to it, as a series of turns. One example is "same as the first key for 8 bytes, then a `3`", followed
/// by "same as the first key with that prefix for 0 bytes, then an `f`". The common prefix of all keys takes
/// no space.
///
/// If keys are added or removed in the meantime, the path can lead elsewhere. Counter-example: the first key
/// was `a1`, and the path is "same as the first key for 1 byte, then a `5`". If all keys that start with `a`
/// are removed, the path leads to `b5`, and skips `b1`. A few hash bits of the position detect that. The scan
/// then starts over, because it may return a key twice, but must not miss one.
///
/// The highest set bit marks the start of the number. The turns and ``checkBits`` bits of the hash follow. A
/// number has at most 53 bits, because some clients treat all numbers as floating-point.
struct ScanCursor: Hashable {
  let number: UInt64

  private static let checkBits: UInt64 = 12
  private static let end: UInt64 = 1 << 53

  init(number: UInt64) { self.number = number }

  /// The number of hash bits in a bookmark. All bits above them are set, which no path starts with.
  private static let bookmarkBits: UInt64 = 37

  /// Creates a cursor that only ``SavedScanCursors`` can follow.
  init(bookmarking key: Bytes) {
    number = Self.end - 1 - ByteHash.hash(key, seed: 0) >> (64 - Self.bookmarkBits)
  }

  private var isBookmark: Bool { number >> Self.bookmarkBits == (Self.end - 1) >> Self.bookmarkBits }

  /// Creates the path to `key`, which must not be the first one. Returns nil if it has too many turns.
  init?(
    to key: Bytes, among landmarks: ScanKeyRange, _ store: inout Keyspace
  ) throws(CommandError) {
    var turns: UInt64 = 1
    var known = landmarks.prefix.count
    while let first = try landmarks.first(with: Bytes(key[..<known]), &store), first != key {
      let common = key.lend { $0.commonPrefixLength(with: first) }
      guard common < key.count, let distance = Self.encoded(common - known) else { return nil }
      turns = (turns << distance.count | distance.bits) << 8 | UInt64(key[common])
      guard turns < Self.end >> Self.checkBits else { return nil }
      known = common + 1
    }
    number = turns << Self.checkBits | Self.check(key[..<known])
  }

  /// Returns the first key that may come next, or a position before it.
  func place(
    among landmarks: ScanKeyRange, _ bookmarks: SavedScanCursors?, _ store: inout Keyspace
  ) throws(CommandError) -> Bytes {
    if isBookmark {
      // Commands in the log have no bookmarks. Starting over would never end, so they are rejected.
      try store.meter.charge(bookmarks?.searchUnits ?? .max)
      return bookmarks?.key(of: self, among: landmarks) ?? landmarks.prefix
    }
    guard number >> Self.checkBits > 1 else { return landmarks.prefix }
    var bits = BitReader(number >> Self.checkBits)
    var place = landmarks.prefix
    while !bits.isEmpty {
      guard let distance = bits.takeDistance(), let byte = bits.take(8) else { return landmarks.prefix }
      if distance > 0 {
        guard let first = try landmarks.first(with: place, &store), first.count >= place.count + distance
        else { return landmarks.prefix }
        place = Bytes(first[..<(place.count + distance)])
      }
      place.append(UInt8(truncatingIfNeeded: byte))
    }
    return Self.check(place[...]) == number & (1 << Self.checkBits - 1) ? place : landmarks.prefix
  }

  private static func check(_ place: ArraySlice<UInt8>) -> UInt64 {
    ByteHash.hash(Bytes(place), seed: 0) >> (64 - checkBits)
  }

  /// Encodes the distance to the next turn. The code is `0` for 0 bytes, `10` and 3 bits for 1 to 8, `110`
  /// and 6 bits for 9 to 72, and `111` and 12 bits for up to 4,167.
  private static func encoded(_ distance: Int) -> (bits: UInt64, count: UInt64)? {
    switch distance {
    case 0: (0, 1)
    case 1...8: (0b10 << 3 | UInt64(distance - 1), 5)
    case 9...72: (0b110 << 6 | UInt64(distance - 9), 9)
    case 73...4_167: (0b111 << 12 | UInt64(distance - 73), 15)
    default: nil
    }
  }

  /// A reader for the bits after the highest set bit.
  private struct BitReader {
    private let value: UInt64
    private var left: Int

    init(_ value: UInt64) {
      self.value = value
      left = 63 - value.leadingZeroBitCount
    }

    var isEmpty: Bool { left <= 0 }

    mutating func take(_ count: Int) -> UInt64? {
      guard left >= count else { return nil }
      left -= count
      return value >> UInt64(left) & (1 << UInt64(count) - 1)
    }

    mutating func takeDistance() -> Int? {
      guard take(1) == 1 else { return 0 }
      guard take(1) == 1 else { return take(3).map { Int($0) + 1 } }
      return take(1) == 1 ? take(12).map { Int($0) + 73 } : take(6).map { Int($0) + 9 }
    }
  }
}

extension BorrowedBytes {
  /// Returns the length of the common prefix in bytes.
  func commonPrefixLength(with other: Bytes) -> Int {
    other.lend { memory.sharedCount(with: $0.memory) }
  }
}
