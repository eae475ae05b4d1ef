/// An unsigned integer of any size, for exact conversions between decimal and binary fractions.
struct BigUnsignedInteger: Hashable, Sendable {
  /// The 32-bit digits, lowest first, without trailing zeros.
  private var limbs: [UInt32] = []

  init() {}

  init(_ value: UInt64) {
    limbs = [UInt32(truncatingIfNeeded: value), UInt32(truncatingIfNeeded: value >> 32)]
    trim()
  }

  /// Creates a number from decimal digits, each a byte from 0 to 9.
  init(decimalDigits digits: ArraySlice<UInt8>) {
    var rest = digits
    while !rest.isEmpty {
      var (group, power) = (UInt32(0), UInt32(1))
      for digit in rest.prefix(Self.digitsAtOnce) {
        group = group * 10 + UInt32(digit)
        power *= 10
      }
      multiply(by: power, adding: group)
      rest = rest.dropFirst(Self.digitsAtOnce)
    }
  }

  /// The number of decimal digits that always fit into 32 bits.
  private static let digitsAtOnce = 9
  private static let powersOfTen: [UInt32] = (0...digitsAtOnce).map {
    (0..<$0).reduce(1) { power, _ in power * 10 }
  }

  var isZero: Bool { limbs.isEmpty }

  /// The number of significant bits; 0 for zero.
  var bitWidth: Int {
    guard let last = limbs.last else { return 0 }
    return limbs.count * 32 - last.leadingZeroBitCount
  }

  /// Multiplies by a factor, and then adds a number.
  mutating func multiply(by factor: UInt32, adding addend: UInt32 = 0) {
    var carry = UInt64(addend)
    for index in limbs.indices {
      carry += UInt64(limbs[index]) * UInt64(factor)
      limbs[index] = UInt32(truncatingIfNeeded: carry)
      carry >>= 32
    }
    if carry > 0 { limbs.append(UInt32(carry)) }
    trim()
  }

  /// Divides by a number, which must not be 0.
  ///
  /// - Returns: The remainder.
  mutating func divide(by divisor: UInt32) -> UInt32 {
    var rest: UInt64 = 0
    for index in limbs.indices.reversed() {
      let part = rest << 32 | UInt64(limbs[index])
      limbs[index] = UInt32(part / UInt64(divisor))
      rest = part % UInt64(divisor)
    }
    trim()
    return UInt32(rest)
  }

  mutating func multiply(byPowerOfTen exponent: Int) {
    for _ in 0..<(exponent / Self.digitsAtOnce) { multiply(by: Self.powersOfTen[Self.digitsAtOnce]) }
    multiply(by: Self.powersOfTen[exponent % Self.digitsAtOnce])
  }

  /// Divides by a power of ten, and rounds down.
  ///
  /// - Returns: Whether there is a remainder.
  mutating func divide(byPowerOfTen exponent: Int) -> Bool {
    var hasRest = false
    for _ in 0..<(exponent / Self.digitsAtOnce) {
      let rest = divide(by: Self.powersOfTen[Self.digitsAtOnce])
      hasRest = hasRest || rest > 0
    }
    let rest = divide(by: Self.powersOfTen[exponent % Self.digitsAtOnce])
    return hasRest || rest > 0
  }

  /// Multiplies by a power of two.
  mutating func shiftLeft(_ count: Int) {
    guard count > 0, !isZero else { return }
    let bits = count % 32
    if bits > 0 { multiply(by: 1 << UInt32(bits)) }
    limbs.insert(contentsOf: repeatElement(0, count: count / 32), at: 0)
  }

  mutating func add(_ other: BigUnsignedInteger) {
    if limbs.count < other.limbs.count {
      limbs += repeatElement(0, count: other.limbs.count - limbs.count)
    }
    var carry: UInt64 = 0
    for index in limbs.indices {
      carry += UInt64(limbs[index])
      if index < other.limbs.count { carry += UInt64(other.limbs[index]) }
      limbs[index] = UInt32(truncatingIfNeeded: carry)
      carry >>= 32
    }
    if carry > 0 { limbs.append(UInt32(carry)) }
  }

  /// Subtracts a number, which must not be greater.
  mutating func subtract(_ other: BigUnsignedInteger) {
    var borrow: Int64 = 0
    for index in limbs.indices {
      var part = Int64(limbs[index]) + borrow
      if index < other.limbs.count { part -= Int64(other.limbs[index]) }
      borrow = part < 0 ? -1 : 0
      limbs[index] = UInt32(truncatingIfNeeded: part)
    }
    trim()
  }

  static func < (left: BigUnsignedInteger, right: BigUnsignedInteger) -> Bool {
    guard left.limbs.count == right.limbs.count else { return left.limbs.count < right.limbs.count }
    for index in left.limbs.indices.reversed() where left.limbs[index] != right.limbs[index] {
      return left.limbs[index] < right.limbs[index]
    }
    return false
  }

  /// The highest 64 bits, or all of them if there are fewer, and the number of omitted lower bits.
  var highest: (bits: UInt64, shift: Int) {
    let shift = max(bitWidth - 64, 0)
    var bits: UInt64 = 0
    for index in stride(from: bitWidth - 1, through: shift, by: -1) {
      bits = bits << 1 | (bit(index) ? 1 : 0)
    }
    return (bits, shift)
  }

  /// Returns the bit for two to the power of `index`.
  func bit(_ index: Int) -> Bool {
    index / 32 < limbs.count && limbs[index / 32] >> UInt32(index % 32) & 1 == 1
  }

  /// Whether any of the lowest `count` bits is set.
  func hasBits(below count: Int) -> Bool { (0..<count).contains { bit($0) } }

  /// The decimal digits.
  var decimal: String {
    guard !isZero else { return "0" }
    var rest = self
    var groups: [String] = []
    while !rest.isZero {
      let group = String(rest.divide(by: 1_000_000_000))
      groups.append(rest.isZero ? group : String(repeating: "0", count: 9 - group.count) + group)
    }
    return groups.reversed().joined()
  }

  private mutating func trim() {
    while limbs.last == 0 { limbs.removeLast() }
  }
}
