import RaftServer
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplicaSupport

@Suite("The certificate of a ReplicaClient", .realTime, .timeLimit(.minutes(2)))
struct ClientCertificateTests {
  @Test("proposes commands, but can't manage the cluster or copy its state")
  func permissions() async throws {
    let key = try ClusterKey()
    var options = ReplicaOptions.steady
    (options.servesClients, options.servesOperators, options.clientNames) = (true, true, ["web"])
    let replica = try await Replica.start(
      Remote.Ledger(), at: "127.0.0.1:0", store: .memory(), options: options,
      security: TransportSecurity(key.context(hosts: ["127.0.0.1"])))
    let context = try TLSContext(certificate: key.issue(client: "web", days: 1), authority: key.authorities)
    let client = try await ReplicaClient<Remote.Ledger>(
      [replica.address], security: TransportSecurity(context))
    #expect(try await client.propose(Remote.Deposit(to: 1, amount: 2)) == 2)
    let endpoint = try Endpoint(replica.address)
    for type in ["member", "site", "transfer", "clock", "verify", "repair", "snapshot", "backup"] {
      let stream = try BlockingStream(host: endpoint.host, port: endpoint.port, .each(milliseconds: 30_000))
      try stream.encrypt(with: TLSSession(context, .dialing(host: endpoint.host)))
      try stream.write(Bytes(#"{"type":"\#(type)","action":"add"}"#.utf8))
      #expect(String(decoding: try stream.read(), as: UTF8.self).contains("forbidden"), "\(type)")
    }
    await client.close()
    await replica.stop()
  }
}
