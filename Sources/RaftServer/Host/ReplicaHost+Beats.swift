import RaftCore
import RaftTransport

extension FrameKind {
  /// A beat, the liveness message between any two nodes. It has no body.
  package static let beat = FrameKind(rawValue: 25)
}

extension ReplicaHost {
  /// Starts sending a beat to all connected nodes of the cluster several times a second, because followers
  /// otherwise have no traffic between them. Also lets the driver check for nodes that have gone silent.
  func beat() {
    guard !isStopped else { return }
    let due = loop.milliseconds &+ LinkTable.beatMilliseconds
    beatTimer = loop.schedule(at: due) { [weak self] in
      guard let self else { return }
      measurements.metrics.loopDelays.record(loop.nanoseconds &- min(due &* 1_000_000, loop.nanoseconds))
      beat()
    }
    measurements.beats &+= 1
    if measurements.beats % (1_000 / LinkTable.beatMilliseconds) == 0 { shareVitals() }
    guard withDriver({ _ in }) != nil else { return }
    for peer in cluster.around.linked where peer.cluster == identity.cluster {
      let header = FrameHeader(
        kind: .beat, trafficClass: .consensus, target: peer.node, sender: identity.node, boot: identity.boot)
      var writer = ByteWriter(capacity: FrameHeader.byteCount)
      writer.writeFrame(header) { _ in }
      _ = transport.send(writer.bytes, to: peer.node, class: .consensus)
    }
  }
}
