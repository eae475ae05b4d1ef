import RaftCore
import Testing

@testable import RaftKV

@Suite("Reports of delivered messages")
struct DeliveryTests {
  /// A publisher's node, and a peer with subscribers.
  private final class Pair {
    let publisher = PeerPubSubDeliveryWaiters()
    let subscriber = PubSubDeliveryHistory()
    let peer = NodeID(2)
    var now: UInt64 = 0
    var delivered: UInt64 = 0
    var tallies: [UInt64: PubSubDeliveryTally] = [:]

    init() {
      publisher.send = { [unowned self] query, _ in subscriber.take(query, from: NodeID(1)) }
      subscriber.send = { [unowned self] report, _ in publisher.take(report, from: peer, at: now) }
      subscriber.deliveredThrough = { [unowned self] in delivered }
    }

    func ask(_ revision: UInt64, isSubscribed: Bool = true) -> Bool {
      var audience = PubSubDeliveringNodes()
      if isSubscribed { audience.subscribed = [peer] } else { audience.changing = [peer] }
      defer { publisher.flush(at: now) }
      return publisher.ask(audience, about: revision, begunAt: now, now: now) { [unowned self] in
        tallies[revision] = $0
      }
    }

    func deliver(through revision: UInt64) {
      delivered = revision
      subscriber.answerQueries()
    }
  }

  @Test("a lagging node keeps only the newest queries that fit its memory")
  func longQueries() {
    let node = PubSubDeliveryHistory()
    var answered: [UInt64] = []
    node.send = { report, _ in answered.append(report.query.sentAt) }
    for (time, count) in [30_000, 30_000, 30_000, 100_000].enumerated() {
      node.take(
        PubSubDeliveryQuery(sentAt: UInt64(time), revisions: Array(repeating: 1, count: count)),
        from: NodeID(1))
      #expect(node.queryBytes <= PubSubDeliveryHistory.queryBytesMax)
    }
    node.answerQueries()
    #expect(answered == [1, 2] && node.queryBytes == 0)
  }

  @Test(
    "each publisher learns its deliveries, whichever node is ahead", arguments: 1...10 as ClosedRange<UInt64>)
  func counts(seed: UInt64) {
    var random = RandomSource(seed: seed)
    let pair = Pair()
    let counts = (0...50).map { _ in Int(random.next() % 3) }
    var asked: UInt64 = 0
    while asked < 50 || pair.delivered < 50 {
      if random.next() % 2 == 0, asked < 50 {
        asked += 1
        #expect(pair.ask(asked))
      } else if pair.delivered < 50 {
        let revision = pair.delivered + 1
        for channel: UInt64 in [7, 8, 7] {
          pair.subscriber.note(counts[Int(revision)], on: channel, at: revision)
        }
        pair.deliver(through: revision)
      }
    }
    pair.deliver(through: 50)
    for revision in 1...50 { #expect(pair.tallies[UInt64(revision)]?.count(on: 7) == counts[revision]) }
  }

  @Test("a slow peer is awaited again only after a prompt report")
  func slowPeer() {
    let pair = Pair()
    #expect(pair.ask(1))
    pair.now = PeerPubSubDeliveryWaiters.timeout
    pair.publisher.beat(at: pair.now)
    #expect(pair.tallies[1]?.peers == [])
    pair.deliver(through: 1)
    #expect(!pair.ask(2))
    pair.deliver(through: 2)
    #expect(pair.ask(3))
    pair.publisher.drop(pair.peer)
    #expect(pair.tallies[3]?.peers == [])
  }

  @Test("a distant peer is awaited only for its own subscribers")
  func distantPeer() {
    let pair = Pair()
    #expect(pair.ask(1, isSubscribed: false))
    pair.now = 100
    pair.deliver(through: 1)
    #expect(!pair.ask(2, isSubscribed: false))
    #expect(pair.ask(3))
  }

  @Test("a peer that has forgotten a delivery doesn't count as having reported")
  func forgotten() {
    let pair = Pair()
    for revision in 1...UInt64(PubSubDeliveryHistory.deliveriesMax + 1) {
      pair.subscriber.note(1, on: 7, at: revision)
    }
    #expect(pair.ask(1) && pair.ask(2))
    pair.deliver(through: .max)
    #expect(pair.tallies[1]?.peers == [] && pair.tallies[2]?.peers == [pair.peer])
  }

  @Test("a report survives its encoding, and no truncated one is accepted")
  func coding() throws {
    let report = PubSubDeliveryReport(
      query: PubSubDeliveryQuery(sentAt: 1, revisions: [2, 3]), forgottenThrough: 1,
      deliveries: [PubSubDeliveryCount(revision: 2, channel: 4, count: 5)])
    let bytes = report.encoded()
    #expect(try PubSubDeliveryReport(decoding: bytes) == report)
    for end in bytes.indices {
      #expect(throws: MalformedBytes.self) { try PubSubDeliveryReport(decoding: Bytes(bytes[..<end])) }
    }
  }
}
