import RaftCore
import RaftTransport

// The links and the timer of `OwnCounts`, `PeerCounts`, `OwnDeliveries` and `PeerDeliveries`. An idle node sends no frames.

extension ReplicaHost {
  func startSharingCounts() {
    ownCounts.send = { [weak self] in self?.send(.counts, $0, to: $1) }
    ownCounts.scheduleFlush = { [weak self] in self?.loop.async { [weak self] in self?.flushCounts() } }
    ownDeliveries.send = { [weak self] in self?.send(.deliveryReport, $0, to: $1) }
    peerDeliveries.send = { [weak self] in self?.send(.deliveryQuery, $0, to: $1) }
    let alarm = Alarm()
    alarm.action = { [weak self] _ in
      if let self { peerDeliveries.beat(at: loop.milliseconds) }
    }
    peerDeliveries.scheduleBeat = { [loop] in alarm.fire(by: $0, on: loop) }
    peerDeliveries.scheduleFlush = { [weak self] in
      self?.loop.async { [weak self] in
        if let self { peerDeliveries.flush(at: loop.milliseconds) }
      }
    }
  }

  func dropCounts(of peer: NodeID) {
    peerCounts.drop(peer)
    peerDeliveries.drop(peer)
  }

  func shareCounts(with peer: RemotePeer) {
    // An older node would ignore the updates, and clients would wait for its receipts.
    guard peer.identity.level >= FeatureLevel.ofSharedCounts, identity.cluster != nil,
      peer.cluster == identity.cluster
    else { return }
    ownCounts.connect(peer.node)
  }

  /// Asks the transport for its links, because it doesn't report those that this node has ended.
  private func flushCounts() { ownCounts.keepPeers { transport.hasLink(to: $0, class: .consensus) } }

  func checkCounts() {
    peerCounts.beat(isReachable: isHeard)
    peerDeliveries.beat(at: latestTime / 1_000_000)
    if !ownCounts.isSettled { ownCounts.beat(at: loop.milliseconds, isReachable: isHeard) }
  }

  private func isHeard(_ peer: NodeID) -> Bool {
    let now = Ticks(latestTime / 1_000_000 / UInt64(options.tickMilliseconds))
    return running?.driver.isReachable(peer, now: now) ?? false
  }

  func receiveCounts(_ frame: Frame, from peer: NodeID) {
    var reader = frame.bodyReader()
    do throws(MalformedBytes) {
      switch frame.header.kind {
      case .counts: send(.countReceipt, peerCounts.take(try CountUpdate(from: &reader), from: peer), to: peer)
      case .countReceipt: ownCounts.take(try CountReceipt(from: &reader), from: peer)
      case .deliveryQuery:
        ownDeliveries.take(try DeliveryQuery(from: &reader), from: peer)
        scheduleFlush()
      default: peerDeliveries.take(try DeliveryReport(from: &reader), from: peer, at: loop.milliseconds)
      }
    } catch {
      report(.violation(from: "\(peer)", reason: error.description))
    }
  }

  private func send(_ kind: FrameKind, _ body: some ByteCodable, to peer: NodeID) {
    tell(peer, kind) { body.encode(into: &$0) }
    scheduleFlush()
  }
}
