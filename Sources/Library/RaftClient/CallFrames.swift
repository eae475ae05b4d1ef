import RaftCore

/// The frames between a ``ReplicaClient`` and a replica. Docs/internals/wire-format.md has their bytes.
package enum CallFrame {
  /// The first bytes in each direction. The last one is the version of the protocol.
  package static let preface: Bytes = [0xF3, 0x52, 0x43, 1]
  package static let headerBytes = 13

  package struct Header: Equatable {
    package let bodyBytes: Int
    package let kind: UInt8
    /// The client's number for a request, which the reply repeats; 0 if the frame belongs to no call.
    package let id: UInt64
  }

  package enum RequestKind: UInt8 {
    case command = 1
    case read = 2
    case staleRead = 3
    case openSession = 4
    case closeSession = 5
    case view = 6
  }

  package enum ReplyKind: UInt8 {
    case result = 1
    case failure = 2
    case greeting = 3
    case view = 4
    case heartbeat = 5
  }
}

/// Splits a connection's bytes into the preface and frames. A caller sees each header first, and so can refuse a body unread.
package struct CallFrameDecoder {
  private var buffer = Bytes()
  private var start = 0
  private var hasPreface = false
  /// The rest of a refused body.
  private var skippedBytes = 0

  package init() {}

  /// Whether bytes have arrived that no caller has taken, or a refused body is still arriving.
  package var isIncomplete: Bool { start < buffer.count || skippedBytes > 0 }

  package mutating func append(_ bytes: Bytes) {
    let skipped = min(skippedBytes, bytes.count)
    skippedBytes -= skipped
    if start > 0 { (buffer, start) = (Bytes(buffer[start...]), 0) }
    if buffer.isEmpty, skipped == 0 { buffer = bytes } else { buffer += bytes[skipped...] }
  }

  /// Returns the header of the next frame, without taking it; nil until it has arrived.
  package mutating func header() throws(MalformedBytes) -> CallFrame.Header? {
    if !hasPreface {
      guard zip(buffer, CallFrame.preface).allSatisfy(==) else {
        throw MalformedBytes("it doesn't speak this version of the protocol of ReplicaClient", offset: 0)
      }
      guard buffer.count >= CallFrame.preface.count else { return nil }
      (hasPreface, start) = (true, CallFrame.preface.count)
    }
    guard buffer.count - start >= CallFrame.headerBytes else { return nil }
    var reader = ByteReader(buffer, in: start..<buffer.count)
    return CallFrame.Header(
      bodyBytes: Int(try reader.readUInt32()), kind: try reader.readUInt8(), id: try reader.readUInt64())
  }

  /// Takes the frame with this header, and returns its body; nil until all of it has arrived.
  package mutating func takeBody(of header: CallFrame.Header) -> ByteReader? {
    let end = start + CallFrame.headerBytes + header.bodyBytes
    guard end <= buffer.count else { return nil }
    defer { advance(to: end) }
    return ByteReader(buffer, in: (start + CallFrame.headerBytes)..<end)
  }

  /// Drops the frame with this header, also the part that has yet to arrive.
  package mutating func skip(_ header: CallFrame.Header) {
    let end = start + CallFrame.headerBytes + header.bodyBytes
    skippedBytes = max(end - buffer.count, 0)
    advance(to: end)
  }

  private mutating func advance(to end: Int) {
    if end < buffer.count { start = end } else { (buffer, start) = ([], 0) }
  }
}

extension ByteWriter {
  package mutating func writeCallFrame(
    _ kind: UInt8, id: UInt64, _ body: (inout ByteWriter) -> Void = { _ in }
  ) {
    let start = count
    write(UInt32(0))
    write(kind)
    write(id)
    body(&self)
    overwrite(UInt32(clamping: count - start - CallFrame.headerBytes), at: start)
  }

  package mutating func write(texts: [String]) {
    write(UInt32(texts.count))
    for text in texts { write(text) }
  }
}

extension ByteReader {
  package mutating func readTexts(countMax: Int = .max) throws(MalformedBytes) -> [String] {
    let count = try readCount(elementBytes: 4)
    guard count <= countMax else {
      throw MalformedBytes("a list has \(count) texts, and may have \(countMax)", offset: offset)
    }
    var texts: [String] = []
    for _ in 0..<count { texts.append(try readString()) }
    return texts
  }

  /// Reads a text, of which the empty one means nil.
  package mutating func readOptionalText() throws(MalformedBytes) -> String? {
    let text = try readString()
    return text.isEmpty ? nil : text
  }
}
