import RaftCore

/// A JSON value as canonical text, which is valid UTF-8 without white space between tokens. Each string has
/// the spelling described in ``JSONParser``. Everything else stays as written, including the digits of
/// numbers, the order of members, and repeated names inside a value. So every client reads exactly what it
/// would read from its own text.
@usableFromInline package struct JSONDocument: Hashable, Sendable {
  /// The canonical text, which is never longer than the original.
  package let text: Bytes
  /// The members of the outermost object, in order, repeated names included; empty for any other value.
  package let members: [Member]
  /// One bit for each name among the members. Most look-ups are for optional fields that are absent, and end here.
  @usableFromInline let nameBits: UInt64

  /// A member of an object, as ranges in the text.
  package struct Member: Hashable, Sendable {
    /// The range of the name, including quotes.
    package let name: Range<Int>
    /// The range of the value.
    package let value: Range<Int>

    package init(name: Range<Int>, value: Range<Int>) { (self.name, self.value) = (name, value) }
  }

  /// The type of a value.
  package enum Kind: Hashable, Sendable {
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
    nameBits = members.reduce(0) { bits, member in
      let (start, end) = (member.name.lowerBound + 1, member.name.upperBound - 1)
      return bits | Self.bit(length: end - start) { text[start + $0] }
    }
  }

  /// Returns the bit for a name. With these factors, the usual fields of requests have different bits.
  @inlinable @inline(__always)
  static func bit(length: Int, byte: (Int) -> UInt8) -> UInt64 {
    guard length > 0 else { return 1 }
    let (first, last) = (Int(byte(0)), Int(byte(length &- 1)))
    return 1 &<< UInt64(truncatingIfNeeded: first &+ 2 &* last &+ 3 &* length)
  }

  /// Parses a whole text. Returns nil if it is invalid, or if `mayFollow` rejects a byte after its end.
  package init?(
    _ text: Bytes, limits: JSONLimits = JSONLimits(),
    followedBy mayFollow: (UInt8) -> Bool = { " \t\r\n".utf8.contains($0) }
  ) {
    var parser = JSONParser(limits: limits)
    guard let end = try? parser.parse(text), text[end...].allSatisfy(mayFollow), (try? parser.finish()) != nil
    else { return nil }
    self = parser.takeDocument()
  }

  /// The type of the whole value.
  package var kind: Kind { JSONSlice(text, at: text.indices).kind }

  /// Returns the value of the last member with a name, which must need no escapes. Inlining makes the name's bit a constant.
  @inlinable
  package subscript(name: StaticString) -> JSONSlice? {
    @inline(__always) get {
      let bit = name.withUTF8Buffer { name in Self.bit(length: name.count) { name[$0] } }
      return nameBits & bit == 0 ? nil : search(for: name)
    }
  }

  @usableFromInline func search(for name: StaticString) -> JSONSlice? {
    members.last { text.has(name, at: $0.name) }.map { JSONSlice(text, at: $0.value) }
  }

  /// The members without repeated names. Each name has its first position and its last value.
  package var distinctMembers: [Member] {
    if nameBits.nonzeroBitCount == members.count { return members }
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
}
