import RaftCore

/// A Bloom filter in an array.
package typealias BloomFilter = ScalableBloomFilter<Bytes>

/// A set that may report an element that it doesn't contain, but never misses one that it does. It is a chain
/// of parts. When a part is full, a larger one with a lower error rate follows, so that the total error rate
/// stays below the requested one.
///
/// Layout, all numbers little-endian: the format (1 byte), flags (bit 0: it doesn't grow), two zeros, the
/// growth factor of the parts (4 bytes), and the number of parts (8 bytes). Each part has its capacity, the
/// number of elements, the number of bits, the number of bits per element, the error rate as the bits of a
/// floating-point number (8 bytes each), and the bits, padded to whole bytes. Sizes are computed once and
/// stored.
package struct ScalableBloomFilter<Storage: EditableBytes> {
  static var defaultExpansion: UInt64 { 2 }

  /// The maximum size of a filter in bytes.
  static var longest: Int { 32 << 20 }
  /// The maximum number of parts. Each lookup checks all of them.
  static var partsMax: Int { 1_100 }
  /// The minimum error rate. Every filter confuses two elements whose 64-bit hashes are equal.
  package static var smallestErrorRate: Double { 1e-19 }
  /// The maximum number of bits per element in a stored part. ``smallestErrorRate`` leads to 64, but older
  /// filters may have parts whose error rates were halved until they underflowed.
  private static var storedHashesMax: UInt64 { 1_100 }

  /// The filter's bytes, starting at ``start``.
  private(set) var bytes: Storage
  private let start: Int
  private var parts: [SubFilter]

  private struct SubFilter: Hashable {
    var capacity: UInt64
    var count: UInt64
    var bitCount: UInt64
    var hashCount: UInt64
    var errorRate: Double
    /// The position of the part.
    var offset: Int

    static var headerLength: Int { 40 }

    var bits: Int { offset + SubFilter.headerLength }
    /// The position of the next part.
    var end: Int { bits + Int((bitCount + 7) / 8) }
  }

  private static var headerLength: Int { 16 }

  /// Creates an empty filter for `capacity` elements. Returns nil if it would be too large.
  ///
  /// - Parameters:
  ///   - errorRate: The error rate, from `smallestRate` to less than 1.
  ///   - capacity: The number of elements.
  ///   - expansion: The growth factor from one part to the next; nil for a single part.
  ///   - smallestRate: The minimum error rate of a part.
  package init?(
    errorRate: Double, capacity: UInt64, expansion: UInt64?, smallestRate: Double = smallestErrorRate
  ) where Storage == Bytes {
    guard errorRate >= smallestRate, errorRate < 1 else { return nil }
    start = 0
    parts = []
    bytes = [1, expansion == nil ? 1 : 0, 0, 0]
    bytes += (0..<4).map { UInt8(truncatingIfNeeded: (expansion ?? 0) >> (8 * $0)) }
    bytes.append(littleEndian: 0)
    // If the error rates halve from part to part, their sum is at most twice the first one.
    let firstRate = expansion == nil ? errorRate : errorRate * 0.5
    guard addPart(errorRate: max(firstRate, smallestRate), capacity: capacity) else { return nil }
  }

  /// Reads the filter in the bytes from `start` on, without copying them. Returns nil if they don't contain a
  /// valid filter.
  ///
  /// With `mayBeOverfull`, a part without capacity may have one element. BF.ADD stores such a part after RESTORE of a forged
  /// filter. Counter-example to refusing it in a snapshot: no node can join, and no backup can be restored.
  init?(_ bytes: Storage, from start: Int = 0, mayBeOverfull: Bool = false) {
    guard bytes.count >= start + Self.headerLength, bytes[start] == 1 else { return nil }
    self.bytes = bytes
    self.start = start
    parts = []
    var offset = start + Self.headerLength
    let partCount = bytes.number(at: start + 8)
    guard partCount <= Self.partsMax else { return nil }
    for _ in 0..<partCount {
      guard bytes.count - offset >= SubFilter.headerLength else { return nil }
      let part = SubFilter(
        capacity: bytes.number(at: offset), count: bytes.number(at: offset + 8),
        bitCount: bytes.number(at: offset + 16), hashCount: bytes.number(at: offset + 24),
        errorRate: Double(bitPattern: bytes.number(at: offset + 32)), offset: offset)
      guard part.bitCount > 0, part.bitCount <= UInt64(Self.longest) * 8, part.end <= bytes.count,
        part.hashCount > 0, part.hashCount <= Self.storedHashesMax,
        part.count <= max(part.capacity, mayBeOverfull ? 1 : 0),
        part.errorRate > 0, part.errorRate < 1
      else { return nil }
      parts.append(part)
      offset = part.end
    }
    guard !parts.isEmpty, offset == bytes.count, expansion != 0 else { return nil }
  }

  /// The growth factor from one part to the next; nil if the filter doesn't grow.
  var expansion: UInt64? { bytes[start + 1] & 1 == 1 ? nil : bytes.number(at: start) >> 32 }
  /// The total capacity of the existing parts.
  var capacity: UInt64 { parts.reduce(0) { $0 &+ $1.capacity } }
  /// The number of elements.
  package var count: UInt64 { parts.reduce(0) { $0 &+ $1.count } }
  /// The number of parts.
  var partCount: Int { parts.count }
  /// The size in bytes.
  package var length: Int { bytes.count - start }

  /// The result of adding an element.
  package enum Insertion: Hashable {
    case inserted
    /// The filter contains the element, or seems to.
    case present
    /// The filter is full and doesn't grow.
    case full
    /// The filter would exceed the maximum size.
    case tooLarge
  }

  /// Returns the approximate cost of finding and adding an element, in units of ``WorkMeter``. Most parts
  /// rule out an element after a bit or two, and only one needs all of its bits.
  func work(for element: Bytes) -> Int {
    let usual = 4 * element.count + 30 * 2 * (parts.count + Int(parts.last?.hashCount ?? 0))
    guard parts.count > 1 else { return usual }
    // RESTORE accepts filters in which nearly all bits are set, so the bits to test are counted.
    let hashes = Self.hashes(of: element)
    let tested = parts.reduce(0) { sum, part in
      sum + (0..<part.hashCount).prefix { bit($0, of: hashes, in: part).isSet }.count
    }
    return max(usual, 15 * tested)
  }

  /// Whether the filter contains an element, or seems to.
  package func contains(_ element: Bytes) -> Bool {
    let hashes = Self.hashes(of: element)
    return parts.reversed().contains { part in
      (0..<part.hashCount).allSatisfy { bit($0, of: hashes, in: part).isSet }
    }
  }

  /// Adds an element. A new part has an error rate of at least `smallestRate`.
  package mutating func insert(_ element: Bytes, smallestRate: Double = smallestErrorRate) -> Insertion {
    guard !contains(element) else { return .present }
    guard let last = parts.last else { return .full }
    if last.count >= last.capacity {
      guard let expansion else { return .full }
      let (capacity, overflow) = last.capacity.multipliedReportingOverflow(by: expansion)
      let errorRate = max(last.errorRate * 0.5, smallestRate)
      guard !overflow, addPart(errorRate: errorRate, capacity: capacity) else { return .tooLarge }
    }
    let hashes = Self.hashes(of: element)
    let index = parts.count - 1
    for number in 0..<parts[index].hashCount {
      let (offset, mask, _) = bit(number, of: hashes, in: parts[index])
      bytes[offset] |= mask
    }
    parts[index].count += 1
    write(parts[index].count, at: parts[index].offset + 8)
    return .inserted
  }

  private static func hashes(of element: Bytes) -> (first: UInt64, step: UInt64) {
    let first = ByteHash.hash(element, seed: 1)
    return (first, ByteHash.hash(element, seed: first) | 1)
  }

  private func bit(
    _ number: UInt64, of hashes: (first: UInt64, step: UInt64), in part: SubFilter
  ) -> (offset: Int, mask: UInt8, isSet: Bool) {
    // The sum is mixed again. Counter-example to using it directly: a part of 1,600 bits has few distinct
    // steps. Elements then share whole sequences of bits more often than an error rate of 0.05 % allows.
    let index = RandomSource.mix(hashes.first &+ number &* hashes.step) % part.bitCount
    let (offset, mask) = (part.bits + Int(index / 8), UInt8(1) << UInt8(index % 8))
    return (offset, mask, bytes[offset] & mask != 0)
  }

  /// Adds an empty part.
  ///
  /// - Returns: False if the filter can't have another part, or not one of this size.
  private mutating func addPart(errorRate: Double, capacity: UInt64) -> Bool {
    let hashCount = BloomFilterSizeCalculator.hashCount(errorRate: errorRate)
    guard parts.count < Self.partsMax,
      let bitCount = BloomFilterSizeCalculator.bitCount(errorRate: errorRate, capacity: capacity),
      Int(bitCount / 8) <= Self.longest - length - SubFilter.headerLength
    else { return false }
    let part = SubFilter(
      capacity: capacity, count: 0, bitCount: bitCount, hashCount: hashCount, errorRate: errorRate,
      offset: bytes.count)
    bytes.extend(to: part.end)
    for (place, number) in [capacity, 0, bitCount, hashCount, errorRate.bitPattern].enumerated() {
      write(number, at: part.offset + 8 * place)
    }
    parts.append(part)
    write(UInt64(parts.count), at: start + 8)
    return true
  }

  private mutating func write(_ number: UInt64, at offset: Int) {
    for index in 0..<8 { bytes[offset + index] = UInt8(truncatingIfNeeded: number >> UInt64(8 * index)) }
  }
}

extension ScalableBloomFilter: Equatable where Storage: Equatable {}

/// Computes the size of a part. Logarithms use only the four basic operations, which every processor rounds
/// in the same way.
enum BloomFilterSizeCalculator {
  private static let logarithmOfTwo = 0.693147180559945309417

  /// Returns the number of bits that each element sets. With half of all bits set, that number leads to the
  /// error rate.
  static func hashCount(errorRate: Double) -> UInt64 {
    max(UInt64((-logarithm(errorRate) / logarithmOfTwo).rounded(.up)), 1)
  }

  /// Returns the number of bits with which a full part has the error rate, or nil if that is far too large.
  ///
  /// With k hashes, the part reaches the error rate when a share F of the bits is set, where F^k equals the
  /// rate. An element that already seems to be present isn't added, so each added element sets at least one
  /// new bit. If a share f is already set, it sets k (1 - f) / (1 - f^k) of m bits on average. As f grows
  /// from 0 to F, n elements therefore need n / m = (F + F^2 / 2 + ... + F^k / k) / k. The usual formula
  /// ignores this. With its size for a rate of 10 %, the actual rate is 11 %.
  static func bitCount(errorRate: Double, capacity: UInt64) -> UInt64? {
    let hashes = hashCount(errorRate: errorRate)
    let share = root(hashes, of: errorRate)
    var (power, sum) = (1.0, 0.0)
    for number in 1...hashes {
      power *= share
      sum += power / Double(number)
    }
    let bits = Double(capacity) * Double(hashes) / sum
    return bits < 0x1p60 ? max(UInt64(bits.rounded(.up)), 1) : nil
  }

  /// Returns the number between 0 and 1 whose power with this exponent is `number`.
  private static func root(_ exponent: UInt64, of number: Double) -> Double {
    var (low, high) = (0.0, 1.0)
    for _ in 0..<60 {
      let middle = (low + high) / 2
      if (0..<exponent).reduce(1.0, { power, _ in power * middle }) > number {
        high = middle
      } else {
        low = middle
      }
    }
    return low
  }

  /// Returns the natural logarithm of a positive number.
  static func logarithm(_ number: Double) -> Double {
    // With x = (m - 1) / (m + 1), the logarithm of m is 2 (x + x^3 / 3 + x^5 / 5 + ...). Because m is less
    // than 2, x is less than 1/3, and 20 terms give full precision.
    let ratio = (number.significand - 1) / (number.significand + 1)
    var sum = 0.0
    for term in stride(from: 39, through: 1, by: -2) { sum = sum * ratio * ratio + 1 / Double(term) }
    return Double(number.exponent) * logarithmOfTwo + 2 * ratio * sum
  }
}
