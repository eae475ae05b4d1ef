import RaftChecksum
import RaftCore
import RaftSystem

/// The first bytes of a segment. They tie it to the segment before it.
struct SegmentHeader {
  static let bytes = 36
  private static let magic = Bytes("RAFTLOG1".utf8)

  /// The number of the segment, from 1.
  let number: UInt64
  /// A random number that enters the checksums of frames, so that a client's value can't pass for a frame.
  let salt: UInt32
  /// The salt of the segment before it, and the offset at which that one's frames end. Zero for the first.
  let previousSalt: UInt32
  let previousEnd: Int

  /// Creates the head that follows `previous`, whose frames end at `end`.
  init(after previous: SegmentHeader?, endingAt end: Int, salt: UInt32) {
    number = (previous?.number ?? 0) + 1
    self.salt = salt
    previousSalt = previous?.salt ?? 0
    previousEnd = end
  }

  /// Reads the head of a file. Returns nil if it is damaged.
  init?(of file: Bytes) {
    guard file.count >= Self.bytes, file.starts(with: Self.magic) else { return nil }
    var reader = ByteReader(file, in: Self.magic.count..<Self.bytes)
    guard let number = try? reader.readUInt64(), let salt = try? reader.readUInt32(),
      let previousSalt = try? reader.readUInt32(), let end = try? reader.readUInt64(),
      (try? reader.readUInt32()) == FastChecksum.crc32c(file, in: 0..<(Self.bytes - 4))
    else { return nil }
    (self.number, self.salt, self.previousSalt) = (number, salt, previousSalt)
    previousEnd = Int(clamping: end)
  }

  func encoded() -> Bytes {
    var writer = ByteWriter(capacity: Self.bytes)
    writer.writeRaw(Self.magic)
    writer.write(number)
    writer.write(salt)
    writer.write(previousSalt)
    writer.write(UInt64(previousEnd))
    writer.write(FastChecksum.crc32c(writer.bytes))
    return writer.bytes
  }
}

/// The names of segment files.
enum SegmentName {
  private static let ending = ".segment"
  private static let draftEnding = ".segment.new"

  static func of(_ number: UInt64) -> String {
    let digits = String(number)
    return String(repeating: "0", count: max(0, 8 - digits.count)) + digits + ending
  }

  /// Returns the name that a segment has until its head is durable.
  static func draft(of number: UInt64) -> String { of(number) + ".new" }

  /// Returns the number of a segment, or nil if the name is that of something else.
  static func number(in name: String) -> UInt64? {
    guard let number = UInt64(name.dropLast(ending.count)), of(number) == name else { return nil }
    return number
  }

  static func isDraft(_ name: String) -> Bool { name.hasSuffix(draftEnding) }
}
