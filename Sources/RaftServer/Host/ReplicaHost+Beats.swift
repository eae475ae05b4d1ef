import RaftCore
import RaftTransport

extension FrameKind {
  /// A beat, the liveness message between any two nodes. Its body has the sender's ``DiskRoom``, if it has a disk.
  package static let beat = FrameKind(rawValue: 25)
}

extension ReplicaHost {
  /// Starts sending a beat to all connected nodes of the cluster several times a second, because followers
  /// otherwise have no traffic between them. Also lets the driver check for nodes that have gone silent.
  func beat() {
    guard !isStopped else { return }
    // At round times, the timers of an idle node share their wake-ups.
    let due = (loop.milliseconds / LinkTable.beatMilliseconds &+ 1) &* LinkTable.beatMilliseconds
    beatTimer = loop.schedule(at: due) { [weak self] in
      guard let self else { return }
      measurements.metrics.loopDelays.record(loop.nanoseconds &- min(due &* 1_000_000, loop.nanoseconds))
      beat()
    }
    measurements.beats &+= 1
    if measurements.beats % (1_000 / LinkTable.beatMilliseconds) == 0 { shareVitals() }
    guard withDriver({ _ in }) != nil else { return }
    note(room: space.room.own, of: identity.node)
    countLeaderlessBeat()
    tellFellows(.beat) { if let bytes = space.room.own { $0.write(UInt64(bytes)) } }
  }

  func receiveBeat(_ frame: Frame, from peer: NodeID) {
    var reader = frame.bodyReader()
    note(room: (try? reader.readUInt64()).map { Int(clamping: $0) }, of: peer)
    _ = withDriver { $0.receive(frame, from: peer) }
  }

  /// Starts measuring the room that the beats announce.
  func watchSpace(of path: String) {
    space.watch(path) { [weak self] folderBytes in
      guard let self else { return }
      note(room: space.room.own, of: identity.node)
      running?.driver.core.space = space.volume
      measurements.metrics.databaseBytes = folderBytes
    }
  }

  private func note(room bytes: Int?, of member: NodeID) {
    if let running { space.note(room: bytes, of: member, in: running.driver.configuration) }
  }
}
