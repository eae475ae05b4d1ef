import RaftChecksum
import RaftCore
import RaftSystem

/// The fixed part of a frame, which is one batch in a segment. The body follows it.
///
/// A frame is written over zeros. A power failure can leave any of its sectors unwritten, and a killed process
/// its end. Both only ever leave zeros, so the header begins and ends with a mark, the body ends with one, and
/// the header counts the body's sectors that hold anything else. Counter-example to taking any sector of zeros
/// for an unwritten one: a value consists of zeros, and a flipped bit next to it passes for a power failure.
struct SegmentFrameHeader {
  static let bytes = 38
  /// A byte that no flipped bit turns into zero.
  static let mark: UInt8 = 0xA5

  /// The length of the body, including its mark.
  var bodyBytes: Int
  /// The offset up to which the segment was durable before this frame was written.
  var durable: Int
  /// The oldest segment that the log needs.
  var oldest: UInt64
  var digest: FrameBodyChecksum.Value

  /// Writes the header over the first bytes of `frame`.
  func write(into frame: inout Bytes, at offset: Int, salt: UInt32) {
    frame.withUnsafeMutableBytes { frame in
      frame[0] = Self.mark
      frame.storeBytes(of: UInt64(bodyBytes).littleEndian, toByteOffset: 1, as: UInt64.self)
      frame.storeBytes(of: UInt64(durable).littleEndian, toByteOffset: 9, as: UInt64.self)
      frame.storeBytes(of: oldest.littleEndian, toByteOffset: 17, as: UInt64.self)
      frame.storeBytes(of: digest.sectors.littleEndian, toByteOffset: 25, as: UInt32.self)
      frame.storeBytes(of: digest.checksum.littleEndian, toByteOffset: 29, as: UInt32.self)
      frame[Self.bytes - 1] = Self.mark
    }
    let checksum = Self.checksum(of: frame, from: 0, at: offset, salt: salt)
    frame.withUnsafeMutableBytes {
      $0.storeBytes(of: checksum.littleEndian, toByteOffset: 33, as: UInt32.self)
    }
  }

  /// Returns the header at an offset of a segment, or nil if there is no sound one.
  static func read(in file: Bytes, at offset: Int, salt: UInt32) -> SegmentFrameHeader? {
    guard offset + bytes <= file.count, file[offset] == mark, file[offset + bytes - 1] == mark else {
      return nil
    }
    var reader = ByteReader(file, in: (offset + 1)..<(offset + bytes))
    guard let length = try? reader.readUInt64(), let durable = try? reader.readUInt64(),
      let oldest = try? reader.readUInt64(), let sectors = try? reader.readUInt32(),
      let body = try? reader.readUInt32(),
      (try? reader.readUInt32()) == checksum(of: file, from: offset, at: offset, salt: salt),
      length > 0, length < 1 << 48, durable <= offset
    else { return nil }
    return SegmentFrameHeader(
      bodyBytes: Int(length), durable: Int(durable), oldest: oldest,
      digest: (checksum: body, sectors: sectors))
  }

  /// Returns a checksum that fits only at this offset of this segment.
  private static func checksum(of bytes: Bytes, from start: Int, at offset: Int, salt: UInt32) -> UInt32 {
    FastChecksum.crc32c(bytes, in: start..<(start + 33), seed: salt ^ UInt32(truncatingIfNeeded: offset))
  }
}

/// The checksum of a frame's body, and the number of sectors in which the body has a byte other than zero.
package struct FrameBodyChecksum {
  typealias Value = (checksum: UInt32, sectors: UInt32)

  /// The smallest unit that a device writes as a whole.
  package static let sectorBytes = 512

  private(set) var value: Value = (0, 0)
  /// The offset of the next byte in the segment.
  private var offset: Int
  private var countedSector = -1

  init(at offset: Int) { self.offset = offset }

  mutating func add(_ bytes: Bytes, in range: Range<Int>) {
    value.checksum = FastChecksum.crc32c(bytes, in: range, seed: value.checksum)
    var start = range.lowerBound
    while start < range.upperBound {
      let sector = offset / Self.sectorBytes
      let count = min(range.upperBound - start, Self.sectorBytes - offset % Self.sectorBytes)
      if sector != countedSector, !ZeroByteScanner.fill(bytes, start..<(start + count)) {
        value.sectors &+= 1
        countedSector = sector
      }
      start += count
      offset += count
    }
  }
}

enum ZeroByteScanner {
  static let block = Bytes(repeating: 0, count: 64 << 10)

  /// Whether `range` holds only zeros.
  static func fill(_ bytes: Bytes, _ range: Range<Int>) -> Bool {
    guard !range.isEmpty else { return true }
    guard bytes[range.lowerBound] == 0 else { return false }
    return bytes.withUnsafeBytes { bytes in
      guard let start = bytes.baseAddress?.advanced(by: range.lowerBound) else { return true }
      // The first byte is zero, and each byte equals the next.
      return memcmp(start, start + 1, range.count - 1) == 0
    }
  }
}

/// A change in a frame. A value is named by its place in the segment.
enum SegmentFrameOperation {
  case put(key: Bytes, value: Range<Int>)
  case delete(key: Bytes)
  case deleteRange(lower: Bytes, upper: Bytes)

  fileprivate static let (putKind, deleteKind, deleteRangeKind): (UInt8, UInt8, UInt8) = (1, 2, 3)

  /// Reads the next change of a body. The reader must cover a whole segment's offsets.
  init(from reader: inout ByteReader) throws(MalformedBytes) {
    switch try reader.readUInt8() {
    case Self.putKind:
      let (key, value) = (try reader.readBytes(), try reader.readPart())
      self = .put(key: key, value: value.offset..<(value.offset + value.remaining))
    case Self.deleteKind: self = .delete(key: try reader.readBytes())
    case Self.deleteRangeKind:
      self = .deleteRange(lower: try reader.readBytes(), upper: try reader.readBytes())
    default: throw MalformedBytes("the kind of a change must be 1, 2 or 3", offset: reader.offset - 1)
    }
  }
}

/// A batch, encoded for an offset in a segment.
struct EncodedSegmentFrame {
  /// The length from which a value gets a system call of its own instead of being copied.
  private static let longBytes = 32 << 10

  /// The bytes of the frame, in order. They meet at the borders of sectors. Counter-example to meeting anywhere:
  /// a sector reaches the device between two writes, and its missing half looks like damage.
  private(set) var parts: [(bytes: Bytes, range: Range<Int>)] = []
  /// The offset of the value of each `put`, in order.
  private(set) var valueOffsets: [Int] = []
  /// The offset after the frame.
  private(set) var end: Int

  init(_ batch: WriteBatch, at offset: Int, salt: UInt32, durable: Int, oldest: UInt64) {
    end = offset
    var capacity = SegmentFrameHeader.bytes + 1
    for case .put(let key, let value) in batch.operations {
      capacity += 9 + key.count + (value.count < Self.longBytes ? value.count : 0)
    }
    var writer = ByteWriter(capacity: capacity)
    writer.writeRaw(ZeroByteScanner.block[..<SegmentFrameHeader.bytes])
    for operation in batch.operations { add(operation, to: &writer) }
    writer.write(SegmentFrameHeader.mark)
    endPart(&writer)
    var digest = FrameBodyChecksum(at: offset + SegmentFrameHeader.bytes)
    for (number, part) in parts.enumerated() {
      digest.add(part.bytes, in: part.range.dropFirst(number == 0 ? SegmentFrameHeader.bytes : 0))
    }
    let header = SegmentFrameHeader(
      bodyBytes: end - offset - SegmentFrameHeader.bytes, durable: durable, oldest: oldest,
      digest: digest.value)
    header.write(into: &parts[0].bytes, at: offset, salt: salt)
  }

  private mutating func add(_ operation: WriteBatch.Operation, to writer: inout ByteWriter) {
    switch operation {
    case .put(let key, let value):
      writer.write(SegmentFrameOperation.putKind)
      writer.write(key)
      writer.write(UInt32(value.count))
      valueOffsets.append(end + writer.count)
      guard value.count >= Self.longBytes else { return writer.writeRaw(value) }
      let (start, sector) = (end + writer.count, FrameBodyChecksum.sectorBytes)
      let whole = (sector - start % sector)..<(value.count - (start + value.count) % sector)
      writer.writeRaw(value[..<whole.lowerBound])
      endPart(&writer)
      parts.append((value, whole))
      end += whole.count
      writer.writeRaw(value[whole.upperBound...])
    case .delete(let key):
      writer.write(SegmentFrameOperation.deleteKind)
      writer.write(key)
    case .deleteRange(let lower, let upper):
      writer.write(SegmentFrameOperation.deleteRangeKind)
      writer.write(lower)
      writer.write(upper)
    }
  }

  private mutating func endPart(_ writer: inout ByteWriter) {
    end += writer.count
    let bytes = exchange(&writer.bytes, with: [])
    parts.append((bytes, bytes.indices))
  }
}
