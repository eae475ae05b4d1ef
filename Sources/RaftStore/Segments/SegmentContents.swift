import RaftCore
import RaftSystem

/// A segment that was read and checked.
struct SegmentContents {
  let head: SegmentHeader
  let bytes: Bytes
  private let path: String
  /// The changes of each sound frame.
  private var bodies: [Range<Int>] = []
  /// The offset after the last sound frame.
  private(set) var end = SegmentHeader.bytes
  /// The offset up to which the frames are known to be durable.
  private(set) var durable = 0
  /// The oldest segment that the log needed at the last frame.
  private(set) var oldest: UInt64 = 0

  /// Whether the remains of an interrupted write follow the last sound frame.
  var isTorn: Bool { !ZeroByteScanner.fill(bytes, end..<bytes.count) }

  /// Reads a segment.
  ///
  /// - Parameters:
  ///   - number: The segment.
  ///   - folder: The directory.
  ///   - next: The head of the next segment, or nil if this is the newest. Only the newest may end in an
  ///     interrupted write that no head accounts for.
  /// - Throws: ``StoreError/corrupt(_:)`` with the name of the file, if anything is damaged that was synced.
  init(_ number: UInt64, in folder: any SegmentDirectory, before next: SegmentHeader?) throws(StoreError) {
    path = "\(folder.path)/\(SegmentName.of(number))"
    bytes = try folder.read(SegmentName.of(number), 0..<(next?.previousEnd ?? .max))
    guard let head = SegmentHeader(of: bytes), head.number == number else {
      throw .corrupt("\(path) is damaged at byte 0, or has been truncated or renamed")
    }
    self.head = head
    guard head.salt == next?.previousSalt ?? head.salt else {
      throw .corrupt("\(path) and the file after it belong to different logs")
    }
    while let (header, body) = frame(at: end), FrameBodyChecksum.of(bytes, body) == header.digest {
      bodies.append(body.dropLast())
      // The first frame was durable before the file got its name.
      durable = bodies.count == 1 ? body.upperBound : max(durable, header.durable)
      (end, oldest) = (body.upperBound, header.oldest)
    }
    let isWhole = next.map { end == $0.previousEnd } ?? (!bodies.isEmpty && mayEndHere)
    guard isWhole, (1...number).contains(oldest) else {
      throw .corrupt("\(path) is damaged at byte \(end), or has been truncated or replaced by an old copy")
    }
  }

  /// Visits the changes of all sound frames, in order.
  func replay(_ visit: (SegmentFrameOperation) throws(StoreError) -> Void) throws(StoreError) {
    for body in bodies {
      var reader = ByteReader(bytes, in: body)
      while reader.remaining > 0 {
        let change: SegmentFrameOperation
        do { change = try SegmentFrameOperation(from: &reader) } catch {
          throw .corrupt("\(path) is damaged: \(error)")
        }
        try visit(change)
      }
    }
  }

  /// Returns the bytes of a sound segment in which the entries before an offset consist of zeros.
  func erasingEntries(before limit: Int) throws(StoreError) -> Bytes {
    var copy = bytes
    try replay { change in
      guard case .put(let key, let value) = change, ReplicaRecordKeys.isEntry(key), value.lowerBound < limit
      else { return }
      copy.replaceSubrange(value, with: Bytes(repeating: 0, count: value.count))
    }
    var offset = SegmentHeader.bytes
    while offset < limit, case (var header, let body)? = frame(at: offset) {
      header.digest = FrameBodyChecksum.of(copy, body)
      var encoded = Bytes(repeating: 0, count: SegmentFrameHeader.bytes)
      header.write(into: &encoded, at: offset, salt: head.salt)
      copy.replaceSubrange(offset..<body.lowerBound, with: encoded)
      offset = body.upperBound
    }
    return copy
  }

  /// Returns the header at an offset and the place of its body, if the header is sound and the body's mark
  /// is within the file.
  private func frame(at offset: Int) -> (SegmentFrameHeader, Range<Int>)? {
    guard let header = SegmentFrameHeader.read(in: bytes, at: offset, salt: head.salt) else { return nil }
    let start = offset + SegmentFrameHeader.bytes
    return start + header.bodyBytes <= bytes.count ? (header, start..<(start + header.bodyBytes)) : nil
  }

  /// Whether everything after the last sound frame can be explained by writes that were never synced.
  private var mayEndHere: Bool { !isTorn || (looksUnwritten && !isProvedDurable) }

  /// Whether parts of the frame at the end are missing, rather than wrong.
  private var looksUnwritten: Bool {
    guard SegmentFrameHeader.read(in: bytes, at: end, salt: head.salt) != nil else {
      // A header lies in at most two sectors, and has a mark in each.
      let last = end + SegmentFrameHeader.bytes - 1
      return last >= bytes.count || bytes[end] == 0 || bytes[last] == 0
    }
    guard let (header, body) = frame(at: end) else { return true }
    return bytes[body.upperBound - 1] == 0
      || FrameBodyChecksum.of(bytes, body).sectors < header.digest.sectors
  }

  /// Whether a later frame was written after the one at the end had been synced. Counter-example to stopping
  /// at the first zeros: a device loses a sector in the middle, and all writes after it vanish unnoticed.
  private var isProvedDurable: Bool {
    var offset = end + 1
    while let found = nextMark(from: offset) {
      if let header = SegmentFrameHeader.read(in: bytes, at: found, salt: head.salt), header.durable > end {
        return true
      }
      offset = found + 1
    }
    return false
  }

  private func nextMark(from offset: Int) -> Int? {
    bytes.withUnsafeBytes { bytes in
      guard offset < bytes.count, let start = bytes.baseAddress,
        let found = memchr(start + offset, Int32(SegmentFrameHeader.mark), bytes.count - offset)
      else { return nil }
      return UnsafeRawPointer(found) - start
    }
  }
}

extension FrameBodyChecksum {
  fileprivate static func of(_ segment: Bytes, _ body: Range<Int>) -> Value {
    var digest = FrameBodyChecksum(at: body.lowerBound)
    digest.add(segment, in: body)
    return digest.value
  }
}
