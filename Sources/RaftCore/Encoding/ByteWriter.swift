/// A writer for the encoding that frames, log records and commands share. Integers are little-endian and have
/// a fixed width. Lists and strings are preceded by their length in 32 bits.
public struct ByteWriter: Sendable {
  /// The bytes written so far. The owner can take the buffer out and put it back to reuse its storage.
  public var bytes: Bytes

  /// Creates an empty writer with room for `capacity` bytes.
  public init(capacity: Int = 0) {
    bytes = []
    bytes.reserveCapacity(capacity)
  }

  /// The number of bytes written.
  @inlinable public var count: Int { bytes.count }

  /// Appends one byte.
  public mutating func write(_ value: UInt8) { bytes.append(value) }

  /// Appends two bytes.
  public mutating func write(_ value: UInt16) { writeInteger(value) }

  /// Appends four bytes.
  public mutating func write(_ value: UInt32) { writeInteger(value) }

  /// Appends eight bytes.
  public mutating func write(_ value: UInt64) { writeInteger(value) }

  /// Appends one byte, 0 or 1.
  public mutating func write(_ value: Bool) { bytes.append(value ? 1 : 0) }

  /// Appends bytes without their length.
  public mutating func writeRaw(_ value: some Sequence<UInt8>) { bytes.append(contentsOf: value) }

  /// Appends bytes without their length.
  public mutating func writeRaw(_ value: Bytes) { bytes.append(contentsOf: value) }

  /// Appends bytes without their length.
  public mutating func writeRaw(_ value: ArraySlice<UInt8>) { bytes.append(contentsOf: value) }

  /// Appends the length and the bytes.
  public mutating func write(_ value: Bytes) {
    write(UInt32(value.count))
    bytes.append(contentsOf: value)
  }

  /// Appends the length and the UTF-8 bytes.
  public mutating func write(_ value: String) {
    write(UInt32(value.utf8.count))
    bytes.append(contentsOf: value.utf8)
  }

  /// Overwrites the four bytes at `offset`, which must already be written. Use this for a length that isn't
  /// known until later.
  public mutating func overwrite(_ value: UInt32, at offset: Int) {
    precondition(offset >= 0 && offset + 4 <= bytes.count, "only bytes already written can be overwritten")
    for byte in 0..<4 { bytes[offset + byte] = UInt8(truncatingIfNeeded: value >> (8 * UInt32(byte))) }
  }

  private mutating func writeInteger<Value: FixedWidthInteger & UnsignedInteger & BitwiseCopyable>(
    _ value: Value
  ) {
    var rest = value
    for _ in 0..<MemoryLayout<Value>.size {
      bytes.append(UInt8(truncatingIfNeeded: rest))
      rest >>= 8
    }
  }
}

/// A value with an encoding that every node can read, such as a command, result, query or answer.
public protocol ByteCodable: Sendable {
  /// Appends the encoded value to `writer`.
  func encode(into writer: inout ByteWriter)

  /// Returns the encoded value. The default implementation collects it in a growing buffer.
  func encoded() -> Bytes

  /// Decodes a value.
  ///
  /// - Throws: ``MalformedBytes`` if the bytes are not what ``encode(into:)`` writes.
  init(from reader: inout ByteReader) throws(MalformedBytes)
}

extension ByteCodable {
  /// Encodes the value into a growing buffer.
  public func encoded() -> Bytes {
    var writer = ByteWriter(capacity: 64)
    encode(into: &writer)
    return writer.bytes
  }

  /// Decodes a value that takes up all of `bytes`.
  ///
  /// - Throws: ``MalformedBytes`` if the bytes are malformed or continue after the value.
  public init(decoding bytes: Bytes) throws(MalformedBytes) {
    var reader = ByteReader(bytes)
    try self.init(from: &reader)
    try reader.expectEnd()
  }
}
