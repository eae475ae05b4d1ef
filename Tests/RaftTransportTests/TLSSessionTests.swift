import RaftCOpenSSL
import RaftCore
import RaftTestSupport
import Testing

@testable import RaftTransport

/// Two sessions that communicate without a socket.
struct SessionPair {
  let dialer: TLSSession
  let acceptor: TLSSession

  init(_ dialing: TLSContext, _ accepting: TLSContext, host: String? = "10.0.0.1") {
    dialer = TLSSession(dialing, .dialing(host: host))
    acceptor = TLSSession(accepting, .accepting)
  }

  /// Runs the handshake until it ends or fails, in pieces of `bytes`.
  func shakeHands(inChunksOf bytes: Int = .max) {
    dialer.shakeHands()
    for _ in 0..<10 {
      carry(from: dialer, to: acceptor, bytes)
      carry(from: acceptor, to: dialer, bytes)
    }
  }

  private func carry(from sender: TLSSession, to receiver: TLSSession, _ limit: Int) {
    var rest = sender.takeOutput()[...]
    while !rest.isEmpty {
      Bytes(rest.prefix(limit)).withUnsafeBytes { receiver.feed($0) }
      receiver.shakeHands()
      rest = rest.dropFirst(limit)
    }
  }

  var isEstablished: Bool { dialer.isEstablished && acceptor.isEstablished }
}

extension TLSSession {
  func read(_ bytes: Bytes) -> Bytes { bytes.withUnsafeBytes { read($0) } }
}

@Suite("Encrypted sessions")
struct TLSSessionTests {
  static let hosts = ["10.0.0.1", "node-1.example"]

  @Test(
    "are established with pieces of any size, and carry any number of bytes", .tags(.slow),
    arguments: [1, 7, 16_384])
  func pieces(_ size: Int) throws {
    let key = try ClusterKey()
    let pair = SessionPair(try key.context(hosts: ["10.0.0.2"]), try key.context(hosts: Self.hosts))
    pair.shakeHands(inChunksOf: size)
    #expect(pair.isEstablished)
    #expect(pair.acceptor.certificate?.covers("10.0.0.2") == true)
    #expect(pair.acceptor.certificate?.covers("10.0.0.3") == false)
    #expect(pair.dialer.certificate?.covers("node-1.example") == true)
    var random = TestRandom(seed: 1)
    for count in [1, 100, 16_384, 16_385, 300_000] {
      let sent = (0..<count).map { _ in UInt8.random(in: 0...255, using: &random) }
      let sealed = pair.dialer.write(sent)
      var received = Bytes()
      var rest = sealed[...]
      while !rest.isEmpty {
        received += pair.acceptor.read(Bytes(rest.prefix(max(size, 1_000))))
        rest = rest.dropFirst(max(size, 1_000))
      }
      #expect(received == sent)
    }
    pair.dialer.end()
    #expect(pair.acceptor.read(pair.dialer.takeOutput()).isEmpty)
    #expect(pair.acceptor.hasInputEnded)
    #expect(pair.acceptor.failure == nil)
  }

  @Test("can still be used while the process exits")
  func exiting() async {
    await #expect(processExitsWith: .success) {
      // Handlers run in reverse order, so this one follows any that the next line registers.
      atexit { _Exit(OPENSSL_init_crypto(0, nil) == 1 ? 0 : 1) }
      _ = try ClusterKey()
    }
  }

  @Test("end if a client announces a long first message, before allocating any memory for it")
  func longFirstMessage() throws {
    let session = TLSSession(try ClusterKey().context(hosts: Self.hosts), .accepting)
    for byte in [0x16, 3, 1, 0x40, 0, 1, 1, 0xFF, 0xB8] as Bytes {
      [byte].withUnsafeBytes { session.feed($0) }
      session.shakeHands()
    }
    #expect(session.failure == "its first message is too long")
    #expect(session.pointer == nil)
  }

  @Test("support certificates for hosts with names of any length")
  func longHost() throws {
    let host = String(repeating: "a", count: 60) + ".namespace.svc.cluster.local"
    let pair = SessionPair(
      try ClusterKey().context(hosts: [host]), try ClusterKey().context(hosts: [host]), host: host)
    pair.shakeHands()
    #expect(!pair.isEstablished, "they have different keys")
  }

  @Test("end if a byte was changed in transit")
  func changedByte() throws {
    let key = try ClusterKey()
    let pair = SessionPair(try key.context(hosts: []), try key.context(hosts: Self.hosts))
    pair.shakeHands()
    var sealed = pair.dialer.write(Bytes("color".utf8))
    sealed[sealed.count - 1] ^= 1
    #expect(pair.acceptor.read(sealed).isEmpty)
    #expect(pair.acceptor.failure != nil)
    #expect(pair.acceptor.write([1]).isEmpty)
  }

  @Test("end if the other side renews its keys constantly, but not if it does so occasionally")
  func newKeys() throws {
    let key = try ClusterKey()
    let pair = SessionPair(try key.context(hosts: []), try key.context(hosts: Self.hosts))
    pair.shakeHands()
    let pointer = try #require(pair.dialer.pointer)
    func renew() -> Bytes {
      SSL_key_update(pointer, SSL_KEY_UPDATE_REQUESTED)
      SSL_do_handshake(pointer)
      return pair.dialer.takeOutput()
    }
    for _ in 0..<100 {
      #expect(pair.acceptor.read(renew()).isEmpty)
      #expect(pair.acceptor.read(pair.dialer.write([1])) == [1])
      #expect(pair.dialer.read(pair.acceptor.write([2])) == [2])
    }
    for _ in 0..<40 { _ = pair.acceptor.read(renew()) }
    #expect(pair.acceptor.failure?.contains("too many TLS key updates") == true)
  }

  @Test("are rejected for a node with another cluster's key, and both sides report why")
  func otherKey() throws {
    let pair = SessionPair(
      try ClusterKey().context(hosts: ["10.0.0.2"]), try ClusterKey().context(hosts: Self.hosts))
    pair.shakeHands()
    #expect(pair.dialer.failure?.contains("another cluster's key") == true)
    #expect(pair.acceptor.failure?.contains("unknown CA") == true, "\(pair.acceptor.failure ?? "")")
  }

  @Test("are rejected for a certificate for another host, an expired or revoked one, or a client's")
  func certificates() throws {
    let key = try ClusterKey()
    let good = try key.context(hosts: ["10.0.0.2"])
    func failure(_ certificate: Bytes, revoked: Bytes = []) throws -> (dialer: String?, acceptor: String?) {
      let shown = try TLSContext(certificate: certificate, authority: try key.authorities)
      let dialing = try TLSContext(
        certificate: try key.issue(nodeAt: ["10.0.0.2"], days: 1), authority: try key.authorities,
        revoked: try RevokedCertificates(revoked))
      let accepted = SessionPair(dialing, shown)
      accepted.shakeHands()
      let dialed = SessionPair(shown, dialing, host: "10.0.0.2")
      dialed.shakeHands()
      return (accepted.dialer.failure, dialed.acceptor.failure)
    }
    let other = try failure(try key.issue(nodeAt: ["10.0.0.9"], days: 1))
    #expect(other.dialer == "its certificate is for IP Address:10.0.0.9, not for 10.0.0.1")
    #expect(other.acceptor == nil)
    let ended = try failure(try key.issue(nodeAt: Self.hosts, days: -1))
    #expect(ended.dialer?.contains("expired on") == true)
    #expect(ended.acceptor?.contains("expired on") == true)
    let stolen = try key.issue(nodeAt: Self.hosts, days: 1)
    let revoked = try failure(stolen, revoked: try key.issue(nodeAt: Self.hosts, days: 1) + stolen)
    #expect(revoked.dialer == "its certificate '10.0.0.1' was revoked")
    #expect(revoked.acceptor == "its certificate '10.0.0.1' was revoked")
    let client = try failure(try key.issue(client: "app", days: 1))
    #expect(client.dialer?.contains("'app'") == true)
    #expect(client.acceptor == nil)
    #expect(good.certificate?.isForNodes == true)
  }

  @Test("start for clients that have no certificate, and know the authority")
  func withoutCertificate() throws {
    let key = try ClusterKey()
    let pair = SessionPair(
      try TLSContext(authority: try key.authorities), try key.context(hosts: Self.hosts))
    pair.shakeHands()
    #expect(pair.isEstablished && pair.acceptor.certificate == nil)
  }

  @Test("start whichever side already has the new key, and whichever has retired the old one")
  func renewal() throws {
    let first = try ClusterKey()
    let second = try ClusterKey(try first.renewed().text)
    let third = try second.retired()
    #expect(throws: TLSError.self) { try second.renewed() }
    #expect(throws: TLSError.self) { try first.retired() }
    for (dialing, accepting, isFine) in [
      (first, second, true), (second, first, true), (second, second, true), (second, third, true),
      (third, second, true), (third, third, true), (first, third, false), (third, first, false),
    ] {
      let pair = SessionPair(try dialing.context(hosts: []), try accepting.context(hosts: Self.hosts))
      pair.shakeHands()
      #expect(pair.isEstablished == isFine, "\(pair.dialer.failure ?? "")")
      // Existing sessions are checked again, by the same rule.
      if isFine { #expect(pair.acceptor.objection(under: try accepting.context(hosts: [])) == nil) }
    }
    let old = SessionPair(try first.context(hosts: []), try second.context(hosts: Self.hosts))
    old.shakeHands()
    #expect(old.acceptor.objection(under: try third.context(hosts: [])) != nil)
  }

  @Test("end if an authority between the node and the trusted one is revoked")
  func revokedAuthority() throws {
    let first = try ClusterKey()
    let second = try first.renewed()
    let pair = SessionPair(try second.context(hosts: []), try first.context(hosts: Self.hosts))
    pair.shakeHands()
    #expect(pair.isEstablished)
    // The authority, both self-signed and signed by the former one.
    let bridge = try PEM.read(try second.text).certificates[1]
    let stricter = try first.context(hosts: Self.hosts, revoked: try RevokedCertificates(bridge.pem))
    #expect(pair.acceptor.objection(under: stricter)?.contains("\(bridge), which was revoked") == true)
    let again = SessionPair(try second.context(hosts: []), stricter)
    again.shakeHands()
    #expect(again.acceptor.failure == "its certificate \(bridge) was revoked")
  }

  @Test("fail with a listener that does not speak TLS")
  func noTLS() throws {
    let key = try ClusterKey()
    let dialer = TLSSession(try key.context(hosts: []), .dialing(host: nil))
    dialer.shakeHands()
    Bytes("raftnode: no\n".utf8).withUnsafeBytes { dialer.feed($0) }
    dialer.shakeHands()
    #expect(dialer.failure?.contains("does not speak TLS") == true)
  }

  @Test("need a readable key and certificates that match each other")
  func files() throws {
    let key = try ClusterKey()
    let own = try key.issue(nodeAt: ["10.0.0.1"], days: 1)
    let authorities = try key.authorities
    let stranger = try PEM.read(try ClusterKey().issue(nodeAt: ["10.0.0.1"], days: 1)).certificates[0].pem
    var damaged = own
    damaged[damaged.count / 2] = UInt8(ascii: "!")
    for certificate in [[], authorities, damaged, stranger + (try PrivateKey().pem), own + own] {
      #expect(throws: TLSError.self) { try TLSContext(certificate: certificate, authority: authorities) }
    }
    #expect(throws: TLSError.self) { try TLSContext(certificate: own, authority: []) }
    #expect(throws: TLSError.self) { try ClusterKey(own) }
    #expect(throws: TLSError.self) { try ClusterKey(authorities) }
  }
}
