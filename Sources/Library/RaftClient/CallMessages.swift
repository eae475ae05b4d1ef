import RaftCore

/// The body of a client's request, whatever its kind is. A field that the kind doesn't use is zero or empty.
package struct CallRequest: ByteCodable, Equatable {
  /// The size of a body without its texts and its payload.
  package static let fixedBytes = 48
  package static let traceTextsMax = 128

  /// The time for which the replica may try.
  package var milliseconds: UInt32 = 0
  package var stamp = SessionStamp.none
  /// The version of the state machine that the command needs, by the client's code.
  package var version: UInt32 = 0
  package var idempotencyKey: String?
  /// The names and values of the headers that identify the caller's span, in turn.
  package var trace: [String] = []
  /// The encoded command or query.
  package var payload = Bytes()

  package init() {}

  package var bytes: Int {
    trace.reduce(Self.fixedBytes + payload.count + (idempotencyKey?.utf8.count ?? 0)) {
      $0 + 4 + $1.utf8.count
    }
  }

  package func encode(into writer: inout ByteWriter) {
    writer.write(milliseconds)
    stamp.encode(into: &writer)
    writer.write(version)
    if let idempotencyKey { writer.write(idempotencyKey) } else { writer.write(UInt32(0)) }
    writer.write(texts: trace)
    writer.writeRaw(payload)
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    milliseconds = try reader.readUInt32()
    stamp = try SessionStamp(from: &reader)
    version = try reader.readUInt32()
    idempotencyKey = try reader.readOptionalText()
    trace = try reader.readTexts(countMax: Self.traceTextsMax)
    payload = try reader.readRaw(reader.remaining)
  }
}

/// What a replica tells a client that it has accepted.
package struct CallGreeting: ByteCodable, Equatable {
  /// The version of the state machine in the replica's code.
  package var version: UInt32
  /// The number of commands that a session may leave unacknowledged.
  package var window: UInt32
  /// The maximum size of a request's body.
  package var requestBytesMax: UInt32
  /// The time after which the client should try another replica, in milliseconds. An election takes less.
  package var failoverMilliseconds: UInt32
  /// The ``CommandSchema`` of the replica's commands, and that of its queries; empty if the fields aren't checked.
  package var commands: Bytes
  package var queries: Bytes
  package var view: ClusterView

  package init(
    version: UInt32, window: UInt32, requestBytesMax: UInt32, failoverMilliseconds: UInt32, commands: Bytes,
    queries: Bytes, view: ClusterView = ClusterView()
  ) {
    (self.version, self.window, self.requestBytesMax) = (version, window, requestBytesMax)
    (self.failoverMilliseconds, self.commands, self.queries) = (failoverMilliseconds, commands, queries)
    self.view = view
  }

  package func encode(into writer: inout ByteWriter) {
    for number in [version, window, requestBytesMax, failoverMilliseconds] { writer.write(number) }
    writer.write(commands)
    writer.write(queries)
    writer.write(view.encoded())
  }
}

extension CallGreeting {
  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    (version, window) = (try reader.readUInt32(), try reader.readUInt32())
    (requestBytesMax, failoverMilliseconds) = (try reader.readUInt32(), try reader.readUInt32())
    (commands, queries) = (try reader.readBytes(), try reader.readBytes())
    var part = try reader.readPart()
    view = try ClusterView(from: &part)
  }
}
