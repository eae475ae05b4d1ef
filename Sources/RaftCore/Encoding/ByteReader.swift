/// An error in encoded bytes.
public struct MalformedBytes: Error, Hashable, Sendable, CustomStringConvertible {
  /// The value being read, or the problem with it.
  public let reason: String
  /// The offset of the malformed value from the start of the buffer.
  public let offset: Int

  /// Creates an error for the value at `offset`.
  public init(_ reason: String, offset: Int) {
    self.reason = reason
    self.offset = offset
  }

  public var description: String { "\(reason) at byte \(offset)" }
}

/// A reader for bytes from a ``ByteWriter``. It checks every read against the end of the buffer. Malicious
/// bytes cause an error, never a trap or an allocation larger than the bytes present.
public struct ByteReader: Sendable {
  @usableFromInline let bytes: Bytes
  @usableFromInline let end: Int
  @usableFromInline var place: Int
  /// The offset of the next read from the start of the buffer.
  @inlinable public var offset: Int { place }
  /// All bytes, including those before the ``offset`` and after the remaining ones.
  @inlinable package var array: Bytes { bytes }

  /// Creates a reader for all of `bytes`.
  public init(_ bytes: Bytes) { self.init(bytes, in: 0..<bytes.count) }

  /// Creates a reader for `bytes[range]`.
  @inlinable public init(_ bytes: Bytes, in range: Range<Int>) {
    precondition(range.lowerBound >= 0 && range.upperBound <= bytes.count, "the range lies within the bytes")
    self.bytes = bytes
    place = range.lowerBound
    end = range.upperBound
  }

  /// The number of bytes left.
  @inlinable public var remaining: Int { end &- place }

  /// Lets `read` take any number of the remaining bytes. It gets all of them, and returns that number.
  @inlinable @inline(__always)
  package mutating func scan(_ read: (ArraySlice<UInt8>) -> Int) {
    let count = read(bytes[place..<end])
    precondition(count >= 0 && count <= remaining, "only the remaining bytes can be taken")
    place += count
  }

  /// Reads one byte.
  @inline(__always)
  @inlinable public mutating func readUInt8() throws(MalformedBytes) -> UInt8 { try readInteger() }

  /// Reads two bytes.
  @inlinable public mutating func readUInt16() throws(MalformedBytes) -> UInt16 { try readInteger() }

  /// Reads four bytes.
  @inlinable public mutating func readUInt32() throws(MalformedBytes) -> UInt32 { try readInteger() }

  /// Reads eight bytes.
  @inlinable public mutating func readUInt64() throws(MalformedBytes) -> UInt64 { try readInteger() }

  /// Reads one byte that must be 0 or 1.
  public mutating func readBool() throws(MalformedBytes) -> Bool {
    switch try readUInt8() {
    case 0: return false
    case 1: return true
    default: throw MalformedBytes("a truth value is 0 or 1", offset: offset - 1)
    }
  }

  /// Reads exactly `count` bytes.
  public mutating func readRaw(_ count: Int) throws(MalformedBytes) -> Bytes { Bytes(try readSlice(count)) }

  /// Reads exactly `count` bytes without copying them.
  @inlinable @inline(__always)
  package mutating func readSlice(_ count: Int) throws(MalformedBytes) -> ArraySlice<UInt8> {
    guard count >= 0, count <= remaining else { throw fault(announcingBytes: count) }
    defer { place += count }
    return bytes[offset..<(offset + count)]
  }

  /// Reads a length and that many bytes.
  public mutating func readBytes() throws(MalformedBytes) -> Bytes {
    try readRaw(try readCount(elementBytes: 1))
  }

  /// Reads a length, and returns a reader for that many bytes without copying them.
  @inlinable public mutating func readPart() throws(MalformedBytes) -> ByteReader {
    let count = try readCount(elementBytes: 1)
    defer { place += count }
    return ByteReader(bytes, in: offset..<(offset + count))
  }

  /// Reads `count` byte strings, each preceded by its length, and returns them in encoded form without
  /// copying them.
  @inlinable public mutating func readParts(_ count: Int) throws(MalformedBytes) -> ArraySlice<UInt8> {
    let start = offset
    for _ in 0..<count {
      let length = try readCount(elementBytes: 1)
      place &+= length
    }
    return bytes[start..<offset]
  }

  /// Reads a length and that many bytes, which are nearly always the same. If they equal `usual`, returns
  /// `usual`, so that the results share its memory.
  @inlinable public mutating func readBytes(usually usual: Bytes) throws(MalformedBytes) -> Bytes {
    let count = try readCount(elementBytes: 1)
    guard count == usual.count else { return try readRaw(count) }
    for index in 0..<count where bytes[place &+ index] != usual[index] { return try readRaw(count) }
    place += count
    return usual
  }

  /// Reads a length and that many bytes of UTF-8.
  public mutating func readString() throws(MalformedBytes) -> String {
    let start = offset
    guard let string = String(validating: try readBytes(), as: UTF8.self) else {
      throw MalformedBytes("text is not UTF-8", offset: start)
    }
    return string
  }

  /// Reads the number of elements in a list, and checks that the remaining bytes can hold that many of at
  /// least `elementBytes` each.
  @inline(__always)
  @inlinable public mutating func readCount(elementBytes: Int) throws(MalformedBytes) -> Int {
    let count = Int(try readInteger() as UInt32)
    let (size, isTooLarge) = count.multipliedReportingOverflow(by: max(elementBytes, 1))
    guard !isTooLarge, size <= remaining else { throw fault(announcing: count) }
    return count
  }

  @inline(never)
  @usableFromInline func fault(announcing count: Int) -> MalformedBytes {
    MalformedBytes("\(count) elements announced in \(remaining) bytes", offset: offset - 4)
  }

  @inline(never)
  @usableFromInline func fault(announcingBytes count: Int) -> MalformedBytes {
    MalformedBytes("\(count) bytes announced, \(remaining) left", offset: offset)
  }

  @inline(never)
  @usableFromInline func fault(expecting size: Int) -> MalformedBytes {
    MalformedBytes("\(size) bytes expected, \(remaining) left", offset: offset)
  }

  /// Checks that there are no bytes left.
  public func expectEnd() throws(MalformedBytes) {
    guard remaining == 0 else { throw MalformedBytes("\(remaining) bytes too many", offset: offset) }
  }

  @inline(__always)
  @inlinable mutating func readInteger<Value: FixedWidthInteger & UnsignedInteger>() throws(MalformedBytes)
    -> Value
  {
    let size = MemoryLayout<Value>.size
    guard size <= remaining else { throw fault(expecting: size) }
    var (value, index): (UInt64, Int) = (0, size)
    while index > 0 {
      index &-= 1
      value = value &<< 8 | UInt64(bytes[place &+ index])
    }
    place &+= size
    return Value(truncatingIfNeeded: value)
  }
}
