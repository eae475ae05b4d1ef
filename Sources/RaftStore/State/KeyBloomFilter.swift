import RaftCore

/// A Bloom filter over all keys of a device. It recognizes most new keys with one access to memory, where a database asks
/// the filter of each file.
///
/// It is never stored. Flushes build it in steps, and add their own keys. It rules out nothing until it is complete.
struct KeyBloomFilter: Sendable {
  /// Visits the stored keys from one on, for a while. Returns the key with which to go on, or nil at the end.
  typealias Scan = (_ start: Bytes, _ visit: (UnsafeRawBufferPointer) -> Void) throws(StoreError) -> Bytes?

  /// The load at which about one new key in thirty passes.
  private static var keysPerWordMax: Int { 8 }

  private var words: [UInt64] = []
  /// The number of keys that have set a bit. Removed keys keep theirs.
  private var count = 0
  /// The stored key with which the building goes on.
  private var next: Bytes = []
  private(set) var isComplete = false
  /// The number of steps to leave out after one has failed.
  private var pause = 0
  /// The number of keys that a former building has found before it ran out of room.
  private var keysMin = 0

  /// Returns true only if the device has no key with this hash.
  @inline(__always)
  func excludes(_ hash: UInt32) -> Bool { isComplete && Self.bits(hash) & ~words[place(hash)] != 0 }

  /// Removes the hashes that it excludes. All of them share one wait for the memory.
  func sift(_ hashes: inout [UInt32]) {
    guard isComplete else { return }
    for hash in hashes { words.prefetch(at: place(hash)) }
    hashes.removeAll { excludes($0) }
  }

  /// Follows changes that the device has applied, also during the building. Counter-example to leaving them to that: a
  /// key is written behind the scan, and then counts as absent.
  mutating func add(_ changes: UnflushedStateChanges) {
    guard !words.isEmpty else { return }
    changes.forEachHashWithValue { add($0) }
    guard count > words.count * Self.keysPerWordMax else { return }
    // Counter-example to trusting the next estimate: after many removals, it is 0, and each building overflows.
    let found = isComplete ? 0 : count
    self = KeyBloomFilter()
    keysMin = found
  }

  /// Takes the next step of the building. It begins only if there is room for twice the keys.
  ///
  /// - Parameter keys: The approximate number of keys on the device.
  mutating func build(keys: Int, bytesMax: Int, _ scan: Scan) {
    guard !isComplete else { return }
    guard pause == 0 else {
      pause -= 1
      return
    }
    if words.isEmpty {
      let keys = max(keys, keysMin)
      // Room for eight times the keys, or for eight million, saves building it again and again during an import.
      let size = min(max(keys, 1 << 20), bytesMax / 8)
      // Those keys may have been removed since, so their number fades.
      guard keys < size * Self.keysPerWordMax / 2 else {
        keysMin -= keysMin / 256
        return
      }
      words = [UInt64](repeating: 0, count: size)
    }
    do throws(StoreError) {
      let rest = try scan(next) { add(BorrowedStateKey.hash(ofStored: $0)) }
      (next, isComplete) = (rest ?? [], rest == nil)
    } catch {
      // Reads and verifications report damage, and compactions clear tombstones.
      pause = 32
    }
  }

  @inline(__always)
  private mutating func add(_ hash: UInt32) {
    let (place, bits) = (place(hash), Self.bits(hash))
    guard bits & ~words[place] != 0 else { return }
    words[place] |= bits
    count += 1
  }

  private func place(_ hash: UInt32) -> Int { (Int(hash) &* words.count) >> 32 }

  private static func bits(_ hash: UInt32) -> UInt64 {
    let mixed = UInt64(hash) &* 0x9E37_79B9_7F4A_7C15
    func bit(_ shift: UInt64) -> UInt64 { 1 &<< (mixed &>> shift) }
    return bit(40) | bit(46) | bit(52) | bit(58)
  }
}
