import Testing

@testable import RaftClient
@testable import RaftReplica

@Suite("The frames between a client and a replica")
struct CallFrameTests {
  private func expectCodec<Value: ByteCodable & Equatable>(_ value: Value) throws {
    let bytes = value.encoded()
    #expect(try Value(decoding: bytes) == value)
    for count in 0..<bytes.count {
      #expect(throws: MalformedBytes.self) { try Value(decoding: Bytes(bytes.prefix(count))) }
    }
  }

  @Test("each message survives a round trip, and none is read from its beginning alone")
  func messages() throws {
    var request = CallRequest()
    #expect(request.encoded().count == CallRequest.fixedBytes)
    (request.milliseconds, request.version, request.idempotencyKey, request.trace) = (
      1, 2, "käy", ["a", "b"]
    )
    request.stamp = SessionStamp(session: 3, sequence: 4, lowestUnacknowledged: 5, owner: 6)
    #expect(request.encoded().count == request.bytes)
    try expectCodec(request)
    var view = ClusterView()
    (view.address, view.leader, view.cluster, view.replaced, view.term) = (
      "a:1", "b:1", "c2", ["c1"], Term(3)
    )
    view.members = [.init(address: "a:1", site: "west", isReachable: true)]
    try expectCodec(
      CallGreeting(
        version: 1, window: 2, requestBytesMax: 3, failoverMilliseconds: 4, commands: [5], queries: [],
        view: view))
    let failures: [CallFailure] = [
      .notExecuted(.busy), .replica(.unknown(.snapshot)), .idempotencyKey(.reused),
      .idempotencyKey(.tooManyKeys),
      .idempotencyKey(.empty), .unsupported(.init(field: "a.b", member: "c:1")), .invalid("no"),
      .refused("go"),
    ]
    for failure in failures { try expectCodec(failure) }
  }

  @Test("after a copy was lost, only an answer that every copy gets rules out that the command has run")
  func verdicts() {
    var failover = RequestFailoverState(isRepeatable: true)
    failover.note(CallFailure.unreachable("reset", mayHaveArrived: true).attempt)
    let failures: [CallFailure] = [
      .notExecuted(.skipped), .idempotencyKey(.reused), .idempotencyKey(.tooManyKeys), .notExecuted(.busy),
      .refused("go"),
    ]
    #expect(failures.map { failover.mayHaveRun(despite: $0.attempt) } == [false, false, true, true, true])
    #expect(failures[0].attempt.kind == .permanent)
  }

  @Test("an error of a later release keeps its outcome", arguments: [false, true])
  func unknownError(mayHaveRun: Bool) throws {
    var writer = ByteWriter()
    writer.write(mayHaveRun)
    writer.write("new_reason")
    writer.write(texts: ["new_kind"])
    #expect(
      try CallFailure(decoding: writer.bytes)
        == .replica(mayHaveRun ? .unknown(.unreadable) : .notExecuted(.unreadable)))
  }

  @Test(
    "frames are the same however their bytes arrive, also between skipped ones",
    arguments: 1...20 as ClosedRange<UInt64>)
  func splitting(seed: UInt64) throws {
    var random = RandomSource(seed: seed)
    let bodies = (0..<30).map { Bytes(repeating: UInt8($0), count: .random(in: 0...60, using: &random)) }
    var writer = ByteWriter()
    writer.writeRaw(CallFrame.preface)
    for (id, body) in bodies.enumerated() { writer.writeCallFrame(1, id: UInt64(id)) { $0.writeRaw(body) } }
    var (decoder, rest, taken) = (CallFrameDecoder(), writer.bytes[...], [Bytes]())
    while !rest.isEmpty {
      let count = Int.random(in: 1...min(rest.count, Int(seed) * 5), using: &random)
      decoder.append(Bytes(rest.prefix(count)))
      rest = rest.dropFirst(count)
      while let header = try decoder.header() {
        guard header.id % 3 != 0 else {
          decoder.skip(header)
          continue
        }
        guard var body = decoder.takeBody(of: header) else { break }
        taken.append(try body.readRaw(body.remaining))
      }
    }
    #expect(taken == bodies.indices.filter { $0 % 3 != 0 }.map { bodies[$0] })
    #expect(!decoder.isIncomplete)
  }
}
