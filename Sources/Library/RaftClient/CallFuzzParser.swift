import RaftCore

/// A parser for the frames between a ``ReplicaClient`` and a replica, for code that only checks whether they are readable.
package enum CallFuzzParser<State: TypedStateMachine> {
  /// Reads the bytes of a connection like both of its ends, and returns the number of frames that either has accepted.
  package static func read<Command: TypedCommand<State>, Query: TypedQuery<State>>(
    _ pieces: [Bytes], answering command: Command, _ query: Query
  ) -> Int {
    var (input, count) = (CallFrameDecoder(), 0)
    for piece in pieces {
      input.append(piece)
      while let header = try? input.header() {
        guard CallFrame.RequestKind(rawValue: header.kind) != nil else {
          input.skip(header)
          continue
        }
        guard let body = input.takeBody(of: header) else { break }
        let isRequest = (try? readRequest(header, body)) != nil
        if (try? readReply(header, body, answering: command, query)) != nil || isRequest { count += 1 }
      }
    }
    return count
  }

  private static func readRequest(_ header: CallFrame.Header, _ body: ByteReader) throws {
    var body = body
    let payload = try CallRequest(from: &body).payload
    switch CallFrame.RequestKind(rawValue: header.kind) {
    case .command: _ = try CodableMachine<State>.Command(decoding: payload)
    case .read, .staleRead: _ = try AnyTypedQuery<State>(decoding: payload)
    default: break
    }
  }

  private static func readReply<Command: TypedCommand<State>, Query: TypedQuery<State>>(
    _ header: CallFrame.Header, _ body: ByteReader, answering command: Command, _ query: Query
  ) throws {
    var body = body
    switch CallFrame.ReplyKind(rawValue: header.kind) {
    case .result:
      let bytes = try body.readRaw(body.remaining)
      if (try? Query.result(decoding: bytes)) == nil {
        _ = try CodableCommandResult<Command>.reply(in: bytes)
      }
    case .failure: _ = try CallFailure(from: &body).explanation
    case .greeting:
      let (greeting, types) = (try CallGreeting(from: &body), ClientTypes(of: State.self))
      follow(greeting.view)
      guard let schema = types.differingSchemas(in: greeting).commands else { return }
      _ = types.field(setIn: RemoteCall(.command, request(for: command), until: 0), unknownTo: schema)
    case .view: follow(try ClusterView(from: &body))
    case .heartbeat, nil: break
    }
  }

  private static func follow(_ view: ClusterView) {
    var nodes = NodeSelector(["a:1", "b:1"])
    nodes.learn(from: view, of: nodes.current)
    nodes.followLeader(in: view)
    nodes.leave(nodes.current)
  }

  private static func request(for command: some TypedCommand<State>) -> CallRequest {
    var request = CallRequest()
    (request.milliseconds, request.idempotencyKey, request.trace) = (1_000, "key", ["name", "value"])
    request.payload = CodableMachine<State>.Command(AnyTypedCommand(command)).encoded()
    return request
  }

  /// Returns the kind and the body of a frame of each kind, in both directions.
  package static func examples(
    of command: some TypedCommand<State>, _ query: some TypedQuery<State>, in state: State
  )
    -> [(kind: UInt8, body: Bytes)]
  {
    var (read, view, state) = (CallRequest(), ClusterView(), state)
    read.payload = AnyTypedQuery(query).encoded()
    (view.address, view.leader, view.cluster, view.replaced) = ("a:1", "b:1", "c2", ["c1"])
    view.members = [.init(address: "b:1", site: "west", isReachable: true)]
    let greeting = CallGreeting(
      version: 1, window: 2, requestBytesMax: 3, failoverMilliseconds: 4,
      commands: CommandSchema(of: State.Command.self).bytes,
      queries: CommandSchema(of: AnyTypedQuery<State>.self).bytes, view: view)
    let reply = command.reply(applyingTo: &state, at: ApplyContext(revision: 1, time: 1))
    let requests: [(CallFrame.RequestKind, CallRequest)] = [
      (.command, request(for: command)), (.read, read), (.openSession, CallRequest()),
    ]
    let replies: [(CallFrame.ReplyKind, Bytes)] = [
      (.result, CodableMachine<State>.Outcome(reply).encoded()), (.result, query.encodedResult(in: state)),
      (.failure, CallFailure.unsupported(.init(field: "a.b", member: "b:1")).encoded()),
      (.greeting, greeting.encoded()), (.view, view.encoded()),
    ]
    return requests.map { ($0.rawValue, $1.encoded()) } + replies.map { ($0.rawValue, $1) }
  }

  /// Returns the bytes of a connection with one frame.
  package static func connection(kind: UInt8, body: Bytes) -> Bytes {
    var writer = ByteWriter()
    writer.writeRaw(CallFrame.preface)
    writer.writeCallFrame(kind, id: 1) { $0.writeRaw(body) }
    return writer.bytes
  }
}
