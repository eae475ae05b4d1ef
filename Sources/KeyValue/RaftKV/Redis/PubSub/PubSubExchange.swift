import RaftCore
import RaftServer
import RaftTransport

/// The links and the timer of ``SubscriberCountBroadcaster``, ``PeerSubscriberCounts``, ``PubSubDeliveryHistory`` and
/// ``PeerPubSubDeliveryWaiters``. An idle node sends no frames.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class PubSubExchange: @unchecked Sendable {
  let ownCounts = SubscriberCountBroadcaster()
  let peerCounts = PeerSubscriberCounts()
  let ownDeliveries = PubSubDeliveryHistory()
  let peerDeliveries = PeerPubSubDeliveryWaiters()
  private let links: PeerFrameLinks

  init(_ links: PeerFrameLinks) {
    self.links = links
    ownCounts.send = { links.send(.counts, $0, to: $1) }
    ownCounts.scheduleFlush = { [weak self] in links.loop.async { [weak self] in self?.flushCounts() } }
    ownDeliveries.send = { links.send(.deliveryReport, $0, to: $1) }
    peerDeliveries.send = { links.send(.deliveryQuery, $0, to: $1) }
    let alarm = ReusableTimer()
    alarm.action = { [weak self] _ in self?.peerDeliveries.beat(at: links.loop.milliseconds) }
    peerDeliveries.scheduleBeat = { alarm.fire(by: $0, on: links.loop) }
    peerDeliveries.scheduleFlush = { [weak self, loop = links.loop] in
      loop.async { [weak self] in self?.peerDeliveries.flush(at: loop.milliseconds) }
    }
  }

  /// Keeps clients from waiting for the nodes of distant sites.
  func note(distantPeers: [NodeID]) {
    ownCounts.unawaited = distantPeers
    peerDeliveries.unawaited = distantPeers
  }

  func inboundDidChange(from peer: NodeID) {
    peerCounts.drop(peer)
    peerDeliveries.drop(peer)
  }

  func linkUp(to peer: RemotePeer) { ownCounts.connect(peer.node) }

  func linkDown() { ownCounts.scheduleFlush() }

  /// Asks the transport for its links, because it doesn't report those that this node has ended.
  private func flushCounts() { ownCounts.keepPeers(where: links.hasLink) }

  func beat(at now: UInt64) {
    func isReachable(_ peer: NodeID) -> Bool { links.isReachable(peer, at: now) }
    peerCounts.beat(isReachable: isReachable)
    peerDeliveries.beat(at: now)
    if !ownCounts.isSettled { ownCounts.beat(at: links.loop.milliseconds, isReachable: isReachable) }
  }

  func didApply() { if ownDeliveries.hasQueries { ownDeliveries.answerQueries() } }

  func driverDidEnd() { peerDeliveries.endAll() }

  func receive(_ frame: Frame, from peer: NodeID) throws(MalformedBytes) {
    switch try PubSubFrame(frame) {
    case .counts(let update): links.send(.countReceipt, peerCounts.take(update, from: peer), to: peer)
    case .countReceipt(let receipt): ownCounts.take(receipt, from: peer)
    case .deliveryQuery(let query):
      ownDeliveries.take(query, from: peer)
      links.scheduleFlush()
    case .deliveryReport(let report): peerDeliveries.take(report, from: peer, at: links.loop.milliseconds)
    case nil: break
    }
  }
}

/// The content of a frame between the ``PubSubExchange``s of two nodes.
private enum PubSubFrame {
  case counts(SubscriberCountUpdate)
  case countReceipt(SubscriberCountAck)
  case deliveryQuery(PubSubDeliveryQuery)
  case deliveryReport(PubSubDeliveryReport)

  /// Returns nil for a frame of another kind.
  init?(_ frame: Frame) throws(MalformedBytes) {
    var reader = frame.bodyReader()
    switch frame.header.kind {
    case .counts: self = .counts(try SubscriberCountUpdate(from: &reader))
    case .countReceipt: self = .countReceipt(try SubscriberCountAck(from: &reader))
    case .deliveryQuery: self = .deliveryQuery(try PubSubDeliveryQuery(from: &reader))
    case .deliveryReport: self = .deliveryReport(try PubSubDeliveryReport(from: &reader))
    default: return nil
    }
  }
}

extension PeerFrameFuzzParser {
  /// Reads the body of a frame like a key-value node.
  package static func readWithPubSub(_ frame: Frame) throws(MalformedBytes) {
    if try PubSubFrame(frame) == nil { try read(frame) }
  }
}
