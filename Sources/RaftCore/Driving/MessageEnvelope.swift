/// A message with everything that travels with it.
///
/// The sender gets it from ``RaftNode/envelope(for:boot:chunk:)``, and the receiver passes it to
/// ``RaftNode/receive(_:into:)``. In between, send it as a record: see ``ByteWriter/writeRecord(_:)``.
public struct MessageEnvelope<Payload: Sendable>: Sendable {
  /// The message.
  public let message: Message
  /// A random number that the sending process drew at startup. A leader notices from it that a peer has restarted.
  public let boot: UInt64
  /// The entries that an ``AppendEntries`` names. Empty for every other message.
  public fileprivate(set) var entries: [Entry<Payload>] = []
  /// The configuration of the snapshot that an ``InstallSnapshot`` transfers. Nil for every other message.
  public fileprivate(set) var configuration: IndexedConfiguration?
  /// The bytes that an ``InstallSnapshot`` names. Empty for every other message.
  public fileprivate(set) var chunk = Bytes()
}

extension MessageEnvelope: Equatable where Payload: Equatable {}

extension MessageEnvelope: ByteCodable where Payload: ByteCodable {
  /// Encodes the message, the boot number, and the entries, or the configuration and chunk, that the message names.
  public func encode(into writer: inout ByteWriter) {
    message.encode(into: &writer)
    writer.write(boot)
    for entry in entries { entry.encode(into: &writer) }
    configuration?.encode(into: &writer)
    writer.writeRaw(chunk)
  }

  /// Decodes an envelope, which has exactly as many entries or bytes as its message names.
  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    (message, boot) = (try Message(from: &reader), try reader.readUInt64())
    switch message.body {
    case .appendEntries(let request):
      for _ in 0..<request.count { entries.append(try Entry(from: &reader)) }
    case .installSnapshot(let request):
      configuration = try IndexedConfiguration(from: &reader)
      chunk = try reader.readRaw(Int(clamping: request.count))
    default: break
    }
  }
}

extension RaftNode {
  /// Attaches to one of ``Outputs/messages`` what it names.
  ///
  /// - Parameters:
  ///   - message: The message to send.
  ///   - boot: A random number that this process drew at startup.
  ///   - chunk: Returns the bytes of a snapshot that a message names, or nil if the snapshot is gone.
  /// - Returns: The envelope; nil if the entries or the snapshot are gone, and the message is no longer worth sending.
  /// - Precondition: `chunk` returns ``InstallSnapshot/count`` bytes, if any.
  public func envelope(
    for message: Message, boot: UInt64, chunk: (InstallSnapshot) -> Bytes?
  ) -> MessageEnvelope<Payload>? {
    var envelope = MessageEnvelope<Payload>(message: message, boot: boot)
    switch message.body {
    case .appendEntries:
      guard let entries = entries(for: message) else { return nil }
      envelope.entries = Array(entries)
    case .installSnapshot(let request):
      guard let configuration = configuration(for: message), let bytes = chunk(request) else { return nil }
      precondition(bytes.count == request.count, "a chunk has as many bytes as its message names")
      (envelope.configuration, envelope.chunk) = (configuration, bytes)
    default: break
    }
    return envelope
  }

  /// Processes a message from another node, like ``step(_:entries:configuration:from:into:)``.
  ///
  /// It ignores a message for another ID, such as one for an earlier node at this address. If ``Outputs/chunks`` gets a
  /// chunk, its bytes are ``MessageEnvelope/chunk``.
  public mutating func receive(_ envelope: MessageEnvelope<Payload>, into outputs: inout Outputs) {
    let message = envelope.message
    guard message.to == id else { return outputs.trace(.ignored(from: message.from, reason: .impossible)) }
    step(
      message, entries: envelope.entries[...], configuration: envelope.configuration, from: envelope.boot,
      into: &outputs)
  }
}
