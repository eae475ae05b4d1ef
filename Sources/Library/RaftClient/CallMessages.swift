import RaftCore

/// The body of a client's request, whatever its kind is. A field that the kind doesn't use is zero or empty.
struct CallRequest: ByteCodable, Equatable {
  /// The size of a body without its texts and its payload.
  static let fixedBytes = 48
  static let traceTextsMax = 128

  /// The time for which the replica may try.
  var milliseconds: UInt32 = 0
  var stamp = SessionStamp.none
  /// The version of the state machine that the command needs, by the client's code.
  var version: UInt32 = 0
  var idempotencyKey: String?
  /// The names and values of the headers that identify the caller's span, in turn.
  var trace: [String] = []
  /// The encoded command or query.
  var payload = Bytes()

  init() {}

  var bytes: Int {
    trace.reduce(Self.fixedBytes + payload.count + (idempotencyKey?.utf8.count ?? 0)) {
      $0 + 4 + $1.utf8.count
    }
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(milliseconds)
    stamp.encode(into: &writer)
    writer.write(version)
    if let idempotencyKey { writer.write(idempotencyKey) } else { writer.write(UInt32(0)) }
    writer.write(texts: trace)
    writer.writeRaw(payload)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    milliseconds = try reader.readUInt32()
    stamp = try SessionStamp(from: &reader)
    version = try reader.readUInt32()
    idempotencyKey = try reader.readOptionalText()
    trace = try reader.readTexts(countMax: Self.traceTextsMax)
    payload = try reader.readRaw(reader.remaining)
  }
}

/// What a replica tells a client that it has accepted.
struct CallGreeting: ByteCodable, Equatable {
  /// The version of the state machine in the replica's code.
  var version: UInt32
  /// The number of commands that a session may leave unacknowledged.
  var window: UInt32
  /// The maximum size of a request's body.
  var requestBytesMax: UInt32
  /// The time after which the client should try another replica, in milliseconds. An election takes less.
  var failoverMilliseconds: UInt32
  /// The ``CommandSchema`` of the replica's commands, and that of its queries; empty if the fields aren't checked.
  var commands: Bytes
  var queries: Bytes
  var view = ClusterView()

  func encode(into writer: inout ByteWriter) {
    for number in [version, window, requestBytesMax, failoverMilliseconds] { writer.write(number) }
    writer.write(commands)
    writer.write(queries)
    writer.write(view.encoded())
  }
}

extension CallGreeting {
  init(from reader: inout ByteReader) throws(MalformedBytes) {
    (version, window) = (try reader.readUInt32(), try reader.readUInt32())
    (requestBytesMax, failoverMilliseconds) = (try reader.readUInt32(), try reader.readUInt32())
    (commands, queries) = (try reader.readBytes(), try reader.readBytes())
    var part = try reader.readPart()
    view = try ClusterView(from: &part)
  }
}
