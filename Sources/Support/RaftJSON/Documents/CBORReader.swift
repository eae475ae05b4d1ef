import RaftCore

/// Turns the CBOR (RFC 8949) in which Redis 8.8 saves a document into JSON. Arrays of numbers are typed arrays (RFC 8746).
package struct CBORReader {
  private var rest: ArraySlice<UInt8>
  private var output = JSONWriter()

  /// The tag that Redis uses for an array of bfloat16.
  private static var brainFloatTag: UInt64 { 0x10000 }
  private static var malformed: JSONFailure { .invalid("a document is not valid CBOR") }

  /// Returns the JSON text. Whether its strings are UTF-8 is left to a parser.
  package static func json(of bytes: Bytes, _ work: inout JSONWork) throws -> Bytes {
    var reader = CBORReader(rest: bytes[...])
    try work.charge(JSONWork.parseUnits * bytes.count)
    try reader.value(level: 0, &work)
    guard reader.rest.isEmpty else { throw malformed }
    return reader.output.bytes
  }

  private mutating func take(_ count: UInt64) throws -> ArraySlice<UInt8> {
    guard count <= rest.count else { throw Self.malformed }
    defer { rest.removeFirst(Int(count)) }
    return rest.prefix(Int(count))
  }

  /// Reads the major type of an item, the five bits after it, and the number that they stand for.
  private mutating func head() throws -> (type: UInt8, size: UInt8, number: UInt64) {
    guard let first = rest.popFirst(), case let size = first & 31, size < 28 else { throw Self.malformed }
    let number =
      size < 24 ? UInt64(size) : try take(1 << UInt64(size - 24)).reduce(0) { $0 << 8 | UInt64($1) }
    return (first >> 5, size, number)
  }

  private mutating func value(level: Int, _ work: inout JSONWork) throws {
    let (type, size, number) = try head()
    try work.charge(JSONWork.stepUnits)
    try work.checkLength(output.bytes.count)
    if (4...6).contains(type), level >= JSONText.depthMax { throw JSONFailure.tooDeep }
    switch (type, size) {
    case (0, _): output.write(number)
    case (1, _) where number <= Int64.max: output.write(raw: JSONNumber(-1 - Int64(number)).text)
    case (3, _):
      let content = try take(number)
      let escapes = content.count { $0 < 0x20 || $0 == UInt8(ascii: "\"") || $0 == UInt8(ascii: "\\") }
      let longEscapes = content.count { $0 < 0x08 || $0 == 0x0B || (0x0E..<0x20).contains($0) }
      try work.checkLength(output.bytes.count + content.count + escapes + 4 * longEscapes)
      try work.charge(JSONWork.parseUnits * (escapes + 4 * longEscapes))
      output.write(utf8: content)
    case (4, _), (5, _):
      output.write(raw: type == 4 ? "[" : "{")
      for position in 0..<number {
        if position > 0 { output.write(raw: ",") }
        if type == 5 {
          guard (rest.first ?? 0) >> 5 == 3 else { throw Self.malformed }
          try value(level: level + 1, &work)
          output.write(raw: ":")
        }
        try value(level: level + 1, &work)
      }
      output.write(raw: type == 4 ? "]" : "}")
    case (6, _): try typedArray(tag: number, &work)
    case (7, 20), (7, 21): output.write(size == 21)
    case (7, 22): output.write(raw: "null")
    // A single number is only as short as its exact value allows.
    case (7, 25): try write(Self.half(number), &work)
    case (7, 26): try write(Double(Float(bitPattern: UInt32(number))), &work)
    case (7, 27): try write(Double(bitPattern: number), &work)
    default: throw Self.malformed
    }
  }

  private mutating func typedArray(tag: UInt64, _ work: inout JSONWork) throws {
    let (type, _, length) = try head()
    guard type == 2, [64, 69, 70, 71, 72, 77, 78, 79, 84, 85, 86, Self.brainFloatTag].contains(tag) else {
      throw Self.malformed
    }
    let width = tag == Self.brainFloatTag ? 2 : (tag >= 84 ? 2 : 1) << Int(tag & 3)
    let content = try take(length)
    guard content.count % width == 0 else { throw Self.malformed }
    output.write(raw: "[")
    for start in stride(from: content.startIndex, to: content.endIndex, by: width) {
      if start > content.startIndex { output.write(raw: ",") }
      let bits = content[start..<start + width].reversed().reduce(0) { $0 << 8 | UInt64($1) }
      let spare = 64 - 8 * width
      try work.charge(JSONWork.stepUnits)
      try work.checkLength(output.bytes.count)
      switch tag {
      case ..<72: output.write(bits)
      case ..<84: output.write(raw: JSONNumber(Int64(bitPattern: bits << spare) >> spare).text)
      case 84: try write(Self.half(bits), precision: (11, -14), &work)
      case 85: try write(Double(Float(bitPattern: UInt32(bits))), precision: (24, -126), &work)
      case 86: try write(Double(bitPattern: bits), &work)
      default: try write(Double(Float(bitPattern: UInt32(bits) << 16)), precision: (8, -126), &work)
      }
    }
    output.write(raw: "]")
  }

  private static func half(_ bits: UInt64) -> Double {
    let (exponent, fraction) = (Int(bits >> 10 & 31), Double(bits & 0x3FF))
    guard exponent < 31 else { return .nan }
    return Double(
      sign: bits >> 15 == 0 ? .plus : .minus, exponent: max(exponent, 1) - 25,
      significand: exponent == 0 ? fraction : fraction + 1_024)
  }

  /// Writes a number. With the precision of a narrower format, it gets only the digits that identify it there, as in the
  /// replies of Redis.
  private mutating func write(
    _ number: Double, precision: (bits: Int, lowestExponent: Int)? = nil, _ work: inout JSONWork
  ) throws {
    try work.charge((precision == nil ? 8 : 64) * JSONWork.stepUnits)
    guard number.isFinite else { return output.write(raw: "null") }
    guard let precision, number != 0, precision.bits > 16 || number != number.rounded() else {
      return output.write(raw: JSONNumber(number).text)
    }
    let exponent = max(Int(number.exponent), precision.lowestExponent) + 1 - precision.bits
    let unit = Double(sign: .plus, exponent: exponent, significand: 1)
    let (digits, point) = JSONNumber.digits(of: number)
    var shortest = number
    for count in 1..<digits.count {
      let leading = digits.prefix(count).reduce(0) { 10 * $0 + Int($1 - 0x30) }
      guard let rounded = Double("\(leading + (digits[count] >= 0x35 ? 1 : 0))e\(point - count)") else {
        break
      }
      // Below a power of two, the neighbor is closer.
      let gap = rounded < abs(number) && number.significand == 1 ? unit / 2 : unit
      guard abs(rounded - abs(number)) < gap / 2 else { continue }
      shortest = number < 0 ? -rounded : rounded
      break
    }
    output.write(raw: JSONNumber(shortest).text)
  }
}
