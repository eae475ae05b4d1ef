import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftClient
@testable import RaftReplica
@testable import RaftReplicaSupport
@testable import RaftTyped

@Suite("A client of replicas on real sockets", .realTime, .timeLimit(.minutes(2)))
struct ReplicaClientSocketTests {
  private typealias Ledger = Remote.Ledger
  private typealias Transfer = Remote.Transfer
  private typealias Balance = Remote.Balance

  private static var options: ReplicaOptions {
    var options = ReplicaOptions.steady
    options.servesClients = true
    options.clientNames = ["web"]
    return options
  }

  private func startOne(options: ReplicaOptions = options, security: TransportSecurity? = nil) async throws
    -> CodableReplica<Ledger>
  {
    let replica = try await Replica.start(
      Ledger(), at: "127.0.0.1:0", store: .memory(), options: options, security: security)
    try await replica.ready()
    return replica
  }

  private func security(ofClient name: String, _ key: ClusterKey) throws -> TransportSecurity {
    let (certificate, authority) = (try key.issue(client: name, days: 1), try key.authorities)
    let security = TransportSecurity(try TLSContext(certificate: certificate, authority: authority))
    return security
  }

  private func refusal(at address: String, _ security: TransportSecurity?) async -> String {
    let error = await #expect(throws: ReplicaClientError.self) {
      try await ReplicaClient<Ledger>([address], security: security)
    }
    #expect(error?.reason == .refused)
    return error?.description ?? ""
  }

  @Test("with TLS and one given address, no call fails or runs twice when the leader stops")
  func stoppedLeader() async throws {
    let key = try ClusterKey()
    let own = TransportSecurity(try key.context(hosts: ["127.0.0.1"]))
    let replicas = try await startCluster(of: 3) {
      try await Replica.start(
        Ledger(), at: $0, peers: $1, store: .memory(), options: Self.options, security: own)
    }
    let leader = try eventually("a replica leads") { replicas.first { $0.isLeader } }
    let (addresses, security) = ([leader.address], try security(ofClient: "web", key))
    let ledger = try await ReplicaClient<Ledger>(addresses, security: security)
    try await ledger.propose(Remote.Deposit(to: 1, amount: 1_000))
    try await withThrowingTaskGroup(of: Void.self) { group in
      for task in 0..<16 {
        group.addTask {
          for step in 0..<10 {
            if task == 0, step == 3 { await leader.stop(timeout: .zero) }
            try await ledger.propose(Transfer(from: 1, to: 2, amount: 5))
          }
        }
      }
      try await group.waitForAll()
    }
    let balance = try await ledger.read(Balance(of: 1))
    #expect(balance == 200)
    await ledger.close()
    for replica in replicas { await replica.stop(timeout: .milliseconds(100)) }
  }

  @Test("with a key, only the named certificates are served")
  func certificates() async throws {
    let key = try ClusterKey()
    let replica = try await startOne(security: TransportSecurity(try key.context(hosts: ["127.0.0.1"])))
    #expect(await refusal(at: replica.address, nil).contains("encrypted connections only"))
    let anonymous = TransportSecurity(try TLSContext(authority: key.authorities))
    #expect(await refusal(at: replica.address, anonymous).contains("needs a client certificate"))
    #expect(
      await refusal(at: replica.address, try security(ofClient: "monitor", key)).contains("clientNames"))
    #expect(await refusal(at: replica.address, try security(ofClient: "web", ClusterKey())).contains("TLS"))
    let foreign = try TLSContext(
      certificate: ClusterKey().issue(client: "web", days: 1), authority: key.authorities)
    #expect(await refusal(at: replica.address, TransportSecurity(foreign)).contains("TLS"))
    replica.protect(by: TransportSecurity(try key.context(hosts: ["127.0.0.1"]), plainClients: .all))
    #expect(await replica.status().members.count == 1)
    #expect(await refusal(at: replica.address, nil).contains("needs a client certificate"))
    await replica.stop()
  }

  @Test("a client's certificate can't join, even where joining needs no permission")
  func joining() async throws {
    let key = try ClusterKey()
    var options = Self.options
    options.joiningNeedsPermission = false
    let replica = try await startOne(
      options: options, security: TransportSecurity(try key.context(hosts: ["127.0.0.1"])))
    options.joinAddresses = [replica.address]
    let intruder = try await Replica.start(
      Ledger(), at: "127.0.0.1:0", store: .memory(), options: options,
      security: security(ofClient: "web", key))
    for await event in replica.events where "\(event)".contains("is a client's") { break }
    #expect(await replica.status().members.count == 1)
    for each in [intruder, replica] { await each.stop() }
  }

  @Test("a replica serves no client unless it is told to")
  func turnedOff() async throws {
    let replica = try await startOne(options: .steady)
    #expect(await refusal(at: replica.address, nil).contains("set servesClients"))
    await replica.stop()
    await #expect(throws: ReplicaOptionsError.self) { try await ReplicaClient<Ledger>([]) }
    await #expect(throws: EndpointError.self) { try await ReplicaClient<Ledger>(["no port"]) }
    await #expect(throws: ReplicaOptionsError(faults: ["servesClients needs a TypedStateMachine"])) {
      try await Replica.start(Motto(), at: "127.0.0.1:0", store: .memory(), options: Self.options)
    }
  }

  /// A connection on which a test writes its own frames.
  private final class RawClient {
    private let stream: BlockingStream
    private var input = CallFrameDecoder()

    init(to address: String, preface: Bytes = CallFrame.preface) throws {
      let endpoint = try Endpoint(address)
      stream = try BlockingStream(host: endpoint.host, port: endpoint.port, .each(milliseconds: 30_000))
      try stream.write(preface)
    }

    func ask(_ kind: UInt8, _ body: Bytes) throws -> Result<Bytes, CallFailure> {
      var writer = ByteWriter()
      writer.writeCallFrame(kind, id: 1) { $0.writeRaw(body) }
      try stream.write(writer.bytes)
      return try answer()
    }

    func answer() throws -> Result<Bytes, CallFailure> {
      while true {
        guard let header = try input.header(), var body = input.takeBody(of: header) else {
          let bytes = try stream.read()
          try #require(!bytes.isEmpty)
          input.append(bytes)
          continue
        }
        switch CallFrame.ReplyKind(rawValue: header.kind) {
        case .result: return .success(try body.readRaw(body.remaining))
        case .failure: return .failure(try CallFailure(from: &body))
        default: continue
        }
      }
    }
  }

  @Test("a malformed or oversized request never reaches the log, and the connection goes on")
  func badRequests() async throws {
    var options = Self.options
    (options.commandBytesMax, options.largeCommandBytesMax) = (10_000, 100_000)
    let replica = try await startOne(options: options)
    let client = try RawClient(to: replica.address)
    var request = CallRequest()
    (request.milliseconds, request.stamp.owner) = (30_000, 7)
    request.stamp.session = try UInt64(decoding: client.ask(4, request.encoded()).get())
    request.stamp.sequence = 1
    let last = await replica.status().lastIndex
    func body(_ payload: Bytes, _ change: (inout CallRequest) -> Void = { _ in }) -> Bytes {
      var request = request
      request.payload = payload
      change(&request)
      return request.encoded()
    }
    func note(_ count: Int) -> Bytes {
      CodableMachine<Ledger>.Command(AnyTypedCommand(Remote.Note(text: String(repeating: "x", count: count))))
        .encoded()
    }
    var unreadable = (0..<body(note(3)).count).map { Bytes(body(note(3)).prefix($0)) }
    unreadable += [3, 20_000, 80_000].flatMap { [body(note($0) + [0]), body(note($0).dropLast())] }
    unreadable += [body(note(3)) { $0.stamp.owner = 0 }, body(note(3)) { $0.stamp.session = 0 }]
    unreadable.append(body(CodableMachine<Ledger>.Command(AnyTypedCommand(TimerCommand())).encoded()))
    for bytes in unreadable { #expect(try client.ask(1, bytes) == .failure(.notExecuted(.unreadable))) }
    for count in [110_000, 300_000] {
      #expect(try client.ask(1, body(note(count))) == .failure(.notExecuted(.tooLarge)))
    }
    #expect(try client.ask(2, body(note(3))) == .failure(.notExecuted(.unreadable)))
    #expect(try client.ask(2, body(note(80_000))) == .failure(.notExecuted(.tooLarge)))
    #expect(try client.ask(99, [1, 2]) == .failure(.notExecuted(.notSupportedYet)))
    let negative = CodableMachine<Ledger>.Command(AnyTypedCommand(Remote.Deposit(to: 1, amount: -1)))
      .encoded()
    #expect(try client.ask(1, body(negative)) == .failure(.invalid("NegativeAmount()")))
    #expect(await replica.status().lastIndex == last)
    #expect(try client.ask(1, body(note(3))) == client.ask(1, body(note(3))))
    #expect(try await replica.read(Remote.Notes()) == ["xxx"])
    var (random, accepted) = (RandomSource(seed: 1), 1)
    for sequence: UInt64 in 2...200 {
      var damaged = note(3)
      damaged[.random(in: damaged.indices, using: &random)] = .random(in: 0...255, using: &random)
      let answer = try client.ask(1, body(damaged) { $0.stamp.sequence = sequence })
      if case .success = answer {
        accepted += 1
      } else {
        #expect(answer == .failure(.notExecuted(.unreadable)))
      }
    }
    #expect(try await replica.read(Remote.Notes()).count == accepted)
    let later = try RawClient(to: replica.address, preface: [0xF3, 0x52, 0x43, 2]).answer()
    #expect(later == .failure(.refused("it doesn't speak this version of the protocol of ReplicaClient")))
    await replica.stop()
  }
}
