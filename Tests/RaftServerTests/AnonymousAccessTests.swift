import RaftCore
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftReplica
@testable import RaftServer
@testable import RaftTransport

private struct Switch: StateMachine {
  mutating func apply(_ command: Bool, at context: ApplyContext) -> Bool { command }
  func read(_ query: Void) -> Bool { true }
  func snapshot(into writer: inout SnapshotWriter) {}
  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {}
}

@Suite("Who is served without a login")
struct AnonymousAccessTests {
  private static let sources: [(name: Character, source: ClientSource)] = [
    ("L", .local), ("T", .trusted), ("O", [.member, .ownMachine]), ("M", .member), ("C", .certified),
    ("S", []),
  ]

  private static func access(_ facts: String) -> AnonymousAccess {
    var users = AnonymousAccess.Users()
    (users.exist, users.hasAdministrator) = (facts.contains("users"), facts.contains("admin"))
    users.isDefaultExplicit = facts.contains("explicit")
    return AnonymousAccess(
      hasKey: facts.contains("key"), users: facts.contains("unknown") ? nil : users,
      lost: facts.contains("lost-login") ? .login : facts.contains("lost") ? .users : nil)
  }

  @Test(
    "these are served, see pages, and may add the first admin",
    arguments: [
      ("", ["LTOMC", "LTOMC", "LO"]), ("key", ["LTC", "LTC", ""]), ("users", ["LT", "LT", "LO"]),
      ("key users", ["LT", "LT", ""]), ("users admin", ["LT", "LT", ""]),
      ("users admin explicit", ["LTOMCS", "LT", ""]), ("key users admin explicit", ["LTOMCS", "LT", ""]),
      ("unknown", ["LTOMC", "LTOMC", ""]), ("key unknown", ["LTC", "LTC", ""]), ("lost", ["LT", "LT", "LO"]),
      ("lost-login", ["", "", "LO"]), ("key lost-login", ["", "", ""]),
      ("lost-login users admin", ["", "", ""]),
    ])
  func table(facts: String, expected: [String]) {
    let access = Self.access(facts)
    let questions: [(ClientSource) -> Bool] = [
      { access.refusal(of: $0) == nil }, { access.refusal(of: $0, isForPage: true) == nil },
      access.mayAddFirstAdministrator,
    ]
    #expect(
      questions.map { holds in String(Self.sources.filter { holds($0.source) }.map(\.name)) } == expected)
  }

  @Test("a node remembers few refused addresses, and not for long")
  func refusedClients() throws {
    var refused = RefusedClients()
    let addresses = try (1...100).map { try #require(IPAddress("10.0.0.\($0)")) }
    for address in addresses + addresses.suffix(2) { refused.note(address, at: 5) }
    #expect(refused.addresses(at: 5) == Array(addresses.suffix(RefusedClients.countMax)))
    #expect(refused.addresses(at: 5 + RefusedClients.lifetimeMilliseconds).isEmpty)
  }

  @Test("an invalid network is an invalid option")
  func option() {
    var options = ReplicaOptions()
    options.trustedNetworks = ["10.0.0.0/24", "db1"]
    let error = #expect(throws: ReplicaOptionsError.self) { try options.validated() }
    #expect(error?.description.hasPrefix("trustedNetworks: 'db1' is no IP address") == true)
  }

  @Test("an embedded replica serves strangers and foreign host names only its probes", .realTime)
  func embedded() async throws {
    var options = ReplicaOptions()
    (options.servesOperators, options.trustedNetworks) = (true, ["10.8.0.0/24", "fd00:8::/32"])
    let endpoint = try Endpoint(reservedAddress())
    let source = Mutex("")
    // Each connection counts as one from `source`, and is then left to the operators' server.
    let replica = try await Replica.start(
      Switch(), at: endpoint.description, store: .memory(), options: options
    ) {
      _, connection, _ in
      connection.remoteIP = IPAddress(source.withLock { $0 })
      return nil
    }
    try await replica.ready()
    func ask(_ request: String) throws -> String {
      let stream = try BlockingStream(host: endpoint.host, port: endpoint.port, .each(milliseconds: 30_000))
      try stream.write(Bytes(request.utf8))
      return String(decoding: try stream.read(), as: UTF8.self)
    }
    func serves(_ path: String, as host: String) throws -> Bool {
      try ask("GET \(path) HTTP/1.1\r\nHost: \(host)\r\n\r\n").hasPrefix("HTTP/1.1 200 ")
    }
    let served = ["127.0.0.1", "::1", "10.8.0.5", "::ffff:10.8.0.5", "fd00:8::5"]
    for address in served + ["10.9.0.7", "::ffff:10.9.0.7", "fd00:9::7"] {
      source.withLock { $0 = address }
      let isServed = served.contains(address)
      #expect(try ask(#"{"type":"snapshot"}"#).contains("to trustedNetworks") != isServed, "\(address)")
      #expect(try serves("/metrics", as: "localhost") == isServed, "\(address)")
      #expect(
        try !serves("/health", as: "rebound.example.com") && serves("/livez", as: "rebound.example.com"))
    }
    #expect(await replica.status().refusedAddresses == ["10.9.0.7", "fd00:9::7"])
    await replica.stop()
  }
}
