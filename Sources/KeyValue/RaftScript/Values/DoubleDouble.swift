/// A number with about 106 bits, as the sum of two. Its operations use only those that IEEE 754 defines exactly, so
/// they give the same result on every machine. They are meaningless for infinite numbers.
struct DoubleDouble: ExpressibleByIntegerLiteral {
  /// The nearest `Double`.
  let high: Double
  let low: Double

  init(_ number: Double) { (high, low) = (number, 0) }

  init(integerLiteral value: Int) { self.init(Double(value)) }

  /// Creates the exact sum.
  init(_ one: Double, plus two: Double) {
    high = one + two
    let part = high - one
    low = (one - (high - part)) + (two - part)
  }

  static prefix func - (number: Self) -> Self { Self(-number.high, plus: -number.low) }

  static func + (one: Self, two: Self) -> Self {
    let (high, low) = (Self(one.high, plus: two.high), Self(one.low, plus: two.low))
    let sum = Self(high.high, plus: high.low + low.high)
    return Self(sum.high, plus: sum.low + low.low)
  }

  static func - (one: Self, two: Self) -> Self { one + -two }

  static func * (one: Self, two: Self) -> Self {
    let product = one.high * two.high
    let error = (-product).addingProduct(one.high, two.high)
    return Self(product, plus: error + (one.high * two.low + one.low * two.high))
  }

  static func / (one: Self, two: Self) -> Self {
    let quotient = one.high / two.high
    return Self(quotient, plus: (one - two * Self(quotient)).high / two.high)
  }

  var squareRoot: Self {
    let root = high.squareRoot()
    guard root > 0 else { return Self(root) }
    return Self(root, plus: (self - Self(root) * Self(root)).high / (2 * root))
  }

  /// Returns the nearest `Double` to the number times a power of two.
  func scaled(by exponent: Int) -> Double { Double(sign: .plus, exponent: exponent, significand: high) }
}
