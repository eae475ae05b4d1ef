import RaftCore

/// A number as Redis calculates with it: an integer of 64 bits, or else a double.
package struct JSONNumber: Sendable {
  /// The value, unless it has a point or an exponent, or needs more bits.
  package let integer: Int64?
  /// The nearest double, which may be infinite.
  package let double: Double
  /// The text of an integer that needs more bits.
  private var longDigits: ArraySlice<UInt8>?

  package init(_ integer: Int64) { (self.integer, double) = (integer, Double(integer)) }

  package init(_ double: Double) { (integer, self.double) = (nil, double) }

  /// Returns nil for another kind of value.
  package init?(_ value: JSONSlice, _ work: inout JSONWork) throws {
    guard value.kind == .number else { return nil }
    try work.charge(JSONWork.stepUnits + JSONWork.parseUnits * value.length)
    let text = String(decoding: value.text, as: UTF8.self)
    if let integer = Int64(text) {
      self.init(integer)
      return
    }
    try work.charge(8 * JSONWork.stepUnits)
    self.init(Double(text) ?? 0)
    if value.isInteger { longDigits = value.text }
  }

  /// Returns -1, 0 or 1. Integers of any length are compared exactly. Otherwise, a filter for one long ID would also
  /// select its neighbors.
  func compared(to other: JSONNumber) -> Int {
    if let integer, let second = other.integer { return integer < second ? -1 : integer > second ? 1 : 0 }
    guard double == other.double else { return double < other.double ? -1 : 1 }
    guard let own = integerText, let second = other.integerText, own != second else { return 0 }
    let isShorter =
      own.count == second.count ? own.lexicographicallyPrecedes(second) : own.count < second.count
    return isShorter == (double > 0) ? -1 : 1
  }

  private var integerText: ArraySlice<UInt8>? { longDigits ?? integer.map { ArraySlice(String($0).utf8) } }

  /// Returns a spelling that equal numbers share.
  func comparableText(isNumeric: Bool) -> Bytes {
    if isNumeric, integer == nil, longDigits == nil, let whole = Int64(exactly: double) {
      return JSONNumber(whole).text
    }
    return text
  }

  /// The number as Redis writes it. A double has the fewest digits that identify it, and a point or an exponent.
  package var text: Bytes {
    if let integerText { return Bytes(integerText) }
    let sign = double.sign == .minus ? "-" : ""
    guard double.isFinite, double != 0 else { return Bytes((sign + (double == 0 ? "0.0" : "1e999")).utf8) }
    var (digits, point) = Self.digits(of: double)
    let zero = UInt8(ascii: "0")
    guard (-4...16).contains(point) else {
      if digits.count > 1 { digits.insert(UInt8(ascii: "."), at: 1) }
      return Bytes(sign.utf8) + digits + Bytes("e\(point - 1)".utf8)
    }
    if point < 1 { (digits, point) = (Bytes(repeating: zero, count: 1 - point) + digits, 1) }
    digits += repeatElement(zero, count: max(point + 1 - digits.count, 0))
    digits.insert(UInt8(ascii: "."), at: point)
    return Bytes(sign.utf8) + digits
  }

  /// Returns the significant digits of a finite number other than zero, and how many of them are before the point.
  ///
  /// The shortest digits that are closest to a double are unique, so only Swift's notation needs to be removed.
  static func digits(of number: Double) -> (digits: Bytes, point: Int) {
    let parts = abs(number).description.utf8.split(separator: UInt8(ascii: "e"))
    let exponent = parts.count > 1 ? Int(String(decoding: parts[1], as: UTF8.self)) ?? 0 : 0
    let all = Bytes(parts[0].filter { $0 != UInt8(ascii: ".") })
    var digits = Bytes(all.drop { $0 == UInt8(ascii: "0") })
    let point = parts[0].prefix { $0 != UInt8(ascii: ".") }.count + exponent - (all.count - digits.count)
    while digits.last == UInt8(ascii: "0") { digits.removeLast() }
    return (digits, point)
  }
}

extension JSONSlice {
  /// Whether it's a number without a point or an exponent.
  package var isInteger: Bool {
    kind == .number && !text.contains { $0 == UInt8(ascii: ".") || $0 | 0x20 == UInt8(ascii: "e") }
  }
}
