import RaftCore
import RaftText

/// A value inside the text of a ``JSONDocument``. It has the look-ups of ``JSONValue``, but builds no tree.
/// Each look-up returns nil if the value has another type.
@usableFromInline package struct JSONSlice: Sendable {
  private let source: Bytes
  private let range: Range<Int>

  package init(_ source: Bytes, at range: Range<Int>) { (self.source, self.range) = (source, range) }

  /// The value as JSON text.
  package var text: ArraySlice<UInt8> { source[range] }

  /// That text in an array of its own.
  package var copiedText: Bytes { source.copy(of: range) }

  /// The size of that text in bytes.
  package var length: Int { range.count }

  /// Whether the value is written exactly like this.
  package func hasText(_ other: Bytes) -> Bool {
    other.count == range.count && other.indices.allSatisfy { other[$0] == source[range.lowerBound + $0] }
  }

  package var kind: JSONDocument.Kind {
    switch source[range.lowerBound] {
    case UInt8(ascii: "n"): .null
    case UInt8(ascii: "t"), UInt8(ascii: "f"): .bool
    case UInt8(ascii: "\""): .string
    case UInt8(ascii: "["): .array
    case UInt8(ascii: "{"): .object
    default: .number
    }
  }

  /// The value itself; nil if it is null.
  package var unlessNull: JSONSlice? { kind == .null ? nil : self }

  package var bool: Bool? { kind == .bool ? source[range.lowerBound] == UInt8(ascii: "t") : nil }

  /// The digits of a number, as written.
  @usableFromInline package var digits: String? {
    kind == .number ? String(decoding: text, as: UTF8.self) : nil
  }

  /// Returns the value as an integer, or nil if it isn't one or doesn't fit.
  @inlinable package func integer<Number: FixedWidthInteger>(_ type: Number.Type = UInt64.self) -> Number? {
    digits.flatMap { Number($0) }
  }

  package var string: String? {
    guard kind == .string else { return nil }
    // A short word without escapes needs no allocation.
    let content = text.contains(UInt8(ascii: "\\")) ? bytes?[...] : text.dropFirst().dropLast()
    return content.map { String(decoding: $0, as: UTF8.self) }
  }

  package var elements: [JSONSlice]? { kind == .array ? items.map { JSONSlice(source, at: $0) } : nil }

  /// The names of an object's members, as written and up to their first quote.
  package var names: [ArraySlice<UInt8>]? {
    kind == .object ? items.map { source[$0].dropFirst().prefix { $0 != UInt8(ascii: "\"") } } : nil
  }

  /// Returns the value of the last member with a name, which must need no escapes. This reads the whole object.
  package subscript(name: StaticString) -> JSONSlice? {
    guard kind == .object else { return nil }
    let length = name.withUTF8Buffer { $0.count } + 2
    return items.last { source.has(name, at: $0.prefix(length)) }
      .map { JSONSlice(source, at: $0.dropFirst(length + 1)) }
  }

  /// The ranges between the commas of an array or object.
  private var items: [Range<Int>] {
    var items: [Range<Int>] = []
    var (start, depth, isInString) = (range.lowerBound + 1, 0, false)
    var index = start
    while index < range.upperBound - 1 {
      switch source[index] {
      case UInt8(ascii: "\\"): index += 1
      case UInt8(ascii: "\""): isInString.toggle()
      case _ where isInString: break
      case UInt8(ascii: "["), UInt8(ascii: "{"): depth += 1
      case UInt8(ascii: "]"), UInt8(ascii: "}"): depth -= 1
      case UInt8(ascii: ",") where depth == 0:
        items.append(start..<index)
        start = index + 1
      default: break
      }
      index += 1
    }
    if start < index { items.append(start..<index) }
    return items
  }

  /// The UTF-8 of a string. It is nil for half of a surrogate pair, which UTF-8 cannot represent. It is also nil if
  /// the text isn't canonical, because text from another node isn't parsed again.
  package var bytes: Bytes? {
    guard kind == .string else { return nil }
    let end = range.upperBound - 1
    var index = range.lowerBound + 1
    if index <= end, source.endOfPlainRun(in: index..<end, isASCII: false) == end {
      return source.copy(of: index..<end)
    }
    var decoded: Bytes = []
    decoded.reserveCapacity(max(end - index, 0))
    while index < end {
      guard source[index] == UInt8(ascii: "\\") else {
        decoded.append(source[index])
        index += 1
        continue
      }
      index += 2
      guard index <= end else { return nil }
      switch source[index - 1] {
      case UInt8(ascii: "b"): decoded.append(0x08)
      case UInt8(ascii: "t"): decoded.append(0x09)
      case UInt8(ascii: "n"): decoded.append(0x0A)
      case UInt8(ascii: "f"): decoded.append(0x0C)
      case UInt8(ascii: "r"): decoded.append(0x0D)
      case UInt8(ascii: "u"):
        // Canonical text has numeric escapes only for U+0000 to U+001F and for halves of surrogate pairs.
        guard index + 4 <= end, source[index] == UInt8(ascii: "0") else { return nil }
        let digits = source[(index + 2)..<(index + 4)]
        decoded.append(digits.reduce(0) { $0 << 4 | ($1.hexadecimalValue ?? 0) })
        index += 4
      case let quoted: decoded.append(quoted)
      }
    }
    return decoded
  }
}

extension Bytes {
  /// Whether a range that starts with a quote holds exactly this name and its closing quote.
  @inlinable @inline(__always)
  package func has(_ name: StaticString, at range: Range<Int>) -> Bool {
    guard range.count == name.utf8CodeUnitCount &+ 2, self[range.upperBound - 1] == UInt8(ascii: "\"") else {
      return false
    }
    return name.withUTF8Buffer { name in
      name.indices.allSatisfy { self[range.lowerBound &+ 1 &+ $0] == name[$0] }
    }
  }
}
