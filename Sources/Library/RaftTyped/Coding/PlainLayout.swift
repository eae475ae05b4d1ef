import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// Reads and writes the stored bytes of a struct at the places of its fields in memory, without its `Codable` conformance. It is
/// for a command that declares ``TypedCommand/hasPlainFields``.
struct PlainLayout: Sendable {
  private enum Kind {
    case int8, int16, int32, int64, uint8, uint16, uint32, uint64, bool, double, string, bytes
  }

  private struct Field {
    /// The place of its encoded name in ``names``.
    let name: Range<Int>
    let offset: Int
    let kind: Kind
  }

  private static var kinds: [(type: Any.Type, kind: Kind)] {
    let isWide = Int.bitWidth == 64
    return [
      (Int.self, isWide ? .int64 : .int32), (UInt.self, isWide ? .uint64 : .uint32), (Int8.self, .int8),
      (Int16.self, .int16), (Int32.self, .int32), (Int64.self, .int64), (UInt8.self, .uint8),
      (UInt16.self, .uint16), (UInt32.self, .uint32), (UInt64.self, .uint64), (Bool.self, .bool),
      (Double.self, .double), (String.self, .string), (Bytes.self, .bytes),
    ]
  }

  /// The most bytes of a tag and its number.
  private static var headBytes: Int { 11 }

  /// They are sorted by name, like the stored ones.
  private var fields: [Field] = []
  private var names = Bytes()
  private var hasBuffers = false

  /// Returns nil unless the type is a struct of integers, Booleans, `Double`s, strings and arrays of bytes.
  init?(of type: Any.Type) {
    guard let properties = ReflectedType(type)?.properties else { return nil }
    for property in properties.sorted(by: { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }) {
      guard let kind = Self.kinds.first(where: { $0.type == property.type })?.kind else { return nil }
      let start = names.count
      names += CodableValueTree.string(property.name).bytes
      fields.append(Field(name: start..<names.count, offset: property.offset, kind: kind))
      hasBuffers = hasBuffers || kind == .string || kind == .bytes
    }
  }

  // MARK: - Writing

  /// Appends a heading, and the value at an address.
  func write(_ value: UnsafeRawPointer, after heading: Bytes, into writer: inout ByteWriter) {
    var size = heading.count &+ names.count &+ Self.headBytes &* (fields.count &+ 1)
    for field in fields where hasBuffers {
      let place = value + field.offset
      if field.kind == .string { size += place.assumingMemoryBound(to: String.self).pointee.utf8.count }
      if field.kind == .bytes { size += place.assumingMemoryBound(to: Bytes.self).pointee.count }
    }
    writer.bytes.append(upTo: size) { out in
      out.append(heading)
      out.append(.fields, UInt64(truncatingIfNeeded: fields.count))
      for field in fields {
        names.withUnsafeBytes { out.append(raw: UnsafeRawBufferPointer(rebasing: $0[field.name])) }
        Self.write(field.kind, at: value + field.offset, into: &out)
      }
    }
  }

  @inline(__always)
  private static func write(_ kind: Kind, at place: UnsafeRawPointer, into out: inout ByteArrayBuilder) {
    switch kind {
    case .int8: out.append(signed: Int64(place.load(as: Int8.self)))
    case .int16: out.append(signed: Int64(place.load(as: Int16.self)))
    case .int32: out.append(signed: Int64(place.load(as: Int32.self)))
    case .int64: out.append(signed: place.load(as: Int64.self))
    case .uint8: out.append(.natural, UInt64(place.load(as: UInt8.self)))
    case .uint16: out.append(.natural, UInt64(place.load(as: UInt16.self)))
    case .uint32: out.append(.natural, UInt64(place.load(as: UInt32.self)))
    case .uint64: out.append(.natural, place.load(as: UInt64.self))
    case .bool: out.append((place.load(as: Bool.self) ? CodableValueTree.Tag.yes : .no).rawValue)
    case .double:
      out.append(CodableValueTree.Tag.double.rawValue)
      out.append(littleEndian: place.load(as: Double.self).bitPattern)
    case .string:
      var text = place.load(as: String.self)
      text.withUTF8 { out.append(.string, UnsafeRawBufferPointer($0)) }
    case .bytes: place.load(as: Bytes.self).withUnsafeBytes { out.append(.bytes, $0) }
    }
  }

  // MARK: - Reading

  /// Initializes a value from all the bytes. Returns false, and initializes nothing, unless they have exactly these fields, in the
  /// form that this build writes.
  func read(_ bytes: UnsafeRawBufferPointer, into value: UnsafeMutableRawPointer) -> Bool {
    var scanner = CodedValueScanner(bytes: bytes, origin: 0, offset: 0)
    guard let head = try? scanner.head(depth: 1), head.tag == .fields, head.count == fields.count else {
      return false
    }
    var count = 0
    for field in fields {
      guard names.withUnsafeBytes({ scanner.skip(UnsafeRawBufferPointer(rebasing: $0[field.name])) }),
        let coded = try? scanner.head(depth: 0),
        Self.read(coded, with: scanner, as: field.kind, into: value + field.offset)
      else { break }
      count &+= 1
    }
    if count == fields.count, scanner.offset == bytes.count { return true }
    release(first: count, of: value)
    return false
  }

  @inline(__always)
  private static func read(
    _ coded: CodedValue, with scanner: CodedValueScanner, as kind: Kind, into place: UnsafeMutableRawPointer
  ) -> Bool {
    @inline(__always) func store<Value>(_ value: Value?) -> Bool {
      guard let value else { return false }
      place.initializeMemory(as: Value.self, to: value)
      return true
    }
    return switch kind {
    case .int8: store(coded.integer() as Int8?)
    case .int16: store(coded.integer() as Int16?)
    case .int32: store(coded.integer() as Int32?)
    case .int64: store(coded.integer() as Int64?)
    case .uint8: store(coded.integer() as UInt8?)
    case .uint16: store(coded.integer() as UInt16?)
    case .uint32: store(coded.integer() as UInt32?)
    case .uint64: store(coded.integer() as UInt64?)
    case .bool: store(coded.tag == .yes || coded.tag == .no ? coded.tag == .yes : nil)
    case .double: store(coded.tag == .double ? Double(bitPattern: coded.number) : nil)
    case .string: store(coded.tag == .string ? scanner.text(of: coded) : nil)
    case .bytes: store(coded.tag == .bytes ? Bytes(scanner.content(of: coded)) : nil)
    }
  }

  /// Deinitializes the first fields of a value.
  func release(first count: Int = .max, of value: UnsafeMutableRawPointer) {
    for field in fields.prefix(count) {
      let place = value + field.offset
      if field.kind == .string { place.assumingMemoryBound(to: String.self).deinitialize(count: 1) }
      if field.kind == .bytes { place.assumingMemoryBound(to: Bytes.self).deinitialize(count: 1) }
    }
  }

  // MARK: - Samples

  /// Encoded values at which a custom `init(from:)` or `encode(to:)` tends to show: empty ones, ordinary ones, and extreme ones.
  var samples: [Bytes] {
    (0..<3).map { round in
      var writer = ByteWriter()
      CodableValueTree.write(.fields, UInt64(fields.count), into: &writer)
      for (position, field) in fields.enumerated() {
        writer.writeRaw(names[field.name])
        Self.samples(of: field.kind, number: UInt8(position % 100 + 1))[round].write(into: &writer)
      }
      return writer.bytes
    }
  }

  private static func samples(of kind: Kind, number: UInt8) -> [CodableValueTree] {
    let small = CodableValueTree.natural(UInt64(number))
    return switch kind {
    case .int8, .int16, .int32, .int64: [.natural(0), small, .negative(-Int64(number))]
    case .uint8, .uint16, .uint32, .uint64: [.natural(0), small, .natural(255)]
    case .bool: [.bool(false), .bool(number.isMultiple(of: 2)), .bool(true)]
    case .double: [.double(0), .double(Double(number)), .double(-0.1234567)]
    case .string: [.string(""), .string("a\(number)"), .string(" É\n ")]
    case .bytes: [.bytes([]), .bytes([number]), .bytes([255, 0])]
    }
  }
}

extension ByteArrayBuilder {
  @inline(__always)
  fileprivate mutating func append(_ tag: CodableValueTree.Tag, _ number: UInt64) {
    append(tag.rawValue)
    var rest = number
    while rest >= 0x80 {
      append(UInt8(truncatingIfNeeded: rest) | 0x80)
      rest >>= 7
    }
    append(UInt8(truncatingIfNeeded: rest))
  }

  fileprivate mutating func append(signed number: Int64) {
    append(number < 0 ? .negative : .natural, UInt64(truncatingIfNeeded: number < 0 ? ~number : number))
  }

  fileprivate mutating func append(_ tag: CodableValueTree.Tag, _ content: UnsafeRawBufferPointer) {
    append(tag, UInt64(truncatingIfNeeded: content.count))
    append(raw: content)
  }
}
