import RaftCore

/// One value in the bytes of a ``CodableValueTree``. Its parts stay where they are.
struct CodedValue {
  let tag: CodableValueTree.Tag
  /// An integer, the complement of a negative one, the bits of a `Double`, or the number of bytes, elements or fields.
  let number: UInt64
  /// The offsets of those bytes, elements or fields.
  let start: Int
  let end: Int

  var count: Int { Int(truncatingIfNeeded: number) }
  var isContainer: Bool { tag == .list || tag == .fields }
}

/// Finds and checks the values in bytes, without allocating memory. Use it only while its bytes are lent.
struct CodedValueScanner {
  let bytes: UnsafeRawBufferPointer
  /// The offset of the first of these bytes in their array. All offsets count from the start of that array.
  let origin: Int
  private(set) var offset: Int

  /// Lends a scanner that begins at an offset of `source` to `body`.
  @inline(__always)
  static func scan<Found>(
    _ source: ArraySlice<UInt8>, from offset: Int, _ body: (inout Self) throws(MalformedBytes) -> Found
  ) throws(MalformedBytes) -> Found {
    try source.withUnsafeBufferPointer { bytes throws(MalformedBytes) in
      var scanner = Self(bytes: UnsafeRawBufferPointer(bytes), origin: source.startIndex, offset: offset)
      return try body(&scanner)
    }
  }

  /// Passes over the next value, which may have at most `depth` levels of lists and fields.
  @inline(__always)
  mutating func next(depth: Int = .max) throws(MalformedBytes) -> CodedValue {
    let head = try head(depth: depth)
    guard head.isContainer else { return head }
    try skipParts(of: head, depth: depth - 1)
    return CodedValue(tag: head.tag, number: head.number, start: head.start, end: offset)
  }

  /// Does the same, but stops before the parts of a list or of fields. Their `end` then isn't known.
  @inline(__always)
  mutating func head(depth: Int) throws(MalformedBytes) -> CodedValue {
    guard let tag = CodableValueTree.Tag(rawValue: try byte()) else {
      throw fault("no Codable value starts here", back: 1)
    }
    var (number, length): (UInt64, Int) = (0, 0)
    switch tag {
    case .null, .no, .yes: break
    case .natural: number = try integer()
    case .negative:
      number = try integer()
      guard number <= Int64.max else { throw fault("a negative integer has more than 64 bits") }
    case .double: for position in 0..<8 as Range<UInt64> { number |= UInt64(try byte()) &<< (8 &* position) }
    case .string, .bytes:
      length = try count()
      number = UInt64(truncatingIfNeeded: length)
    case .list, .fields:
      guard depth > 0 else { throw fault("a Codable value is nested too deeply", back: 1) }
      number = UInt64(truncatingIfNeeded: try count())
    }
    offset &+= length
    return CodedValue(tag: tag, number: number, start: offset &- length, end: offset)
  }

  /// Passes over the name of a field.
  @inline(__always)
  mutating func name() throws(MalformedBytes) -> CodedValue {
    guard try byte() == CodableValueTree.Tag.string.rawValue else {
      throw fault("the name of a field is not a string", back: 1)
    }
    let length = try count()
    offset &+= length
    return CodedValue(tag: .string, number: UInt64(length), start: offset &- length, end: offset)
  }

  /// Returns the bytes of a string or of a list of bytes.
  @inline(__always)
  func content(of value: CodedValue) -> UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(rebasing: bytes[(value.start - origin)..<(value.end - origin)])
  }

  func text(of value: CodedValue) -> String { String(decoding: content(of: value), as: UTF8.self) }

  private mutating func skipParts(of container: CodedValue, depth: Int) throws(MalformedBytes) {
    for _ in 0..<container.count {
      if container.tag == .fields { _ = try name() }
      _ = try next(depth: depth)
    }
  }

  private var remaining: Int { bytes.count &- (offset &- origin) }

  @inline(__always)
  private mutating func byte() throws(MalformedBytes) -> UInt8 {
    guard remaining > 0 else { throw fault("a Codable value ends too early") }
    defer { offset &+= 1 }
    return bytes[offset &- origin]
  }

  @inline(__always)
  private mutating func integer() throws(MalformedBytes) -> UInt64 {
    let first = try byte()
    return first < 0x80 ? UInt64(first) : try integer(after: first)
  }

  private mutating func integer(after first: UInt8) throws(MalformedBytes) -> UInt64 {
    var number = UInt64(first & 0x7F)
    for shift in stride(from: 7 as UInt64, to: 64, by: 7) {
      let byte = try byte()
      guard shift < 63 || byte < 2 else { break }
      number |= UInt64(byte & 0x7F) << shift
      if byte < 0x80 { return number }
    }
    throw fault("an integer has more than 64 bits")
  }

  @inline(__always)
  private mutating func count() throws(MalformedBytes) -> Int {
    let count = try integer()
    guard count <= remaining else { throw fault(announcing: count) }
    return Int(truncatingIfNeeded: count)
  }

  @inline(never)
  private func fault(announcing count: UInt64) -> MalformedBytes {
    MalformedBytes("\(count) elements can't fit into the rest", offset: offset)
  }

  @inline(never)
  private func fault(_ reason: StaticString, back: Int = 0) -> MalformedBytes {
    MalformedBytes("\(reason)", offset: offset - back)
  }
}

/// The checked bytes of a whole value.
struct CodedBytes {
  let bytes: ArraySlice<UInt8>
  let root: CodedValue

  /// Takes the next value from a reader, without copying it. It may have at most `depth` levels of lists and fields.
  init(from reader: inout ByteReader, depth: Int = .max) throws(MalformedBytes) {
    var rest = reader
    root = try CodedValueScanner.scan(try rest.readSlice(rest.remaining), from: reader.offset) {
      scanner throws(MalformedBytes) in try scanner.next(depth: depth)
    }
    bytes = try reader.readSlice(root.end - reader.offset)
  }

  /// Checks bytes that hold exactly one value.
  init(_ bytes: Bytes, depth: Int = .max) throws(MalformedBytes) {
    var reader = ByteReader(bytes)
    try self.init(from: &reader, depth: depth)
    try reader.expectEnd()
  }

  var tree: CodableValueTree { get throws(MalformedBytes) { try CodableValueTree(root, in: bytes) } }
}
