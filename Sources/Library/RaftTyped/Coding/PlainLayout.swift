import RaftCore
import RaftSystem

/// Reads and writes the stored bytes of a struct at the places of its fields in memory, without its `Codable` conformance. It is
/// for a command that declares ``TypedCommand/hasPlainFields``.
///
/// It holds no references, so that no command has to count them. Its owner must call ``deallocate()``. It is `@unchecked Sendable`
/// because it never changes.
struct PlainLayout: @unchecked Sendable {
  private typealias Tag = CodableValueTree.Tag

  private enum Kind { case signed, unsigned, bool, double, string, bytes }

  private struct Field {
    /// The bytes before its value: its name, and for the first field all that precedes that.
    let prefix: UnsafeRawBufferPointer
    let offset: Int
    let kind: Kind
    /// Its size in memory.
    let size: Int
  }

  private static var kinds: [(type: Any.Type, kind: Kind, size: Int)] {
    func entry<Value>(_ type: Value.Type, _ kind: Kind) -> (Any.Type, Kind, Int) {
      (type, kind, MemoryLayout<Value>.size)
    }
    return [
      entry(Int.self, .signed), entry(Int8.self, .signed), entry(Int16.self, .signed),
      entry(Int32.self, .signed),
      entry(Int64.self, .signed), entry(UInt.self, .unsigned), entry(UInt8.self, .unsigned),
      entry(UInt16.self, .unsigned), entry(UInt32.self, .unsigned), entry(UInt64.self, .unsigned),
      entry(Bool.self, .bool), entry(Double.self, .double), entry(String.self, .string),
      entry(Bytes.self, .bytes),
    ]
  }

  /// They are sorted by name, like the stored ones.
  private let fields: UnsafeMutableBufferPointer<Field>
  /// The most bytes of a value, without the contents of its strings and arrays.
  private let fixedBytes: Int
  private let hasBuffers: Bool

  /// Returns nil unless the type is a struct of integers, Booleans, `Double`s, strings and arrays of bytes, and has a field.
  ///
  /// - Parameter heading: The bytes before each value.
  init?(of type: Any.Type, after heading: Bytes) {
    let (properties, kinds) = (ReflectedType(type)?.properties ?? [], Self.kinds)
    let sorted = properties.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    let known = sorted.compactMap { property in kinds.first { $0.type == property.type } }
    guard !known.isEmpty, known.count == sorted.count else { return nil }
    var prefix = ByteWriter()
    prefix.writeRaw(heading)
    CodableValueTree.write(.fields, UInt64(known.count), into: &prefix)
    fields = .allocate(capacity: known.count)
    for (position, property) in sorted.enumerated() {
      CodableValueTree.write(property.name, into: &prefix)
      let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: prefix.count, alignment: 1)
      copy.copyBytes(from: exchange(&prefix, with: ByteWriter()).bytes)
      let field = Field(
        prefix: .init(copy), offset: property.offset, kind: known[position].kind, size: known[position].size)
      fields.initializeElement(at: position, to: field)
    }
    // A tag and its number take at most 11 bytes.
    fixedBytes = fields.reduce(0) { $0 + $1.prefix.count + 11 }
    hasBuffers = known.contains { $0.kind == .string || $0.kind == .bytes }
  }

  func deallocate() {
    for field in fields { field.prefix.deallocate() }
    fields.deallocate()
  }

  // MARK: - Writing

  /// Returns the bytes of the value at an address.
  func bytes(of value: UnsafeRawPointer) -> Bytes {
    Bytes(unsafeUninitializedCapacity: bytesMax(of: value)) { memory, count in
      count = write(value, to: UnsafeMutableRawBufferPointer(memory))
    }
  }

  /// Appends those bytes.
  func write(_ value: UnsafeRawPointer, into writer: inout ByteWriter) {
    withUnsafeTemporaryAllocation(of: UInt8.self, capacity: bytesMax(of: value)) { memory in
      let count = write(value, to: UnsafeMutableRawBufferPointer(memory))
      writer.bytes.append(contentsOf: UnsafeBufferPointer(start: memory.baseAddress, count: count))
    }
  }

  @inline(__always)
  private func bytesMax(of value: UnsafeRawPointer) -> Int {
    guard hasBuffers else { return fixedBytes }
    return fields.reduce(fixedBytes) { size, field in
      let place = value + field.offset
      return switch field.kind {
      case .string: size + place.assumingMemoryBound(to: String.self).pointee.utf8.count
      case .bytes: size + place.assumingMemoryBound(to: Bytes.self).pointee.count
      default: size
      }
    }
  }

  /// Returns the number of bytes that it has written.
  private func write(_ value: UnsafeRawPointer, to memory: UnsafeMutableRawBufferPointer) -> Int {
    ByteArrayBuilder.fill(memory) { out in
      for field in fields {
        out.append(raw: field.prefix)
        let place = value + field.offset
        switch field.kind {
        case .signed:
          let unused = Int64(truncatingIfNeeded: 64 &- 8 &* field.size)
          let number = (Int64(bitPattern: place.loadInteger(of: field.size)) &<< unused) &>> unused
          out.append(number < 0 ? .negative : .natural, UInt64(bitPattern: number < 0 ? ~number : number))
        case .unsigned: out.append(.natural, place.loadInteger(of: field.size))
        case .bool: out.append((place.load(as: Bool.self) ? Tag.yes : .no).rawValue)
        case .double:
          out.append(Tag.double.rawValue)
          out.append(littleEndian: place.load(as: Double.self).bitPattern)
        case .string:
          var text = place.load(as: String.self)
          text.withUTF8 { out.append(.string, UnsafeRawBufferPointer($0)) }
        case .bytes: place.load(as: Bytes.self).withUnsafeBytes { out.append(.bytes, $0) }
        }
      }
    }
  }

  // MARK: - Reading

  /// Initializes a value from all bytes in a range. Returns false, and initializes nothing, unless they have exactly these fields, in
  /// the form that this build writes.
  func read(_ entry: Bytes, _ range: Range<Int>, into value: UnsafeMutableRawPointer) -> Bool {
    entry.withUnsafeBytes { bytes in
      guard let base = bytes.baseAddress, range.upperBound <= bytes.count else { return false }
      var (next, count) = (base + range.lowerBound, 0)
      let end = base + range.upperBound
      for field in fields {
        guard Self.read(field, from: &next, before: end, into: value) else { break }
        count &+= 1
      }
      if count == fields.count, next == end { return true }
      release(first: count, of: value)
      return false
    }
  }

  @inline(__always)
  private static func read(
    _ field: Field, from next: inout UnsafeRawPointer, before end: UnsafeRawPointer,
    into value: UnsafeMutableRawPointer
  ) -> Bool {
    guard field.prefix.count < end - next, next.begins(with: field.prefix) else { return false }
    let (tag, place) = (next.load(fromByteOffset: field.prefix.count, as: UInt8.self), value + field.offset)
    next += field.prefix.count &+ 1
    switch field.kind {
    case .signed, .unsigned:
      let isNegative = field.kind == .signed && tag == Tag.negative.rawValue
      let unused = UInt64(truncatingIfNeeded: (field.kind == .signed ? 65 : 64) &- 8 &* field.size)
      guard isNegative || tag == Tag.natural.rawValue, let number = next.readNumber(before: end),
        number <= .max &>> unused
      else { return false }
      place.storeInteger(isNegative ? ~number : number, of: field.size)
    case .bool:
      guard tag == Tag.yes.rawValue || tag == Tag.no.rawValue else { return false }
      place.storeBytes(of: tag == Tag.yes.rawValue, as: Bool.self)
    case .double:
      guard tag == Tag.double.rawValue, end - next >= 8 else { return false }
      place.storeBytes(of: UInt64(littleEndian: next.loadUnaligned(as: UInt64.self)), as: UInt64.self)
      next += 8
    case .string, .bytes:
      guard tag == (field.kind == .string ? Tag.string : .bytes).rawValue,
        let count = next.readNumber(before: end), count <= UInt64(truncatingIfNeeded: end - next)
      else { return false }
      initialize(place, as: field.kind, from: UnsafeRawBufferPointer(start: next, count: Int(count)))
      next += Int(count)
    }
    return true
  }

  @inline(never)
  private static func initialize(
    _ place: UnsafeMutableRawPointer, as kind: Kind, from content: UnsafeRawBufferPointer
  ) {
    if kind == .string {
      place.initializeMemory(as: String.self, to: String(decoding: content, as: UTF8.self))
    } else {
      place.initializeMemory(as: Bytes.self, to: Bytes(content))
    }
  }

  /// Deinitializes the first fields of a value.
  @inline(never)
  func release(first count: Int = .max, of value: UnsafeMutableRawPointer) {
    for field in fields.prefix(count) {
      let place = value + field.offset
      if field.kind == .string { place.assumingMemoryBound(to: String.self).deinitialize(count: 1) }
      if field.kind == .bytes { place.assumingMemoryBound(to: Bytes.self).deinitialize(count: 1) }
    }
  }

  /// Lends the value in a range to `body`, and returns its result; false if the layout can't read it.
  func withValue(in entry: Bytes, _ range: Range<Int>, _ body: (UnsafeRawPointer) -> Bool) -> Bool {
    let size = fields.reduce(0) { max($0, $1.offset + $1.size) }
    return withUnsafeTemporaryAllocation(byteCount: size, alignment: 8) { memory in
      guard let place = memory.baseAddress, read(entry, range, into: place) else { return false }
      defer { release(of: place) }
      return body(place)
    }
  }

  // MARK: - Samples

  /// Encoded values at which a custom `init(from:)` or `encode(to:)` tends to show: empty ones, ordinary ones, and extreme ones.
  var samples: [Bytes] {
    (0..<3).map { round in
      var writer = ByteWriter()
      for (position, field) in fields.enumerated() {
        writer.writeRaw(field.prefix)
        Self.samples(of: field.kind, number: UInt8(position % 100 + 1))[round].write(into: &writer)
      }
      return writer.bytes
    }
  }

  private static func samples(of kind: Kind, number: UInt8) -> [CodableValueTree] {
    let small = CodableValueTree.natural(UInt64(number))
    return switch kind {
    case .signed: [.natural(0), small, .negative(-Int64(number))]
    case .unsigned: [.natural(0), small, .natural(255)]
    case .bool: [.bool(false), .bool(number.isMultiple(of: 2)), .bool(true)]
    case .double: [.double(0), .double(Double(number)), .double(-0.1234567)]
    case .string: [.string(""), .string("a\(number)"), .string(" É\n ")]
    case .bytes: [.bytes([]), .bytes([number]), .bytes([255, 0])]
    }
  }
}

extension UnsafeRawPointer {
  /// Returns whether the next bytes equal at least two others. Calling `memcmp` would take longer than comparing a name.
  @inline(__always)
  fileprivate func begins(with other: UnsafeRawBufferPointer) -> Bool {
    guard let start = other.baseAddress else { return true }
    @inline(__always) func compare<Word: FixedWidthInteger & BitwiseCopyable>(as word: Word.Type) -> Bool {
      var offset = other.count &- MemoryLayout<Word>.size
      while offset > 0 {
        guard (self + offset).loadUnaligned(as: word) == (start + offset).loadUnaligned(as: word) else {
          return false
        }
        offset &-= MemoryLayout<Word>.size
      }
      return loadUnaligned(as: word) == start.loadUnaligned(as: word)
    }
    return other.count >= 8 ? compare(as: UInt64.self) : compare(as: UInt16.self)
  }

  /// Returns the bits of an integer of 1, 2, 4 or 8 bytes.
  @inline(__always)
  fileprivate func loadInteger(of size: Int) -> UInt64 {
    guard size < 8 else { return load(as: UInt64.self) }
    return size == 4
      ? UInt64(load(as: UInt32.self))
      : size == 2 ? UInt64(load(as: UInt16.self)) : UInt64(load(as: UInt8.self))
  }

  /// Passes over the number after a tag. Returns nil if it is incomplete, or has more than 64 bits.
  @inline(__always)
  fileprivate mutating func readNumber(before end: UnsafeRawPointer) -> UInt64? {
    var (number, shift): (UInt64, UInt64) = (0, 0)
    while self < end {
      let byte = load(as: UInt8.self)
      guard shift < 63 || byte < 2 else { break }
      (self, number) = (self + 1, number | UInt64(byte & 0x7F) &<< shift)
      if byte < 0x80 { return number }
      shift &+= 7
    }
    return nil
  }
}

extension UnsafeMutableRawPointer {
  @inline(__always)
  fileprivate func storeInteger(_ bits: UInt64, of size: Int) {
    guard size < 8 else { return storeBytes(of: bits, as: UInt64.self) }
    switch size {
    case 4: storeBytes(of: UInt32(truncatingIfNeeded: bits), as: UInt32.self)
    case 2: storeBytes(of: UInt16(truncatingIfNeeded: bits), as: UInt16.self)
    default: storeBytes(of: UInt8(truncatingIfNeeded: bits), as: UInt8.self)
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

  fileprivate mutating func append(_ tag: CodableValueTree.Tag, _ content: UnsafeRawBufferPointer) {
    append(tag, UInt64(truncatingIfNeeded: content.count))
    append(raw: content)
  }
}
