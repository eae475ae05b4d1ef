import RaftCore

/// The end of the newest segment.
///
/// A sync takes much longer if the file has grown, because the file system must then commit its journal too.
/// A write that reaches the end of the file therefore adds zeros, which the next writes replace.
struct SegmentWriter {
  /// The limits of the zeros that are added at once. Between them, the file doubles.
  private static let (zerosMin, zerosMax) = (4 << 10, 1 << 20)
  /// The length from which writing a frame twice, first as zeros, costs more than it saves.
  private static let unpreparedBytes = 256 << 10

  let head: SegmentHeader
  /// The file; nil if this segment takes no more frames.
  private let file: (any WritableSegmentFile)?
  /// The offset after the last frame.
  private(set) var end: Int
  private var durable: Int
  private var length: Int

  var isClosed: Bool { file == nil }

  /// Creates the next segment, with `first` as its first frame. It is durable before it gets its name, so
  /// a segment without a sound beginning is always damaged.
  init(
    _ head: SegmentHeader, first: WriteBatch, oldest: UInt64, in folder: any SegmentDirectory
  ) throws(StoreError) {
    let (draft, name) = (SegmentName.draft(of: head.number), SegmentName.of(head.number))
    let frame = EncodedSegmentFrame(
      first, at: SegmentHeader.bytes, salt: head.salt, durable: 0, oldest: oldest)
    let new = try folder.open(draft, isNew: true)
    try new.write(frame.parts.reduce(into: head.encoded()) { $0 += $1.bytes[$1.range] }[...], at: 0)
    try new.sync()
    try folder.rename(draft, to: name)
    try folder.sync()
    self.head = head
    // Errors should name the file as it is called now.
    file = try folder.open(name, isNew: false)
    (end, durable, length) = (frame.end, frame.end, frame.end)
  }

  /// Continues a segment after a restart, and makes everything in it durable.
  init(continuing contents: SegmentContents, in folder: any SegmentDirectory) throws(StoreError) {
    let old = try folder.open(SegmentName.of(contents.head.number), isNew: false)
    // Counter-example to only syncing: the former process ended because its sync failed. The system still has
    // the frame in its cache, but regards it as written.
    try old.write(contents.bytes[contents.durable..<contents.end], at: contents.durable)
    try old.sync()
    try folder.sync()
    head = contents.head
    // Frames are only ever written over zeros.
    file = contents.isTorn ? nil : old
    (end, durable, length) = (contents.end, contents.end, contents.bytes.count)
  }

  /// Writes a batch as one frame. Returns the offsets of its values.
  mutating func append(_ batch: WriteBatch, oldest: UInt64, isSynced: Bool) throws(StoreError) -> [Int] {
    guard let file else { throw .failed("segment \(head.number) takes no more writes") }
    let frame = EncodedSegmentFrame(batch, at: end, salt: head.salt, durable: durable, oldest: oldest)
    if frame.end > length {
      length = frame.end
      // The zeros come first, so that a full disk is noticed before the frame is complete.
      if isSynced, frame.end - end < Self.unpreparedBytes { try addZeros(to: file) }
    }
    for part in frame.parts {
      try file.write(part.bytes[part.range], at: end)
      end += part.range.count
    }
    if isSynced { try sync() }
    return frame.valueOffsets
  }

  mutating func sync() throws(StoreError) {
    guard durable < end else { return }
    try file?.sync()
    durable = end
  }

  private mutating func addZeros(to file: any WritableSegmentFile) throws(StoreError) {
    let target = (length + min(length, Self.zerosMax) + Self.zerosMin) / Self.zerosMin * Self.zerosMin
    while length < target {
      let count = min(target - length, ZeroByteScanner.block.count)
      try file.write(ZeroByteScanner.block[..<count], at: length)
      length += count
    }
  }
}
