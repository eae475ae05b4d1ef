import Foundation
import RaftCore
import RaftTestSupport
import Testing

@testable import RaftTransport

/// A client with encryption.
final class SecureClient {
  private let client: RawClient
  private let session: TLSSession

  init(_ endpoint: Endpoint, _ context: TLSContext) throws {
    client = try RawClient(endpoint)
    session = TLSSession(context, .dialing(host: nil))
    while !session.isEstablished {
      session.shakeHands()
      let output = session.takeOutput()
      if !output.isEmpty { try client.send(output) }
      if let failure = session.failure { throw TLSError(failure) }
      guard !session.isEstablished else { break }
      let answer = try client.receive(16_384)
      guard !answer.isEmpty else { throw TLSError("it closed the connection") }
      answer.withUnsafeBytes { session.feed($0) }
    }
  }

  func send(_ bytes: Bytes) throws { try client.send(session.write(bytes)) }

  /// Ends the client's output. It can still receive.
  func endOutput() throws {
    session.end()
    try client.send(session.takeOutput())
  }

  /// Receives everything until the end.
  func receiveAll() throws -> Bytes { session.read(try client.receiveAll()) }
}

@Suite("Encrypted connections", .realTime)
struct SecureLinkTests {
  private func security(_ key: ClusterKey) throws -> TransportSecurity {
    TransportSecurity(try key.context(hosts: ["127.0.0.1"]))
  }

  @Test("carry frames between nodes that have the same key")
  func links() async throws {
    let key = try ClusterKey()
    let (one, two) = (try TestNode(1, security: security(key)), try TestNode(2, security: security(key)))
    one.connect(to: two)
    await one.waitForLinks(to: two)
    let large = Bytes(repeating: 7, count: 1 << 20)
    one.send([1, 2, 3], to: two)
    one.send(large, to: two)
    await two.wait(for: .received([1, 2, 3], from: one.me.node))
    await two.wait(for: .received(large, from: one.me.node))
    // A new key that trusts the former one keeps the connections open, and a foreign one closes them.
    let renewed = try key.renewed()
    let (soft, hard) = (try security(renewed), try security(try ClusterKey()))
    two.loop.run { two.transport.protect(by: soft) }
    one.send([4], to: two)
    await two.wait(for: .received([4], from: one.me.node))
    two.loop.run { two.transport.protect(by: hard) }
    await two.wait { $0.contains(.inboundDown(one.me.node, .consensus)) }
    await one.stop()
    await two.stop()
  }

  @Test("are rejected for nodes without the key, with another one, or in plain text")
  func foreignNodes() async throws {
    let key = try ClusterKey()
    let node = try TestNode(1, security: security(key))
    let other = try TestNode(2, security: security(try ClusterKey()))
    let plain = try TestNode(3)
    other.connect(to: node)
    await other.wait { $0.contains { "\($0)".contains("which is not trusted here") } }
    plain.connect(to: node)
    await plain.wait(for: .refused(.notProven, by: node.address))
    await node.wait(for: .refusedInbound(.notProven, address: plain.address))
    node.connect(to: plain)
    await node.wait { $0.contains { "\($0)".contains("does not speak TLS") } }
    await other.stop()
    await plain.stop()
    await node.stop()
  }

  @Test(
    "require a node's certificate for its address, and not one of a client",
    arguments: ["10.9.9.9", nil])
  func certificates(_ host: String?) async throws {
    let key = try ClusterKey()
    let node = try TestNode(1, security: security(key))
    let certificate =
      try host.map { try key.issue(nodeAt: [$0], days: 1) } ?? key.issue(client: "app", days: 1)
    let wrong = try TestNode(
      2,
      security: TransportSecurity(try TLSContext(certificate: certificate, authority: try key.authorities)))
    wrong.connect(to: node)
    await wrong.wait(for: .refused(.notProven, by: node.address))
    await wrong.stop()
    await node.stop()
  }

  @Test("to a node are closed if its certificate is revoked before they are encrypted")
  func revokedMeanwhile() async throws {
    let key = try ClusterKey()
    let node = try TestNode(1, security: security(key))
    let endpoint = try reservedEndpoint()
    let listener = try RawListener(endpoint)
    let stolen = try key.issue(nodeAt: ["127.0.0.1"], days: 1)
    let context = try TLSContext(certificate: stolen, authority: try key.authorities)
    let stricter = TransportSecurity(
      try key.context(hosts: ["127.0.0.1"], revoked: try RevokedCertificates(stolen)))
    node.loop.run { node.transport.setPeers([endpoint.description]) }
    try await onThread {
      let peer = try listener.accept()
      let message = try peer.receive(16_384)
      node.loop.run { node.transport.protect(by: stricter) }
      let session = TLSSession(context, .accepting)
      message.withUnsafeBytes { session.feed($0) }
      session.shakeHands()
      try peer.send(session.takeOutput())
      _ = try peer.receiveAll()
    }
    #expect(node.loop.run { node.events.contains { "\($0)".contains("was revoked") } })
    await node.stop()
  }

  @Test("serve clients like plain ones, and plain ones are rejected unless allowed")
  func clients() async throws {
    let key = try ClusterKey()
    let node = try TestNode(1, security: security(key))
    let large = Bytes(repeating: 65, count: 3_000_000)
    let context = try key.context(hosts: [])
    let answer = try await onThread {
      let client = try SecureClient(node.endpoint, context)
      try client.send(Bytes(large.prefix(200_000)))
      try client.endOutput()
      return try client.receiveAll()
    }
    #expect(answer == Bytes(large.prefix(200_000)))
    let refused = try await onThread {
      let client = try RawClient(node.endpoint)
      try client.send("hello")
      return try client.receiveAll()
    }
    #expect(refused.isEmpty)
    var open = try security(key)
    open.plainClients = .local
    node.loop.run { [open] in node.transport.protect(by: open) }
    let plain = try await onThread {
      let client = try RawClient(node.endpoint)
      try client.send("hello")
      client.endOutput()
      return try client.receiveAll()
    }
    #expect(plain == Bytes("hello".utf8))
    await node.stop()
  }

  /// The first message of a handshake, as any eavesdropper could record it.
  private func recordedMessage() throws -> Bytes {
    let session = TLSSession(try ClusterKey().context(hosts: []), .dialing(host: nil))
    session.shakeHands()
    return session.takeOutput()
  }

  @Test("are established even while many strangers start handshakes")
  func manyHandshakes() async throws {
    let key = try ClusterKey()
    var options = TransportOptions()
    options.encryptionMillisecondsMax = 60_000
    let node = try TestNode(1, options: options, security: security(key))
    let (context, message) = (try key.context(hosts: []), try recordedMessage())
    let answer = try await onThread {
      let strangers = try (0..<900).map { _ in
        let stranger = try RawClient(node.endpoint)
        try stranger.send(message)
        return stranger
      }
      defer { withExtendedLifetime(strangers) {} }
      let client = try SecureClient(node.endpoint, context)
      try client.send(Bytes("hello".utf8))
      try client.endOutput()
      return try client.receiveAll()
    }
    #expect(answer == Bytes("hello".utf8))
    await node.stop()
  }

  @Test("are closed if their handshake never finishes")
  func unfinishedHandshake() async throws {
    var options = TransportOptions()
    options.encryptionMillisecondsMax = 50
    let node = try TestNode(1, options: options, security: security(try ClusterKey()))
    let message = try recordedMessage()
    let isClosed = try await onThread {
      let stranger = try RawClient(node.endpoint)
      try stranger.send(message)
      _ = try stranger.receiveAll()
      return true
    }
    #expect(isClosed)
    await node.stop()
  }
}
