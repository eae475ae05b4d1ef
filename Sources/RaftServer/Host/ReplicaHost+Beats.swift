import RaftCore
import RaftTransport

extension FrameKind {
  /// A beat, the liveness message between any two nodes. Its body has the sender's ``DiskRoom``, if it has a disk.
  package static let beat = FrameKind(rawValue: 25)
}

extension ReplicaHost {
  /// Starts sending a beat to all connected nodes of the cluster several times a second, because followers
  /// otherwise have no traffic between them. Also lets the driver check for nodes that have gone silent.
  /// A flush must follow.
  func beat() {
    guard !isStopped else { return }
    // At round times, the timers of an idle node share their wake-ups.
    let due = (max(readClock(), nextBeat) / LinkTable.beatMilliseconds &+ 1) &* LinkTable.beatMilliseconds
    let isNewSecond = nextBeat % 1_000 == 0 || (due - 1) / 1_000 > nextBeat / 1_000
    let sharesVitals = exchange(&nextBeat, with: due) > 0 && isNewSecond
    beatTimer?.cancel()
    beatTimer = loop.schedule(at: due) { [weak self] in
      guard let self else { return }
      noteDelay(ofTimerAt: due)
      _ = withDriver { _ in }
      beat()
    }
    if sharesVitals {
      certificates?.look()
      shareVitals()
      displaceForsakenReads()
    }
    checkCounts()
    guard let running else { return }
    appliedNote?.update(to: running.driver.lastApplied, at: latestTime / 1_000_000)
    note(room: space.room.own, of: identity.node)
    countLeaderlessBeat()
    tellFellows(.beat) { space.room.own?.encode(into: &$0) }
  }

  /// Records how late a timer runs.
  func noteDelay(ofTimerAt due: UInt64) {
    let now = loop.nanoseconds
    measurements.metrics.loopDelays.record(now - min(due &* 1_000_000, now))
  }

  /// Sends the next beat now if it is due soon, so that it shares the wake-up and the packet of a heartbeat or its reply. The beat
  /// of a full second is never early, because it measures that second.
  func beatEarly() {
    let now = latestTime / 1_000_000
    if now < nextBeat, nextBeat - now <= LinkTable.beatMilliseconds / 2, nextBeat % 1_000 != 0 { beat() }
  }

  func receiveBeat(_ frame: Frame, from peer: NodeID) {
    var reader = frame.bodyReader()
    note(room: DiskRoom.Size(from: &reader), of: peer)
    _ = withDriver { $0.receive(frame, from: peer) }
  }

  /// Starts measuring the room that the beats announce.
  func watchSpace(of path: String) {
    space.watch(path) { [weak self] folderBytes in
      guard let self else { return }
      note(room: space.room.own, of: identity.node)
      running?.driver.setVolumeSpace(space.volume)
      measurements.metrics.databaseBytes = folderBytes
    }
  }

  private func note(room: DiskRoom.Size?, of member: NodeID) {
    if let running { space.note(room: room, of: member, in: running.driver.configuration) }
  }
}
