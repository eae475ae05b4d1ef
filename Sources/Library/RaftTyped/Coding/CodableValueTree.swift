import RaftCore

/// A `Codable` value as a tree. Fields and cases appear by name, so a tree stays readable when a type gains a
/// field or its cases are reordered. Equal values have equal trees in every process.
package enum CodableValueTree: Hashable, Sendable {
  case null
  case bool(Bool)
  /// An integer below zero.
  case negative(Int64)
  /// An integer of zero or more.
  case natural(UInt64)
  case double(Double)
  case string(String)
  /// A list of `UInt8`, such as `Data`. As a ``list(_:)``, it would take many times the space.
  case bytes(Bytes)
  case list([CodableValueTree])
  /// Fields, sorted by name if they were encoded here.
  case fields([Field])

  package struct Field: Hashable, Sendable {
    package let name: String
    package let value: CodableValueTree

    package init(_ name: String, _ value: CodableValueTree) { (self.name, self.value) = (name, value) }
  }

  /// The elements of a list; nil for any other value.
  package var elements: [CodableValueTree]? {
    switch self {
    case .list(let elements): elements
    case .bytes(let bytes): bytes.map { .natural(UInt64($0)) }
    default: nil
    }
  }
}

// MARK: - Bytes

// A value is a tag and its content. Integers and counts take seven bits per byte, the lowest first. These bytes
// are in users' logs and snapshots, so they never change.
extension CodableValueTree {
  enum Tag: UInt8 {
    case null = 1
    case no, yes, negative, natural, double, string, bytes, list, fields

    /// The kind of value, for errors.
    var kind: String {
      switch self {
      case .null: "null"
      case .no, .yes: "a Boolean"
      case .negative, .natural, .double: "a number"
      case .string: "a string"
      case .bytes, .list: "a list"
      case .fields: "an object"
      }
    }
  }

  var tag: Tag {
    switch self {
    case .null: .null
    case .bool(let value): value ? .yes : .no
    case .negative: .negative
    case .natural: .natural
    case .double: .double
    case .string: .string
    case .bytes: .bytes
    case .list: .list
    case .fields: .fields
    }
  }

  var kind: String { tag.kind }

  /// Bytes that no reader accepts. They stand for a value that couldn't be encoded.
  static let unreadable: Bytes = [0]

  func write(into writer: inout ByteWriter) {
    switch self {
    case .null, .bool: writer.write(tag.rawValue)
    case .negative(let value): Self.write(.negative, UInt64(~value), into: &writer)
    case .natural(let value): Self.write(.natural, value, into: &writer)
    case .double(let value):
      writer.write(Tag.double.rawValue)
      writer.write(value.bitPattern)
    case .string(let text): Self.write(text, into: &writer)
    case .bytes(let bytes):
      Self.write(.bytes, UInt64(bytes.count), into: &writer)
      writer.writeRaw(bytes)
    case .list(let elements):
      Self.write(.list, UInt64(elements.count), into: &writer)
      for element in elements { element.write(into: &writer) }
    case .fields(let fields):
      Self.write(.fields, UInt64(fields.count), into: &writer)
      for field in fields {
        Self.write(field.name, into: &writer)
        field.value.write(into: &writer)
      }
    }
  }

  var bytes: Bytes {
    var writer = ByteWriter()
    write(into: &writer)
    return writer.bytes
  }

  static func write(_ tag: Tag, _ number: UInt64, into writer: inout ByteWriter) {
    writer.bytes.append(tag.rawValue)
    var rest = number
    while rest >= 0x80 {
      writer.bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
      rest >>= 7
    }
    writer.bytes.append(UInt8(rest))
  }

  static func write(_ text: String, into writer: inout ByteWriter) {
    var text = text
    text.withUTF8 { bytes in
      write(.string, UInt64(bytes.count), into: &writer)
      writer.bytes.append(contentsOf: bytes)
    }
  }

  /// Reads a value with at most `depth` levels of lists and fields.
  init(from reader: inout ByteReader, depth: Int) throws(MalformedBytes) {
    self = try CodedBytes(from: &reader, depth: depth).tree
  }

  /// Reads a value that has been checked.
  init(_ value: CodedValue, in bytes: ArraySlice<UInt8>) throws(MalformedBytes) {
    self = try CodedValueScanner.scan(bytes, from: value.start) { scanner throws(MalformedBytes) in
      try Self(value, &scanner)
    }
  }

  private init(_ head: CodedValue, _ scanner: inout CodedValueScanner) throws(MalformedBytes) {
    switch head.tag {
    case .null: self = .null
    case .no, .yes: self = .bool(head.tag == .yes)
    case .negative: self = .negative(~Int64(head.number))
    case .natural: self = .natural(head.number)
    case .double: self = .double(Double(bitPattern: head.number))
    case .string: self = .string(scanner.text(of: head))
    case .bytes: self = .bytes(Bytes(scanner.content(of: head)))
    case .list:
      self = .list(
        try (0..<head.count).map { _ throws(MalformedBytes) in try Self(scanner.head(depth: .max), &scanner) }
      )
    case .fields:
      self = .fields(
        try (0..<head.count).map { _ throws(MalformedBytes) in
          let name = try scanner.name()
          return Field(scanner.text(of: name), try Self(scanner.head(depth: .max), &scanner))
        })
    }
  }
}
