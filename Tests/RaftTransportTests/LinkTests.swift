import RaftCore
import RaftTransport
import Testing

private let timing = LinkTiming(reconnectMin: 20, reconnectMax: 1_000, connectMax: 300, handshakeMax: 500)

private func bytes(_ write: (inout ByteWriter) -> Void) -> Bytes {
  var writer = ByteWriter()
  write(&writer)
  return writer.bytes
}

@Suite("Back-off delays")
struct BackoffTests {
  @Test("delays double up to the limit, are randomized by up to half, and can be reset")
  func delays() {
    var backoff = Backoff(millisecondsMin: 20, millisecondsMax: 1_000, seed: 1)
    for _ in 0..<2 {
      for ceiling in [20, 40, 80, 160, 320, 640, 1_000, 1_000, 1_000] as [UInt64] {
        #expect((ceiling / 2...ceiling).contains(backoff.next()))
      }
      backoff.reset()
    }
    #expect((500...1_000).contains(backoff.nextLongest()))
  }

  @Test("equal seeds give equal sequences, and different seeds different ones")
  func seeds() {
    func sequence(_ seed: UInt64) -> [UInt64] {
      var backoff = Backoff(millisecondsMin: 20, millisecondsMax: 1_000, seed: seed)
      return (0..<20).map { _ in backoff.next() }
    }
    #expect(sequence(7) == sequence(7))
    #expect(sequence(7) != sequence(8))
  }
}

@Suite("Outbound links: the dialing side")
struct OutboundLinkTests {
  private let me = identity(node: 1, cluster: 5, address: "10.0.0.1:5000")
  private let other = identity(node: 2, cluster: 5, address: "10.0.0.2:5000")
  private var link: OutboundLink
  private var effects: [OutboundLink.Effect] = []

  init() {
    link = OutboundLink(
      hello: Hello(identity: me, trafficClass: .consensus), timing: timing, seed: 4, now: 1_000)
  }

  private mutating func take() -> [OutboundLink.Effect] {
    defer { effects = [] }
    return effects
  }

  private func welcome(from identity: LocalIdentity) -> Bytes {
    bytes {
      Welcome(identity: identity, chosenVersion: 2, chosenFeatures: 0)
        .writeFrame(answering: link.hello, into: &$0)
    }
  }

  private mutating func connect(at now: UInt64) {
    link.advance(to: now, into: &effects)
    #expect(take() == [.connect])
    link.connected(at: now, into: &effects)
    #expect(take() == [.send(bytes { link.hello.writeFrame(into: &$0) })])
  }

  private mutating func establish(at now: UInt64) {
    connect(at: now)
    link.received(welcome(from: other), at: now, into: &effects)
    #expect(take() == [.established(Welcome(identity: other, chosenVersion: 2, chosenFeatures: 0))])
    #expect(link.isEstablished)
    #expect(link.nextDeadline == nil)
  }

  @Test("it dials at once, sends a hello, and is established by the welcome")
  mutating func establishes() {
    #expect(link.nextDeadline == 1_000)
    establish(at: 1_000)
  }

  @Test("the welcome may arrive in pieces")
  mutating func welcomeInChunks() {
    connect(at: 1_000)
    for byte in welcome(from: other) {
      #expect(!link.isEstablished)
      link.received([byte], at: 1_001, into: &effects)
    }
    #expect(link.isEstablished)
  }

  @Test("a failed attempt is repeated, after a longer delay each time")
  mutating func backsOff() {
    var now: UInt64 = 1_000
    for ceiling in [20, 40, 80, 160, 320, 640, 1_000, 1_000] as [UInt64] {
      link.advance(to: now, into: &effects)
      #expect(take() == [.connect])
      link.closed("refused", at: now, into: &effects)
      #expect(take() == [.failed(reason: "refused")])
      let next = link.nextDeadline ?? 0
      #expect((now + ceiling / 2...now + ceiling).contains(next))
      link.advance(to: next - 1, into: &effects)
      #expect(take() == [])
      now = next
    }
  }

  @Test("a connection that is not established by its deadline is abandoned, and dialed again at once")
  mutating func connectDeadline() {
    var now: UInt64 = 1_000
    for attempt in 1...20 {
      let limit: UInt64 = attempt % 4 == 0 ? 1_200 : 300
      link.advance(to: now, into: &effects)
      #expect(take() == [.connect])
      link.dialed(at: now)
      #expect(link.nextDeadline == now + limit)
      link.advance(to: now + limit, into: &effects)
      #expect(take() == [.failed(reason: "no connection within \(limit) ms"), .close])
      link.closed("late news", at: now + limit + 1, into: &effects)
      #expect(take() == [])
      #expect(link.nextDeadline == now + limit + 20)
      now += limit + 20
    }
  }

  @Test("the time to resolve a name does not count as time to connect")
  mutating func slowNames() {
    link.advance(to: 1_000, into: &effects)
    #expect(link.nextDeadline == 1_500)
    link.dialed(at: 1_499)
    #expect(link.nextDeadline == 1_799)
    link = OutboundLink(
      hello: Hello(identity: me, trafficClass: .consensus), timing: timing, seed: 4, now: 1_000)
    effects = []
    link.advance(to: 1_000, into: &effects)
    link.advance(to: 1_500, into: &effects)
    #expect(take() == [.connect, .failed(reason: "name resolution timed out after 500 ms"), .close])
  }

  @Test("a handshake without a reply is abandoned at its deadline")
  mutating func handshakeDeadline() {
    connect(at: 1_000)
    #expect(link.nextDeadline == 1_500)
    link.advance(to: 1_500, into: &effects)
    #expect(take() == [.failed(reason: "no answer to the handshake within 500 ms"), .close])
  }

  @Test("a link that worked is dialed again soon, and one that broke at once keeps backing off")
  mutating func lost() {
    establish(at: 1_000)
    link.closed("reset", at: 5_000, into: &effects)
    #expect(take() == [.lost(reason: "reset")])
    #expect(!link.isEstablished)
    #expect((5_010...5_020).contains(link.nextDeadline ?? 0))
    establish(at: 5_020)
    link.closed("reset", at: 5_021, into: &effects)
    #expect(take() == [.lost(reason: "reset")])
    #expect((5_041...5_061).contains(link.nextDeadline ?? 0))
  }

  @Test(
    "a link with a long back-off dials soon after the other side has connected, and then backs off further")
  mutating func called() {
    var now: UInt64 = 1_000
    var waits: [UInt64] = []
    for attempt in 0..<12 {
      link.advance(to: now, into: &effects)
      #expect(take() == [.connect])
      link.closed("refused", at: now, into: &effects)
      effects = []
      if attempt == 10 { link.heardFrom(at: now) }
      let next = link.nextDeadline ?? now
      waits.append(next - now)
      now = next
    }
    #expect(waits[9] >= 500)
    #expect(waits[10] == 20)
    #expect(waits[11] >= 500)
    // A link that is being established, or is established, is left alone.
    link.advance(to: now, into: &effects)
    let deadline = link.nextDeadline
    link.heardFrom(at: now)
    #expect(link.nextDeadline == deadline)
  }

  @Test("a rejection is reported, and the next attempt waits for long")
  mutating func refused() {
    connect(at: 1_000)
    let refusal = Refusal(.wrongCluster, "go away")
    let answer = bytes { refusal.writeFrame(from: other, to: me.node, trafficClass: .consensus, into: &$0) }
    link.received(answer, at: 1_000, into: &effects)
    #expect(take() == [.refused(refusal), .close])
    #expect((1_500...2_000).contains(link.nextDeadline ?? 0))
  }

  @Test("a welcome from another cluster is rejected by the dialing side")
  mutating func judgesTheWelcome() {
    connect(at: 1_000)
    link.received(welcome(from: identity(node: 2, cluster: 6)), at: 1_000, into: &effects)
    guard case .refused(let refusal) = effects.first else { return #expect(Bool(false), "not refused") }
    #expect(refusal.code == .wrongCluster)
    #expect(effects.last == .close)
    #expect(!link.isEstablished)
  }

  @Test("an unreadable reply, and any data after the welcome, ends the link")
  mutating func violations() {
    connect(at: 1_000)
    link.received(Bytes("HTTP/1.1 400".utf8), at: 1_000, into: &effects)
    guard effects.count == 2, case .failed = effects[0] else { return #expect(Bool(false), "\(effects)") }
    #expect(take().last == .close)

    connect(at: link.nextDeadline ?? 0)
    link.received(welcome(from: other) + welcome(from: other), at: 3_000, into: &effects)
    guard effects.count == 3, case .lost = effects[1] else { return #expect(Bool(false), "\(effects)") }
    #expect(effects[2] == .close)
  }
}

@Suite("Inbound links: the accepting side")
struct InboundLinkTests {
  private let me = identity(node: 1, cluster: 5, address: "10.0.0.1:5000")
  private let other = identity(node: 2, cluster: 5, address: "10.0.0.2:5000")
  private var link: InboundLink
  private var effects: [InboundLink.Effect] = []

  init() { link = InboundLink(identity: me, frameBytesMax: 1 << 20, deadline: 2_000) }

  private mutating func take() -> [InboundLink.Effect] {
    defer { effects = [] }
    return effects
  }

  private func hello(_ identity: LocalIdentity) -> Bytes {
    bytes { Hello(identity: identity, trafficClass: .consensus).writeFrame(into: &$0) }
  }

  private mutating func establish() {
    link.received(hello(other), at: 0, into: &effects)
    let peer = RemotePeer(address: other.address, identity: other, version: 2, features: 0)
    guard effects.count == 2, case .send = effects[0] else { return #expect(Bool(false), "\(effects)") }
    #expect(take()[1] == .established(peer, .consensus))
    #expect(link.nextDeadline == nil)
  }

  private func message(to target: UInt64 = 1, from sender: UInt64 = 2, boot: UInt64 = 77) -> Bytes {
    let message = Message(from: NodeID(sender), to: NodeID(target), term: Term(1), body: .timeoutNow)
    return bytes { MessageCodec.writeFrame(message, boot: boot, into: &$0) }
  }

  /// Whether the link replied with `code`, reported a violation or a rejection, and closed.
  private func isRefused(_ code: Refusal.Code) -> Bool {
    guard effects.count == 3, case .send(let answer) = effects[0], effects[2] == .closeAfterFlush else {
      return false
    }
    guard let frame = try? onlyFrame(of: answer) else { return false }
    return (try? Refusal(frame))?.code == code
  }

  @Test("a hello is answered with a welcome, and from then on the link yields frames")
  mutating func establishes() throws {
    establish()
    link.received(message() + message(), at: 0, into: &effects)
    #expect(effects.count == 2)
    for effect in take() {
      guard case .frame(let frame) = effect else { return #expect(Bool(false), "\(effect)") }
      #expect(try MessageCodec.decode(frame).message.body == .timeoutNow)
    }
  }

  @Test("the hello and frames may arrive together, or byte by byte")
  mutating func pieces() {
    for byte in hello(other) + message() { link.received([byte], at: 0, into: &effects) }
    #expect(effects.count == 3)
    link = InboundLink(identity: me, frameBytesMax: 1 << 20, deadline: 2_000)
    effects = []
    link.received(hello(other) + message(), at: 0, into: &effects)
    #expect(effects.count == 3)
  }

  @Test(
    "each frame must arrive in full within its own deadline, however often a piece of it arrives")
  mutating func unfinishedFrame() {
    establish()
    let frame = message()
    link.received(Bytes(frame.prefix(10)), at: 1_000, into: &effects)
    link.received(Bytes(frame[10..<20]), at: 30_000, into: &effects)
    #expect(link.nextDeadline == 31_000)
    link.received(Bytes(frame[20...] + frame.prefix(5)), at: 30_500, into: &effects)
    #expect(link.nextDeadline == 60_500)
    #expect(take().count == 1)
    link.advance(to: 60_500, into: &effects)
    guard case .violation(let reason) = effects.first else { return #expect(Bool(false), "\(effects)") }
    #expect(reason.contains("did not arrive whole"))
  }

  @Test("a frame for another node is dropped and reported, and the link continues")
  mutating func misdirected() {
    establish()
    link.received(message(to: 9) + message(), at: 0, into: &effects)
    #expect(effects.first == .misdirected(target: NodeID(9)))
    guard effects.count == 2, case .frame = effects[1] else { return #expect(Bool(false), "\(effects)") }
  }

  @Test("a stranger's hello is rejected with a reason, and the connection closes")
  mutating func refused() {
    for (stranger, code) in [
      (identity(node: 2, cluster: 6), Refusal.Code.wrongCluster), (identity(node: 1, cluster: 5), .sameNode),
    ] {
      link = InboundLink(identity: me, frameBytesMax: 1 << 20, deadline: 2_000)
      effects = []
      link.received(hello(stranger) + message(), at: 0, into: &effects)
      #expect(isRefused(code))
    }
  }

  @Test("a stopping node rejects every hello")
  mutating func stopping() {
    link = InboundLink(identity: me, frameBytesMax: 1 << 20, deadline: 2_000, isStopping: true)
    link.received(hello(other), at: 0, into: &effects)
    #expect(isRefused(.stopping))
  }

  @Test("a hello in another frame version gets a reply in version 1 with the supported versions")
  mutating func otherVersion() {
    var newer = hello(other)
    newer[4] = 2
    link.received(newer, at: 0, into: &effects)
    #expect(isRefused(.incompatibleVersion))
  }

  @Test("anything but a hello, or no complete one before the deadline, ends the link")
  mutating func noHello() {
    link.received(message(), at: 0, into: &effects)
    #expect(isRefused(.malformed))

    link = InboundLink(identity: me, frameBytesMax: 1 << 20, deadline: 2_000)
    effects = []
    link.received(Bytes(hello(other).dropLast()), at: 0, into: &effects)
    link.advance(to: 1_999, into: &effects)
    #expect(take() == [])
    link.advance(to: 2_000, into: &effects)
    #expect(take() == [.violation("the peer handshake timed out"), .closeAfterFlush])
    link.received(message(), at: 0, into: &effects)
    #expect(take() == [])
  }

  @Test("a hello over the size limit is rejected based on its header")
  mutating func largeHello() {
    let header = FrameHeader(kind: .hello, trafficClass: .bulk, target: nil, sender: NodeID(2), boot: 1)
    let large = bytes { $0.writeFrame(header) { $0.writeRaw(Bytes(repeating: 0, count: 100_000)) } }
    link.received(Bytes(large[..<48]), at: 0, into: &effects)
    #expect(isRefused(.malformed))
  }

  @Test("a second hello, or a sender, boot number or class other than in the handshake, ends the link")
  mutating func violations() {
    let bulk = FrameHeader(
      kind: .message, trafficClass: .bulk, target: me.node, sender: other.node, boot: 77)
    let wrong = [
      message(from: 3), message(boot: 78), hello(other), bytes { $0.writeFrame(bulk) { _ in } },
      Bytes("nonsense".utf8),
    ]
    for frame in wrong {
      link = InboundLink(identity: me, frameBytesMax: 1 << 20, deadline: 2_000)
      effects = []
      establish()
      link.received(frame + message(), at: 0, into: &effects)
      guard effects.count == 2, case .violation = effects[0] else {
        return #expect(Bool(false), "\(effects)")
      }
      #expect(take()[1] == .closeAfterFlush)
    }
  }

  @Test("random bytes, and random changes to a valid stream, never trap")
  mutating func fuzz() {
    var random = TestRandom(seed: 21)
    let good = hello(other) + message() + messageSamples[6].frame() + message(to: 9)
    for _ in 0..<3_000 {
      link = InboundLink(identity: me, frameBytesMax: 1 << 16, deadline: 2_000)
      effects = []
      var stream = good
      for _ in 0..<Int.random(in: 0...3, using: &random) {
        stream[Int.random(in: 0..<stream.count, using: &random)] = UInt8.random(in: 0...255, using: &random)
      }
      var offset = 0
      while offset < stream.count {
        let end = min(stream.count, offset + Int.random(in: 1...200, using: &random))
        link.received(Bytes(stream[offset..<end]), at: 0, into: &effects)
        offset = end
      }
    }
  }
}
