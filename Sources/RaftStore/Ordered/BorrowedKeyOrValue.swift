import RaftCore
import RaftSystem

/// A key or value on its way into or out of a store. It is either an array, or memory that is valid only during
/// the call that passes it.
struct BorrowedKeyOrValue {
  /// The length up to which stores copy a key or value into their own blocks. A longer one stays a shared array.
  static var shortMax: Int { 1_024 }

  let count: Int
  private let start: UnsafeRawPointer?
  private let array: Bytes?

  init(_ memory: UnsafeRawBufferPointer) { (count, start, array) = (memory.count, memory.baseAddress, nil) }

  init(_ array: Bytes) { (count, start, self.array) = (array.count, nil, array) }

  /// The bytes, if they aren't an array.
  private var memory: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start, count: count) }

  var isShort: Bool { count <= Self.shortMax }

  /// The bytes as an array, which is a copy unless they came as one.
  var bytes: Bytes {
    if let array { return array }
    guard isShort else { return Bytes(memory) }
    var copy = Bytes(zeros: count)
    copy.withUnsafeMutableBytes { $0.copyMemory(from: memory) }
    return copy
  }

  /// Replaces an array with these bytes. It keeps its memory if they nearly fill that, because allocating a few KiB is slow.
  func copy(over target: inout Bytes) {
    guard case .none = array, count <= target.capacity, target.capacity - count <= count / 4 else {
      target = bytes
      return
    }
    target.removeAll(keepingCapacity: true)
    target.append(contentsOf: memory)
  }

  /// Returns the bytes in `range`, as far as they reach.
  func part(_ range: Range<Int>) -> ValuePart {
    if let array { return ValuePart(range, of: array) }
    return ValuePart(range, of: memory)
  }

  /// Sets `target` to the first bytes. Its array is used again if it has about the right size and nobody has kept it.
  func copy(upTo length: Int = .max, into target: inout Bytes) {
    let wanted = min(length, count)
    guard wanted <= Self.shortMax else {
      target = part(0..<length).bytes
      return
    }
    target.prepareToOverwrite(count: wanted)
    guard wanted > 0 else { return }
    withMemory { source in
      target.withUnsafeMutableBytes {
        $0.copyMemory(from: UnsafeRawBufferPointer(rebasing: source[..<wanted]))
      }
    }
  }

  /// Does the same for a part.
  func copy(upTo length: Int, to part: inout ValuePart) {
    copy(upTo: length, into: &part.bytes)
    part.total = count
  }

  @inline(__always)
  func withMemory<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
    if let array { array.withUnsafeBytes(body) } else { body(memory) }
  }

  /// Lends the bytes, and starts to fetch them. The search in a page of a collection would wait for one line after another.
  @inline(__always)
  func withPrefetchedMemory(_ body: (UnsafeRawBufferPointer) -> Void) {
    withMemory { memory in
      if count > 192, let start = memory.baseAddress {
        SystemAllocator.prefetch(start + 64, bytes: min(count, Self.shortMax))
      }
      body(memory)
    }
  }

  /// Copies the bytes to memory that has room for them.
  @inline(__always)
  func copy(to target: UnsafeMutableRawPointer) {
    withMemory { if let source = $0.baseAddress { target.copyMemory(from: source, byteCount: $0.count) } }
  }
}

/// Compares byte strings as unsigned bytes, with a prefix before any longer string. Returns a negative
/// number, 0 or a positive number.
package func compare(_ left: Bytes, _ right: Bytes) -> Int {
  left.withUnsafeBytes { left in right.withUnsafeBytes { compare(memory: left, $0) } }
}

/// Compares byte strings in memory in the same way.
@inline(__always)
package func compare(memory left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Int {
  guard let first = left.baseAddress, let second = right.baseAddress else { return left.count - right.count }
  let order = compareMemory(first, second, left.count < right.count ? left.count : right.count)
  return order == 0 ? left.count &- right.count : Int(order)
}

/// `memcmp`, declared to change nothing. Whether Swift knows that by itself depends on the order of the module's files.
/// If it doesn't, each comparison retains and releases the arrays that lend their memory.
@_effects(readonly)
func compareMemory(_ left: UnsafeRawPointer, _ right: UnsafeRawPointer, _ count: Int) -> Int32 {
  memcmp(left, right, count)
}

extension UnsafeRawBufferPointer {
  /// Returns the eight bytes from `offset` on as a number that sorts like them. Missing bytes count as 0.
  @inline(__always)
  func sortingWord(at offset: Int) -> UInt64 {
    let rest = count &- offset
    if rest >= 8 { return loadUnaligned(fromByteOffset: offset, as: UInt64.self).bigEndian }
    guard rest > 0 else { return 0 }
    var word: UInt64 = 0
    if count >= 8 {
      word = loadUnaligned(fromByteOffset: count - 8, as: UInt64.self).bigEndian
    } else {
      var next = offset
      while next < count { (word, next) = (word &<< 8 | UInt64(self[next]), next + 1) }
    }
    return word &<< UInt64(truncatingIfNeeded: 64 &- 8 &* rest)
  }

  /// Returns the number of leading bytes that this shares with `other`.
  package func sharedCount(with other: UnsafeRawBufferPointer) -> Int {
    let end = Swift.min(count, other.count)
    var shared = 0
    while shared < end {
      let difference = sortingWord(at: shared) ^ other.sortingWord(at: shared)
      shared += difference.leadingZeroBitCount / 8
      if difference != 0 { break }
    }
    return Swift.min(shared, end)
  }
}

extension Array where Element == UInt8 {
  /// Creates an array of zeros, in the way that is quickest in this kind of build.
  @inline(__always)
  init(zeros count: Int) {
    #if DEBUG
    self.init(repeating: 0, count: count)
    #else
    self.init(repeatElement(0, count: count))
    #endif
  }

  /// Gives the array a length, and any content. It keeps only memory that nearly fits, because a scan's visitor may keep the array.
  @inline(__always)
  mutating func prepareToOverwrite(count wanted: Int) {
    guard wanted != count else { return }
    if wanted > capacity || capacity - wanted > 32 {
      self = Bytes(zeros: wanted)
    } else if wanted < count {
      removeLast(count - wanted)
    } else {
      while count < wanted { append(0) }
    }
  }
}

extension Array {
  /// The address of the elements, only for prefetching. Counter-example to lending them for that: Swift retains the
  /// array, and so waits for the memory.
  @inline(__always)
  var address: UnsafeRawPointer? { withUnsafeBufferPointer { UnsafeRawPointer($0.baseAddress) } }

  /// Starts to fetch an element into the processor's cache.
  func prefetch(at position: Int) {
    if let address { SystemAllocator.prefetch(address + position * MemoryLayout<Element>.stride, bytes: 64) }
  }
}
