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

  /// The kind of value, for errors.
  var kind: String {
    switch self {
    case .null: "null"
    case .bool: "a Boolean"
    case .negative, .natural, .double: "a number"
    case .string: "a string"
    case .bytes, .list: "a list"
    case .fields: "an object"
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
  }

  /// Bytes that no reader accepts. They stand for a value that couldn't be encoded.
  static let unreadable: Bytes = [0]

  /// The number of elements for which a reader makes room before it has seen them.
  private static let reservedMax = 16

  func write(into writer: inout ByteWriter) {
    switch self {
    case .null: writer.write(Tag.null.rawValue)
    case .bool(let value): writer.write((value ? Tag.yes : .no).rawValue)
    case .negative(let value): Self.write(.negative, UInt64(~value), into: &writer)
    case .natural(let value): Self.write(.natural, value, into: &writer)
    case .double(let value):
      writer.write(Tag.double.rawValue)
      writer.write(value.bitPattern)
    case .string(let text):
      Self.write(.string, UInt64(text.utf8.count), into: &writer)
      writer.bytes.append(contentsOf: text.utf8)
    case .bytes(let bytes):
      Self.write(.bytes, UInt64(bytes.count), into: &writer)
      writer.writeRaw(bytes)
    case .list(let elements):
      Self.write(.list, UInt64(elements.count), into: &writer)
      for element in elements { element.write(into: &writer) }
    case .fields(let fields):
      Self.write(.fields, UInt64(fields.count), into: &writer)
      for field in fields {
        CodableValueTree.string(field.name).write(into: &writer)
        field.value.write(into: &writer)
      }
    }
  }

  static func write(_ tag: Tag, _ number: UInt64, into writer: inout ByteWriter) {
    writer.write(tag.rawValue)
    var rest = number
    while rest >= 0x80 {
      writer.write(UInt8(truncatingIfNeeded: rest) | 0x80)
      rest >>= 7
    }
    writer.write(UInt8(rest))
  }

  /// Reads a value with at most `depth` levels of lists and fields.
  init(from reader: inout ByteReader, depth: Int) throws(MalformedBytes) {
    let start = reader.offset
    guard let tag = Tag(rawValue: try reader.readUInt8()) else {
      throw MalformedBytes("no Codable value starts here", offset: start)
    }
    guard depth > 0 || tag != .list && tag != .fields else {
      throw MalformedBytes("a Codable value is nested too deeply", offset: start)
    }
    switch tag {
    case .null: self = .null
    case .no, .yes: self = .bool(tag == .yes)
    case .negative:
      guard let complement = Int64(exactly: try Self.number(from: &reader)) else {
        throw MalformedBytes("a negative integer has more than 64 bits", offset: start)
      }
      self = .negative(~complement)
    case .natural: self = .natural(try Self.number(from: &reader))
    case .double: self = .double(Double(bitPattern: try reader.readUInt64()))
    case .string, .bytes:
      let bytes = try reader.readSlice(try Self.count(from: &reader))
      self = tag == .bytes ? .bytes(Bytes(bytes)) : .string(String(decoding: bytes, as: UTF8.self))
    case .list:
      let count = try Self.count(from: &reader)
      var elements: [CodableValueTree] = []
      elements.reserveCapacity(min(count, Self.reservedMax))
      for _ in 0..<count {
        elements.append(try Self(from: &reader, depth: depth - 1))
      }
      self = .list(elements)
    case .fields:
      let count = try Self.count(from: &reader)
      var fields: [Field] = []
      fields.reserveCapacity(min(count, Self.reservedMax))
      for _ in 0..<count {
        guard case .string(let name) = try Self(from: &reader, depth: 0) else {
          throw MalformedBytes("the name of a field is not a string", offset: reader.offset)
        }
        fields.append(Field(name, try Self(from: &reader, depth: depth - 1)))
      }
      self = .fields(fields)
    }
  }

  @inline(__always)
  private static func number(from reader: inout ByteReader) throws(MalformedBytes) -> UInt64 {
    let first = try reader.readUInt8()
    return first < 0x80 ? UInt64(first) : try number(after: first, from: &reader)
  }

  private static func number(after first: UInt8, from reader: inout ByteReader) throws(MalformedBytes)
    -> UInt64
  {
    var number = UInt64(first & 0x7F)
    for shift in stride(from: 7 as UInt64, to: 64, by: 7) {
      let byte = try reader.readUInt8()
      guard shift < 63 || byte < 2 else { break }
      number |= UInt64(byte & 0x7F) << shift
      if byte < 0x80 { return number }
    }
    throw MalformedBytes("an integer has more than 64 bits", offset: reader.offset)
  }

  @inline(__always)
  private static func count(from reader: inout ByteReader) throws(MalformedBytes) -> Int {
    let count = try number(from: &reader)
    guard count <= reader.remaining else {
      throw MalformedBytes("\(count) elements can't fit into the rest", offset: reader.offset)
    }
    return Int(count)
  }
}
