import RaftCore

/// A message from the wire, with the entries or other data that came with it.
public struct ReceivedMessage: Equatable, Sendable {
  /// The message for the core.
  public var message: Message
  /// The entries that an `AppendEntries` names, in order. Empty for every other message.
  public var entries: [Entry<Bytes>]
  /// The configuration of the snapshot that an `InstallSnapshot` transfers, or nil for every other message.
  public var configuration: IndexedConfiguration?
  /// The bytes that an `InstallSnapshot` names. Empty for every other message.
  public var chunk: Bytes

  /// Creates a received message from its parts.
  public init(
    message: Message, entries: [Entry<Bytes>] = [], configuration: IndexedConfiguration? = nil,
    chunk: Bytes = []
  ) {
    self.message = message
    self.entries = entries
    self.configuration = configuration
    self.chunk = chunk
  }
}

/// Encodes messages of the Raft core as frame bodies, and decodes them. The frame header contains the sender
/// and target. The ids of entries follow from the message, which never spans two terms.
public enum MessageCodec {
  private enum EntryTag: UInt8 {
    case empty = 0
    case configuration = 1
    case payload = 2
  }

  /// Appends the complete frame of `message`.
  ///
  /// - Parameters:
  ///   - message: The message from the core.
  ///   - entries: The entries that an `AppendEntries` names, in order. Empty for every other message.
  ///   - configuration: The configuration of the snapshot that an `InstallSnapshot` transfers, or nil for
  ///     every other message.
  ///   - chunk: The bytes that an `InstallSnapshot` names. Empty for every other message.
  ///   - trafficClass: The class of the connection that will carry the frame.
  ///   - boot: The sender's boot number.
  ///   - writer: The writer to which the frame is appended.
  public static func writeFrame(
    _ message: Message, entries: ArraySlice<Entry<Bytes>> = [],
    configuration: IndexedConfiguration? = nil, chunk: Bytes = [], trafficClass: TrafficClass = .consensus,
    boot: UInt64, into writer: inout ByteWriter
  ) {
    let header = FrameHeader(
      kind: .message, trafficClass: trafficClass, target: message.to, sender: message.from, boot: boot)
    writer.writeFrame(header) {
      encode(message, entries: entries, configuration: configuration, chunk: chunk, into: &$0)
    }
  }

  /// Appends the frame body of `message`.
  ///
  /// - Precondition: The number of entries and snapshot bytes matches the message.
  public static func encode(
    _ message: Message, entries: ArraySlice<Entry<Bytes>> = [],
    configuration: IndexedConfiguration? = nil, chunk: Bytes = [], into writer: inout ByteWriter
  ) {
    writer.write(message.term.rawValue)
    message.body.encode(into: &writer)
    switch message.body {
    case .appendEntries(let append):
      precondition(entries.count == Int(append.count), "an AppendEntries travels with the entries it names")
      for entry in entries { encode(entry, into: &writer) }
    case .installSnapshot(let piece):
      guard let configuration, chunk.count == Int(piece.count) else {
        preconditionFailure("a piece of a snapshot travels with its bytes and the snapshot's configuration")
      }
      configuration.encode(into: &writer)
      writer.writeRaw(chunk)
    default: break
    }
  }

  /// Returns the kind of a frame's message without decoding it; nil if the frame has none.
  static func tag(of frame: Frame) -> Message.Body.Tag? {
    let termBytes = MemoryLayout<UInt64>.size
    guard frame.header.kind == .message, frame.bodyRange.count > termBytes else { return nil }
    return Message.Body.Tag(rawValue: frame.buffer[frame.bodyRange.lowerBound + termBytes])
  }

  /// Decodes the message in a frame of kind ``FrameKind/message``.
  ///
  /// - Throws: `MalformedBytes` if the body does not have the format that
  ///   ``encode(_:entries:configuration:chunk:into:)`` writes, or claims a term or index that no cluster can
  ///   have reached.
  public static func decode(_ frame: Frame) throws(MalformedBytes) -> ReceivedMessage {
    guard let target = frame.header.target else {
      throw MalformedBytes("a message has no target node", offset: 0)
    }
    var reader = frame.bodyReader()
    let term = try reader.readTerm()
    let body = try Message.Body(from: &reader)
    var received = ReceivedMessage(
      message: Message(from: frame.header.sender, to: target, term: term, body: body))
    switch body {
    case .appendEntries(let append):
      received.entries = try decodeEntries(of: append, from: &reader)
    case .installSnapshot(let piece):
      received.configuration = try IndexedConfiguration(from: &reader)
      received.chunk = try reader.readRaw(Int(piece.count))
    default: break
    }
    try reader.expectEnd()
    return received
  }
}

// MARK: - Entries

extension MessageCodec {
  private static func encode(_ entry: Entry<Bytes>, into writer: inout ByteWriter) {
    switch entry.content {
    case .empty:
      writer.write(EntryTag.empty.rawValue)
      writer.write(UInt32(0))
    case .configuration(let configuration):
      writer.write(EntryTag.configuration.rawValue)
      let lengthOffset = writer.count
      writer.write(UInt32(0))
      configuration.encode(into: &writer)
      writer.overwrite(UInt32(writer.count - lengthOffset - 4), at: lengthOffset)
    case .payload(let payload):
      writer.write(EntryTag.payload.rawValue)
      writer.write(payload)
    }
  }

  private static func decodeEntries(
    of append: AppendEntries, from reader: inout ByteReader
  ) throws(MalformedBytes) -> [Entry<Bytes>] {
    // This is checked before anything is allocated for the entries. Each takes at least five bytes.
    guard Int(append.count) <= reader.remaining / 5 else {
      throw MalformedBytes("more entries are announced than there are bytes", offset: reader.offset)
    }
    var entries: [Entry<Bytes>] = []
    entries.reserveCapacity(Int(append.count))
    for offset in 0..<Int(append.count) {
      let id = EntryID(term: append.entriesTerm, index: append.previous.index.advanced(by: offset + 1))
      entries.append(try decodeEntry(id, from: &reader))
    }
    return entries
  }

  private static func decodeEntry(
    _ id: EntryID, from reader: inout ByteReader
  ) throws(MalformedBytes) -> Entry<Bytes> {
    let start = reader.offset
    guard let tag = EntryTag(rawValue: try reader.readUInt8()) else {
      throw MalformedBytes("an entry of unknown kind", offset: start)
    }
    let length = try reader.readCount(elementBytes: 1)
    switch tag {
    case .empty:
      guard length == 0 else { throw MalformedBytes("an empty entry with \(length) bytes", offset: start) }
      return Entry(id: id, content: .empty, bytes: 0)
    case .configuration:
      let end = reader.offset + length
      let configuration = try Configuration(from: &reader)
      guard reader.offset == end else {
        throw MalformedBytes("a configuration's length differs from the announced one", offset: start)
      }
      return Entry(id: id, content: .configuration(configuration), bytes: UInt32(length))
    case .payload:
      return Entry(id: id, content: .payload(try reader.readRaw(length)), bytes: UInt32(length))
    }
  }
}
