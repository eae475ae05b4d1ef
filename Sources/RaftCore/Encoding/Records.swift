/// The header of a record: its version (u8), the length of its body (u32), the checksum of the body (u32), and the
/// checksum of those three fields (u32). Without the last one, a damaged length would look like the end of a log, and
/// the reader would silently drop all records after it.
private enum RecordHeader {
  /// The version of the header, and of the encodings of RaftCore's types.
  static let version: UInt8 = 1
  static let bytes = 13
  static let lengthOffset = 1
  static let bodyChecksumOffset = 5
  static let checksumOffset = 9
}

extension ByteWriter {
  /// Appends a value as a record for a file or a connection, after a version, its length and checksums.
  ///
  /// - Precondition: The encoded value is shorter than 4 GiB.
  public mutating func writeRecord(_ value: some ByteCodable) {
    let start = count
    write(RecordHeader.version)
    writeRaw(repeatElement(0, count: RecordHeader.bytes - 1))
    value.encode(into: &self)
    let body = start + RecordHeader.bytes..<count
    precondition(body.count <= UInt32.max, "a record is shorter than 4 GiB")
    overwrite(UInt32(body.count), at: start + RecordHeader.lengthOffset)
    overwrite(Checksum.crc32c(bytes, in: body), at: start + RecordHeader.bodyChecksumOffset)
    let end = start + RecordHeader.checksumOffset
    overwrite(Checksum.crc32c(bytes, in: start..<end), at: end)
  }
}

extension ByteReader {
  /// Reads a record of ``ByteWriter/writeRecord(_:)``. The reader advances only if it returns a value.
  ///
  /// - Parameters:
  ///   - type: The type that was written.
  ///   - bytesMax: The size of the largest value to accept. For a connection, it limits what a peer can make you buffer.
  /// - Returns: The value; nil if the bytes end before the record does, as after a crash during an append, or while the
  ///   rest is still on its way.
  /// - Throws: ``MalformedBytes`` if the record is damaged, too large, or of an unknown version.
  public mutating func readRecord<Value: ByteCodable>(
    _ type: Value.Type, bytesMax: Int = .max
  ) throws(MalformedBytes) -> Value? {
    guard remaining >= RecordHeader.bytes else { return nil }
    var rest = self
    let (version, length) = (try rest.readUInt8(), Int(clamping: try rest.readUInt32()))
    let (bodyChecksum, headerChecksum) = (try rest.readUInt32(), try rest.readUInt32())
    guard headerChecksum == Checksum.crc32c(bytes, in: offset..<offset + RecordHeader.checksumOffset) else {
      throw MalformedBytes("the header of a record is damaged", offset: offset)
    }
    guard version == RecordHeader.version else {
      throw MalformedBytes("a record has the unknown version \(version)", offset: offset)
    }
    guard length <= bytesMax else {
      throw MalformedBytes("a record of \(length) bytes exceeds the limit of \(bytesMax)", offset: offset)
    }
    guard length <= rest.remaining else { return nil }
    let range = rest.offset..<rest.offset + length
    guard bodyChecksum == Checksum.crc32c(bytes, in: range) else {
      throw MalformedBytes("the body of a record is damaged", offset: offset)
    }
    var body = ByteReader(bytes, in: range)
    let value = try Value(from: &body)
    try body.expectEnd()
    place = range.upperBound
    return value
  }
}
