import RaftCore
import RaftServer

/// A request of the JSON protocol, as a ``KeyValueStore`` writes it.
struct StoreRequest: Sendable {
  /// The kind of connection that a request needs. On one connection, a read waits for the writes before it
  /// and a write for the reads, so each kind has its own.
  enum Lane: Sendable {
    /// Requests that a node answers by itself.
    case local
    case read
    case write
    case watch
  }

  let lane: Lane
  /// Whether the request changes data, and so must run in a session.
  let needsSession: Bool
  /// The object without its closing brace.
  private var writer = JSONWriter()

  init(_ type: String, on lane: Lane, needsSession: Bool = false) {
    (self.lane, self.needsSession) = (lane, needsSession)
    writer.write(raw: #"{"type":"#)
    writer.write(type)
  }

  /// A request that a node answers only while it is in contact with a majority. It is a linearizable read
  /// that needs no rights to any key, and has a short answer.
  static func probe(on lane: Lane) -> StoreRequest { StoreRequest("backup", on: lane) }

  /// Returns the request with a further field, whose value is a JSON text. Nil adds nothing.
  func with(_ name: String, json: Bytes?) -> StoreRequest {
    guard let json else { return self }
    var request = self
    request.writer.write(raw: ",".utf8)
    request.writer.write(name)
    request.writer.write(raw: ":".utf8)
    request.writer.write(raw: json)
    return request
  }

  func with(_ name: String, _ value: (some JSONConvertible)?) -> StoreRequest {
    with(name, json: value?.json.text)
  }

  /// The request as an object, for use in a batch.
  var object: Bytes { writer.bytes + "}".utf8 }

  /// The request as it is sent. Without `keep`, a node closes the connection if it answers before the newline
  /// arrives.
  var line: Bytes { writer.bytes + ",\"keep\":true}\n".utf8 }
}
