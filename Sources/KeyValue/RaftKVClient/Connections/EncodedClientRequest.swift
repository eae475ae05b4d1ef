import RaftCore
import RaftReplica

/// A request of the JSON protocol or a Redis command, as a ``KeyValueStore`` writes it.
struct EncodedClientRequest: Sendable {
  /// The kind of connection that a request needs. On one connection, a read waits for the writes before it
  /// and a write for the reads, so each kind has its own.
  enum ConnectionKind: Equatable, Sendable {
    /// Requests that a node answers by itself.
    case local
    case read
    case write
    case watch
    /// Redis commands in one namespace.
    case redis(OutgoingRedisCommand.ReadWriteOrBlocking, Bytes)

    /// The kind of its Redis commands; nil for the JSON protocol.
    var commandKind: OutgoingRedisCommand.ReadWriteOrBlocking? {
      if case .redis(let kind, _) = self { kind } else { nil }
    }
  }

  let lane: ConnectionKind
  let mayChangeData: Bool
  /// The Redis command as it is sent; nil for the JSON protocol.
  private var command: Bytes?
  private var writer = JSONWriter()

  init(_ type: String, on lane: ConnectionKind, needsSession: Bool = false) {
    (self.lane, mayChangeData) = (lane, needsSession)
    writer.object { $0.field("type", type) }
  }

  init(_ words: [Bytes], on lane: ConnectionKind, mayChangeData: Bool = false) {
    (self.lane, self.mayChangeData) = (lane, mayChangeData)
    command = words.reduce(into: Bytes("*\(words.count)\r\n".utf8)) { bytes, word in
      bytes += "$\(word.count)\r\n".utf8
      bytes += word
      bytes += "\r\n".utf8
    }
  }

  /// Whether the request must run in a session, which only the JSON protocol has.
  var needsSession: Bool { mayChangeData && command == nil }
  /// Whether the request may be sent again although it may have run.
  var isRepeatable: Bool { command == nil || lane.commandKind == .read }

  /// A request that a node answers only while it is in contact with a majority. It is a linearizable read
  /// that needs no permissions for any key, and has a short answer.
  static func probe(on lane: ConnectionKind) -> EncodedClientRequest {
    EncodedClientRequest("backup", on: lane)
  }

  static var status: EncodedClientRequest { EncodedClientRequest("status", on: .local) }

  /// Returns the request with a further field, whose value is a JSON text. Nil adds nothing.
  func with(_ name: String, json: Bytes?) -> EncodedClientRequest {
    guard let json else { return self }
    var request = self
    request.writer.extendObject {
      $0.name(text: name)
      $0.write(raw: json)
    }
    return request
  }

  func with(_ name: String, _ value: (some JSONConvertible)?) -> EncodedClientRequest {
    with(name, json: value?.json.text)
  }

  /// The request as an object, for use in a batch.
  var object: Bytes { writer.bytes }

  /// The request as it is sent. Without `keep`, a node closes the connection if it answers before the newline
  /// arrives.
  var line: Bytes {
    if let command { return command }
    var writer = writer
    writer.extendObject { $0.field("keep", true) }
    writer.write(raw: "\n")
    return writer.bytes
  }
}
