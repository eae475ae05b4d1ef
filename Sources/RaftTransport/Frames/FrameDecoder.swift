import RaftCore

/// An error in a stream of frames. The connection must be closed, because the start of the next frame is
/// unknown.
public enum FrameError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The stream does not begin with ``FrameHeader/magic``.
  case badMagic
  /// This build does not support the version of the frame.
  case unsupportedVersion(UInt8)
  /// The announced size exceeds the limit.
  case tooLarge(bytes: Int, limit: Int)
  /// The bytes were corrupted in transit.
  case checksumMismatch
  /// The frame is for a Raft group other than 0.
  case unsupportedGroup(UInt32)
  /// The checksum is correct, but a field is not.
  case malformedHeader(String)

  public var description: String {
    switch self {
    case .badMagic: "the data is not a raftnode frame"
    case .unsupportedVersion(let version):
      "frame version \(version) is not supported (\(WireVersion.frame) is)"
    case .tooLarge(let bytes, let limit): "a frame of \(bytes) bytes is over the limit of \(limit)"
    case .checksumMismatch: "the checksum of a frame does not match"
    case .unsupportedGroup(let group): "Raft group \(group) does not exist here"
    case .malformedHeader(let reason): "malformed frame header: \(reason)"
    }
  }
}

/// One frame of a stream. The body is a range of the buffer in which it arrived. This makes it cheap to pass
/// on and decode, but keeps the whole buffer alive.
public struct Frame: Hashable, Sendable {
  /// The decoded header.
  public let header: FrameHeader
  /// The buffer that contains the body.
  public let buffer: Bytes
  /// The range of the body in ``buffer``.
  public let bodyRange: Range<Int>

  /// Creates a frame from its parts.
  public init(header: FrameHeader, buffer: Bytes, bodyRange: Range<Int>) {
    self.header = header
    self.buffer = buffer
    self.bodyRange = bodyRange
  }

  /// A copy of the body.
  public var body: Bytes { Bytes(buffer[bodyRange]) }

  /// Returns a reader for the body, without copying it.
  public func bodyReader() -> ByteReader { ByteReader(buffer, in: bodyRange) }
}

/// Splits received bytes into frames. Sans-I/O, so the bytes may arrive in pieces of any size.
///
/// The caller takes all frames after each ``append(_:)``. Less than one frame then remains buffered, and the
/// buffer never holds more than ``frameBytesMax`` plus the chunk appended last. For each byte consumed, at
/// most one other byte is moved.
public struct FrameDecoder: Sendable {
  /// The maximum size of a frame including its header, in bytes.
  public var frameBytesMax: Int
  private var buffer: Bytes = []
  private var start = 0
  private var failure: FrameError?

  /// Creates a decoder for the start of a stream.
  public init(frameBytesMax: Int) {
    precondition(frameBytesMax >= FrameHeader.byteCount, "a frame has at least the bytes of its header")
    self.frameBytesMax = frameBytesMax
  }

  /// The number of bytes waiting for the rest of their frame.
  public var bufferedBytes: Int { buffer.count - start }

  /// Adds the next bytes of the stream. After an error, they are ignored.
  public mutating func append(_ bytes: Bytes) {
    guard failure == nil else { return }
    if start == buffer.count {
      // The chunk becomes the buffer, so a frame that arrives in one piece is never copied.
      buffer = bytes
      start = 0
      return
    }
    if start >= bufferedBytes || buffer.count + bytes.count > frameBytesMax {
      buffer.removeFirst(start)
      start = 0
    }
    buffer.append(contentsOf: bytes)
  }

  /// Removes and returns the next frame, or returns nil if it is incomplete.
  ///
  /// - Throws: ``FrameError``. Every further call throws the same error.
  public mutating func next() throws(FrameError) -> Frame? {
    if let failure { throw failure }
    guard bufferedBytes > 0 else { return nil }
    do {
      guard let frame = try decode() else { return nil }
      start = frame.bodyRange.upperBound
      if start == buffer.count {
        buffer = []
        start = 0
      }
      return frame
    } catch {
      failure = error
      buffer = []
      start = 0
      throw error
    }
  }

  /// Reserves space for the whole frame once much of it has arrived. A large frame is therefore not moved
  /// repeatedly as it grows. A sender that announces one but sends nothing takes up no space.
  private mutating func reserve(_ frameBytes: Int) {
    guard bufferedBytes >= frameBytes / 4, buffer.capacity < start + frameBytes else { return }
    if start > 0 { buffer.removeFirst(start) }
    start = 0
    buffer.reserveCapacity(frameBytes)
  }

  private mutating func decode() throws(FrameError) -> Frame? {
    let magic = FrameHeader.magic
    for offset in 0..<min(magic.count, bufferedBytes) where buffer[start + offset] != magic[offset] {
      throw .badMagic
    }
    // The version is checked before the checksum, because another version may have a different layout.
    if bufferedBytes > 4, buffer[start + 4] != WireVersion.frame {
      throw .unsupportedVersion(buffer[start + 4])
    }
    guard bufferedBytes >= FrameHeader.byteCount else { return nil }
    let bodyBytes = integer(at: FrameHeader.bodyBytesOffset, bytes: 4)
    let frameBytes = FrameHeader.byteCount + Int(bodyBytes)
    guard frameBytes <= frameBytesMax else { throw .tooLarge(bytes: frameBytes, limit: frameBytesMax) }
    guard bufferedBytes >= frameBytes else {
      reserve(frameBytes)
      return nil
    }
    let end = start + frameBytes
    let expected = UInt32(truncatingIfNeeded: integer(at: FrameHeader.checksumOffset, bytes: 4))
    guard FrameHeader.checksum(of: buffer, from: start, through: end) == expected else {
      throw .checksumMismatch
    }
    let header = try decodeHeader(bodyBytes: UInt32(truncatingIfNeeded: bodyBytes))
    return Frame(header: header, buffer: buffer, bodyRange: (start + FrameHeader.byteCount)..<end)
  }

  private func decodeHeader(bodyBytes: UInt32) throws(FrameError) -> FrameHeader {
    guard let trafficClass = TrafficClass(rawValue: buffer[start + 6]) else {
      throw .malformedHeader("traffic class \(buffer[start + 6]) does not exist")
    }
    guard buffer[start + 7] == 0 else {
      throw .malformedHeader("flags \(buffer[start + 7]) were not negotiated")
    }
    let group = UInt32(truncatingIfNeeded: integer(at: 16, bytes: 4))
    guard group == 0 else { throw .unsupportedGroup(group) }
    guard integer(at: 20, bytes: 4) == 0 else { throw .malformedHeader("the reserved bytes are not 0") }
    let target = integer(at: 24, bytes: 8)
    let sender = integer(at: 32, bytes: 8)
    guard sender != 0 else { throw .malformedHeader("it names no sender") }
    var header = FrameHeader(
      kind: FrameKind(rawValue: buffer[start + 5]), trafficClass: trafficClass,
      target: target == 0 ? nil : NodeID(target), sender: NodeID(sender), boot: integer(at: 40, bytes: 8))
    header.version = buffer[start + 4]
    header.bodyBytes = bodyBytes
    return header
  }

  /// Returns a field of the header. Eight bytes from its offset on must have arrived.
  private func integer(at offset: Int, bytes: Int) -> UInt64 {
    precondition(offset + 8 <= bufferedBytes, "the header is complete")
    let word = buffer.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: start + offset, as: UInt64.self) }
    return UInt64(littleEndian: word) & (UInt64.max >> (64 - 8 * bytes))
  }
}
