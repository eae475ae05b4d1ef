import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// An estimate of the number of distinct elements in a fixed amount of memory. It divides the hashes of the
/// elements into groups, and stores the longest run of zeros in each group.
///
/// Clients can read and set it as a string. The string has `HYLL`, the format (0), three zeros, eight bytes
/// for the last result (the highest bit marks it as invalid), and 6 bits for each register, starting with the
/// lowest bits.
package struct HyperLogLog: Hashable, Sendable {
  private(set) var bytes: Bytes

  /// The approximate cost of reading a count from its bytes, and of merging or estimating it, in units of
  /// ``WorkMeter``.
  static let (readingWork, visitingWork) = (6_000, 80_000)

  private static let indexBits: UInt64 = 14
  private static let registerCount = 1 << 14
  private static let headerLength = 16
  private static let length = headerLength + registerCount * 6 / 8
  /// `HYLL` and the format, lowest byte first.
  private static var denseMark: UInt64 { 0x00_4C4C_5948 }
  /// The number of hash bits that don't select the register, which is also the longest possible run.
  private static let longestRun = 64 - Int(indexBits)

  /// Creates an empty count.
  package init() {
    bytes = Bytes("HYLL".utf8) + Bytes(repeating: 0, count: Self.length - 4)
    bytes[Self.headerLength - 1] = 0x80
  }

  /// Reads a count from its bytes. Returns nil if they have another format, or a longer run than a hash can
  /// have.
  init?(_ bytes: Bytes, rules: Rules) {
    guard bytes.lend({ Self.isDense($0, rules: rules) }) else { return nil }
    self.bytes = bytes
  }

  /// Whether bytes are a valid count with six bits for each register.
  static func isDense(_ bytes: BorrowedBytes, rules: Rules) -> Bool {
    bytes.count == length && bytes.littleEndian(at: 0) & 0xFF_FFFF_FFFF == denseMark
      && !(rules.checksRuns && hasLongRun(bytes) && hasTooLongRun(bytes))
  }

  /// Whether bytes claim to be a count in the format that Redis uses for small ones.
  static func isSparse(_ bytes: Bytes) -> Bool {
    bytes.count > headerLength && bytes.starts(with: "HYLL".utf8) && bytes[4] == 1
  }

  /// Reads the sparse format, which has runs of equal registers. Returns nil unless they cover all registers.
  init?(sparse: Bytes) {
    self.init()
    var (rest, index) = (sparse.dropFirst(Self.headerLength), 0)
    while let code = rest.popFirst() {
      // `00xxxxxx` and `01xxxxxx xxxxxxxx` count zeros. `1vvvvvxx` repeats a value. Each number is one too low.
      var run = Int(code & (code < 0x80 ? 0x3F : 0x03))
      if code & 0xC0 == 0x40 {
        guard let low = rest.popFirst() else { return nil }
        run = run << 8 | Int(low)
      }
      guard index + run < Self.registerCount else { return nil }
      if code >= 0x80 { for place in index...index + run { _ = raise(place, to: code >> 2 & 0x1F + 1) } }
      index += run + 1
    }
    guard index == Self.registerCount else { return nil }
  }

  /// Returns the registers of a count in either format; nil for any other string.
  package static func registers(in bytes: Bytes) -> ArraySlice<UInt8>? {
    if isSparse(bytes) { return HyperLogLog(sparse: bytes)?.bytes[headerLength...] }
    return bytes.count == length && bytes.starts(with: "HYLL\0".utf8) ? bytes[headerLength...] : nil
  }

  /// Whether any register is above 31, which takes billions of elements. Every command asks, so this only joins all bits.
  private static func hasLongRun(_ bytes: BorrowedBytes) -> Bool {
    typealias Words = SIMD2<UInt64>
    let memory = bytes.part(from: headerLength).memory
    var (first, second, third) = (Words.zero, Words.zero, Words.zero)
    // The places of the registers repeat after three words.
    for round in 0..<memory.count / 48 {
      first |= memory.loadUnaligned(fromByteOffset: 48 &* round, as: Words.self)
      second |= memory.loadUnaligned(fromByteOffset: 48 &* round &+ 16, as: Words.self)
      third |= memory.loadUnaligned(fromByteOffset: 48 &* round &+ 32, as: Words.self)
    }
    let everySixth: UInt64 = 0x1041_0410_4104_1041
    return (first.x | second.y).littleEndian & everySixth << 5 != 0
      || (first.y | third.x).littleEndian & everySixth << 1 != 0
      || (second.x | third.y).littleEndian & everySixth << 3 != 0
  }

  /// Whether any register is above 51. Checks eight registers at a time, which take six bytes.
  private static func hasTooLongRun(_ bytes: BorrowedBytes) -> Bool {
    let lowest: UInt64 = 0b000001_000001_000001_000001_000001_000001_000001_000001
    for number in 0..<registerCount / 8 {
      let eight = group(number, in: bytes)
      // The numbers from 52 to 63 have bits 5 and 4, and bit 3 or 2.
      if (eight >> 5) & (eight >> 4) & (eight >> 3 | eight >> 2) & lowest != 0 { return true }
    }
    return false
  }

  /// Adds an element.
  ///
  /// - Returns: Whether the count changed.
  package mutating func insert(_ element: Bytes) -> Bool { element.lend { insert(borrowed: $0) } }

  mutating func insert(borrowed element: BorrowedBytes) -> Bool {
    let (index, run) = Self.run(of: element)
    return raise(index, to: run)
  }

  /// Whether adding an element would leave a count as it is. The bytes must be ``isDense(_:rules:)``.
  static func covers(_ element: BorrowedBytes, in bytes: BorrowedBytes) -> Bool {
    let (index, run) = run(of: element)
    return run <= register(index, in: bytes)
  }

  /// Returns the register of an element, and the least value that it gives it.
  private static func run(of element: BorrowedBytes) -> (index: Int, run: UInt8) {
    let hash = MurmurHash.hash(element, seed: 0xADC8_3B19)
    let rest = hash >> indexBits | 1 << UInt64(longestRun)
    return (Int(hash & UInt64(registerCount - 1)), UInt8(rest.trailingZeroBitCount + 1))
  }

  /// Adds the elements of another count.
  mutating func merge(_ other: HyperLogLog) {
    var isChanged = false
    bytes.withUnsafeMutableBytes { memory in
      other.bytes.lend { others in
        // Each group is read with the two bytes before it. Going backwards, no read has to wait for the last write.
        for number in (0..<Self.registerCount / 8).reversed() {
          let own = Self.group(number, in: BorrowedBytes(UnsafeRawBufferPointer(memory)))
          let added = Self.group(number, in: others)
          let merged = Self.higher(own, added) | Self.higher(own >> 6, added >> 6) << 6
          let offset = Self.headerLength &+ 6 &* number
          memory.storeBytes(
            of: UInt32(truncatingIfNeeded: merged).littleEndian, toByteOffset: offset, as: UInt32.self)
          memory.storeBytes(
            of: UInt16(truncatingIfNeeded: merged >> 32).littleEndian, toByteOffset: offset &+ 4,
            as: UInt16.self)
          isChanged = isChanged || merged != own
        }
      }
    }
    if isChanged { bytes[Self.headerLength - 1] |= 0x80 }
  }

  /// Returns the higher of each pair of registers, for every second register of two groups.
  @inline(__always)
  private static func higher(_ one: UInt64, _ other: UInt64) -> UInt64 {
    let (mask, carries): (UInt64, UInt64) = (0x03F0_3F03_F03F, 0x0400_4004_0040)
    // A carry survives the subtraction where the first register isn't lower.
    let kept = ((one & mask | carries) &- other & mask) & carries
    let chosen = kept &- kept >> 6
    return one & chosen | other & mask & ~chosen
  }

  /// Returns eight registers, which take six bytes.
  @inline(__always)
  private static func group(_ number: Int, in bytes: BorrowedBytes) -> UInt64 {
    bytes.littleEndian(at: headerLength &+ 6 &* number &- 2) >> 16
  }

  private static func register(_ index: Int, in bytes: BorrowedBytes) -> UInt8 {
    UInt8(group(index / 8, in: bytes) >> (6 * (index % 8)) & 0x3F)
  }

  private mutating func raise(_ index: Int, to value: UInt8) -> Bool {
    guard value > bytes.lend({ Self.register(index, in: $0) }) else { return false }
    let (byte, shift) = Self.place(of: index)
    let (mask, bits) = (UInt16(0x3F) << shift, UInt16(value) << shift)
    bytes[byte] = bytes[byte] & ~UInt8(truncatingIfNeeded: mask) | UInt8(truncatingIfNeeded: bits)
    if mask > 0xFF { bytes[byte + 1] = bytes[byte + 1] & ~UInt8(mask >> 8) | UInt8(bits >> 8) }
    bytes[Self.headerLength - 1] |= 0x80
    return true
  }

  private static func place(of index: Int) -> (byte: Int, shift: UInt16) {
    (headerLength + index * 6 / 8, UInt16(index * 6 % 8))
  }
}

// MARK: - Estimating

extension HyperLogLog {
  /// The approximate number of distinct elements. This is the estimator by Otmar Ertl ("New cardinality
  /// estimation algorithms for HyperLogLog sketches", algorithm 6), which needs no corrections for small or
  /// large counts.
  package var estimate: Int64 {
    let count = Double(Self.registerCount)
    var (sum, zeros) = bytes.lend {
      Self.hasLongRun($0) ? Self.sum(ofAnyRuns: $0) : Self.sum(ofShortRuns: $0)
    }
    sum += count * Self.sigma(Double(zeros) / count)
    // The factor is 1 / (2 ln 2).
    let estimate = 0.721347520444481703680 * count * count / sum
    // A string set by a client can have the longest run in every register, which stands for infinity.
    return estimate < 0x1p63 ? Int64(estimate.rounded(.toNearestOrAwayFromZero)) : .max
  }

  /// Returns the estimator's sum over the registers above 0, which mostly add 2^-run, and the number of the others.
  private static func sum(ofAnyRuns bytes: BorrowedBytes) -> (sum: Double, zeros: Int) {
    var histogram = [Int](repeating: 0, count: 64)
    for index in 0..<registerCount { histogram[Int(register(index, in: bytes))] += 1 }
    let count = Double(registerCount)
    var sum = count * tau((count - Double(histogram[longestRun + 1])) / count)
    for run in (1...longestRun).reversed() { sum = (sum + Double(histogram[run])) * 0.5 }
    return (sum, histogram[0])
  }

  /// For the twelve bits of two registers, their part of that sum in units of 2^-31, and from bit 48 on their zeros.
  private static let pairWeights: [UInt64] = (0..<1 << 12).map { pair in
    [pair & 0x3F, pair >> 6].reduce(0) { $0 + ($1 == 0 ? 1 << 48 : 1 << (31 - $1)) }
  }

  /// Returns the same for runs up to 31. No step of their sum rounds, so integers give the same bits in any order.
  private static func sum(ofShortRuns bytes: BorrowedBytes) -> (sum: Double, zeros: Int) {
    precondition(bytes.count == length, "a count has all registers")
    var total: UInt64 = 0
    pairWeights.withUnsafeBufferPointer { weights in
      for number in 0..<registerCount / 8 {
        let group = Int(group(number, in: bytes))
        total &+= weights[group & 0xFFF] &+ weights[group >> 12 & 0xFFF]
        total &+= weights[group >> 24 & 0xFFF] &+ weights[group >> 36]
      }
    }
    return (Double(total & (1 << 48 - 1)) * 0x1p-31, Int(total >> 48))
  }

  private static func sigma(_ start: Double) -> Double {
    guard start < 1 else { return .infinity }
    var (power, weight, sum, last) = (start, 1.0, start, Double.nan)
    while sum != last {
      power *= power
      last = sum
      sum += power * weight
      weight += weight
    }
    return sum
  }

  private static func tau(_ start: Double) -> Double {
    guard start > 0, start < 1 else { return 0 }
    var (root, weight, sum, last) = (start, 1.0, 1 - start, Double.nan)
    while sum != last {
      root = root.squareRoot()
      last = sum
      weight *= 0.5
      sum -= (1 - root) * (1 - root) * weight
    }
    return sum / 3
  }
}

/// The 64-bit variant of MurmurHash2. Other programs use it for such counts, so that counts can be copied
/// between them.
enum MurmurHash {
  static func hash(_ bytes: BorrowedBytes, seed: UInt64) -> UInt64 {
    var state = seed ^ UInt64(bytes.count) &* factor
    var index = 0
    while index + 8 <= bytes.count {
      var word = bytes.littleEndian(at: index) &* factor
      word ^= word >> 47
      state = (state ^ word &* factor) &* factor
      index += 8
    }
    if index < bytes.count {
      for offset in index..<bytes.count { state ^= UInt64(bytes[offset]) << UInt64(8 * (offset - index)) }
      state = state &* factor
    }
    state = (state ^ state >> 47) &* factor
    return state ^ state >> 47
  }

  private static let factor: UInt64 = 0xC6A4_A793_5BD1_E995
}
