import RaftCore

/// A JSON value as canonical text, which is valid UTF-8 without white space between tokens. Each string has
/// the spelling described in ``JSONParser``. Everything else stays as written, including the digits of
/// numbers, the order of members, and repeated names inside a value. So every client reads exactly what it
/// would read from its own text.
@_documentation(visibility: package)
public struct JSONDocument: Hashable, Sendable {
  /// The canonical text, which is never longer than the original.
  public let text: Bytes
  /// The members of the outermost object, in order, repeated names included; empty for any other value.
  public let members: [Member]

  /// A member of an object, as ranges in the text.
  public struct Member: Hashable, Sendable {
    /// The range of the name, including quotes.
    public let name: Range<Int>
    /// The range of the value.
    public let value: Range<Int>
  }

  /// The type of a value.
  public enum Kind: Hashable, Sendable {
    case null
    case bool
    case number
    case string
    case array
    case object
  }

  package init(text: Bytes, members: [Member]) {
    self.text = text
    self.members = members
  }

  /// The type of the whole value.
  public var kind: Kind { kind(at: 0) }

  /// Returns the type of the value at `range`.
  package func kind(of range: Range<Int>) -> Kind { kind(at: range.lowerBound) }

  private func kind(at offset: Int) -> Kind {
    switch text[offset] {
    case UInt8(ascii: "n"): .null
    case UInt8(ascii: "t"), UInt8(ascii: "f"): .bool
    case UInt8(ascii: "\""): .string
    case UInt8(ascii: "["): .array
    case UInt8(ascii: "{"): .object
    default: .number
    }
  }

  /// Returns the range of the member with this name, which must be canonical text with quotes. If there are
  /// several, the last one counts.
  package func value(of name: Bytes) -> Range<Int>? {
    members.last { text[$0.name].elementsEqual(name) }?.value
  }

  /// The members without repeated names. Each name has its first position and its last value.
  package var distinctMembers: [Member] {
    var positions: [ArraySlice<UInt8>: Int] = [:]
    var distinct: [Member] = []
    for member in members {
      if let position = positions[text[member.name]] {
        distinct[position] = Member(name: distinct[position].name, value: member.value)
      } else {
        positions[text[member.name]] = distinct.count
        distinct.append(member)
      }
    }
    return distinct
  }

  /// Decodes the string at `range` to UTF-8. Returns nil if it holds half of a surrogate pair, which UTF-8
  /// cannot represent. Also returns nil if the text isn't canonical, because text from another node isn't
  /// parsed again.
  package func decodedString(at range: Range<Int>) -> Bytes? {
    let end = range.upperBound - 1
    var index = range.lowerBound + 1
    var decoded: Bytes = []
    decoded.reserveCapacity(max(end - index, 0))
    while index < end {
      guard text[index] == UInt8(ascii: "\\") else {
        decoded.append(text[index])
        index += 1
        continue
      }
      index += 2
      guard index <= end else { return nil }
      switch text[index - 1] {
      case UInt8(ascii: "b"): decoded.append(0x08)
      case UInt8(ascii: "t"): decoded.append(0x09)
      case UInt8(ascii: "n"): decoded.append(0x0A)
      case UInt8(ascii: "f"): decoded.append(0x0C)
      case UInt8(ascii: "r"): decoded.append(0x0D)
      case UInt8(ascii: "u"):
        // Canonical text has numeric escapes only for U+0000 to U+001F and for halves of surrogate pairs.
        guard index + 4 <= end, text[index] == UInt8(ascii: "0") else { return nil }
        let digits = text[(index + 2)..<(index + 4)]
        decoded.append(digits.reduce(0) { $0 << 4 | (JSONParser.hexDigitValue($1) ?? 0) })
        index += 4
      case let quoted: decoded.append(quoted)
      }
    }
    return decoded
  }
}
