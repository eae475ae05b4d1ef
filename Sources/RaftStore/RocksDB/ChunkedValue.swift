import RaftCore

/// A long value of a state, which the database stores in chunks.
///
/// RocksDB loads a record whole, and a compaction holds one record of every input file. Otherwise, a dozen files with a value
/// of 50 MB each would take more memory than a small node has.
///
/// The value's key holds a stub. The index repeats that stub, so that no value of a state machine can pass for one, and so
/// that a flush finds the chunks of the values that it replaces.
struct ChunkedValue {
  /// The first bytes of the keys. They follow those of ``BorrowedStateKey/KeyOwnerPrefix``.
  static var indexMark: UInt8 { 3 }
  static var chunkMark: UInt8 { 4 }
  /// The longest key whose value may have chunks, each of which repeats the key.
  static var keyBytesMax: Int { 16 << 10 }

  private static var magic: UInt64 { 0x736B_6E75_6863_FFC7 }
  private static var stubBytes: Int { 16 }

  /// The length of the value, and that of each chunk except the last one.
  let count: Int
  let chunkBytes: Int

  init(count: Int, chunkBytes: Int) {
    self.count = count
    self.chunkBytes = chunkBytes
  }

  /// Reads a record that looks like a stub. Only the index can confirm that it is one.
  @inline(__always)
  init?(stub: UnsafeRawBufferPointer) {
    guard stub.count == Self.stubBytes,
      UInt64(littleEndian: stub.loadUnaligned(as: UInt64.self)) == Self.magic
    else { return nil }
    count = Int(UInt32(littleEndian: stub.loadUnaligned(fromByteOffset: 8, as: UInt32.self)))
    chunkBytes = Int(UInt32(littleEndian: stub.loadUnaligned(fromByteOffset: 12, as: UInt32.self)))
    guard chunkBytes > 0 else { return nil }
  }

  var stub: Bytes {
    var writer = ByteWriter(capacity: Self.stubBytes)
    writer.write(Self.magic)
    writer.write(UInt32(count))
    writer.write(UInt32(chunkBytes))
    return writer.bytes
  }

  /// Returns the numbers of the chunks that hold a range of the value.
  func chunks(of range: Range<Int>) -> Range<Int> {
    range.isEmpty ? 0..<0 : range.lowerBound / chunkBytes..<(range.upperBound - 1) / chunkBytes + 1
  }

  /// Returns the range of the value that a chunk holds.
  func range(ofChunk number: Int) -> Range<Int> {
    number * chunkBytes..<min((number + 1) * chunkBytes, count)
  }

  static func indexKey(of key: Bytes) -> Bytes { [indexMark] + key }

  /// Returns the start of the keys of a value's chunks. Values keep their order, and no prefix starts with another one.
  static func chunkPrefix(of key: Bytes) -> Bytes {
    var prefix = [chunkMark]
    for byte in key {
      prefix.append(byte)
      if byte == 0 { prefix.append(0xFF) }
    }
    return prefix + [0, 1]
  }

  static func key(ofChunk number: Int, after prefix: Bytes) -> Bytes {
    prefix + Bytes(UInt64(number).encoded().prefix(4).reversed())
  }
}
