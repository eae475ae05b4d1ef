import RaftCore
import RaftTransport

// The events of the transport and the beats, which the host passes on to its parts.

extension ReplicaHost: TransportDelegate {
  func inboundUp(_ peer: RemotePeer, class trafficClass: TrafficClass) {
    guard trafficClass == .consensus else { return }
    frameHook?.inboundDidChange(from: peer.node)
    duplicates.noteCall(from: peer)
    schemas?.note(peer.identity)
    measurements.clientAddresses.note(peer.identity, keeping: isMember)
    safeStop.noteProcess(of: peer)
    withCluster { $0.called(by: peer) }
    forks.note(peer)
  }

  func linkUp(_ peer: RemotePeer, class trafficClass: TrafficClass) {
    running?.driver.noteStore(of: peer.node, isLogStore: peer.identity.isLogStore)
    _ = withDriver {
      $0.linkUp(peer.node, trafficClass, reading: peer.identity.level, running: peer.identity.machineVersion)
    }
    guard trafficClass == .consensus else { return }
    trust.machines.refresh()
    duplicates.noteLink(to: peer.address)
    schemas?.note(peer.identity)
    measurements.clientAddresses.note(peer.identity, keeping: isMember)
    running?.driver.setAddress(peer.identity.address, of: peer.node)
    // A node must know this history before it believes that it was removed in it.
    if let running, !isMember(peer.node) { sendAll(running) }
    duplicates.didDial(peer.address)
    withCluster { $0.connected(to: peer) }
    forks.note(peer)
    forks.didDial(peer.address, isAnswered: peer.cluster != nil)
    compareEarlyHistories()
    if context.identity.cluster != nil, peer.cluster == context.identity.cluster {
      frameHook?.linkUp(to: peer)
    }
  }

  func linkDown(address: String, node: NodeID?, class trafficClass: TrafficClass, reason: String) {
    // Only a member's last link counts. Otherwise, a copy of it that stops would make it unreachable for good.
    if let node, !transport.hasLink(to: node, class: trafficClass) {
      _ = withDriver { $0.linkDown(node, trafficClass) }
      frameHook?.linkDown()
      trust.machines.refresh()
    } else if trafficClass == .bulk {
      _ = withDriver { $0.didLoseBulkLink() }
    }
    if trafficClass == .consensus { withCluster { $0.disconnected(from: address) } }
  }

  func inboundDown(node: NodeID, class trafficClass: TrafficClass, reason: String) {
    if trafficClass == .consensus {
      frameHook?.inboundDidChange(from: node)
      withCluster { $0.hungUp(node) }
    }
    _ = withDriver { $0.inboundDown(node, trafficClass) }
  }

  func received(_ frame: Frame, from peer: NodeID) {
    guard !ClusterMembership.takes(frame.header.kind) else {
      if running?.driver.shuns(peer, boot: frame.header.boot) == true { return }
      return withCluster { $0.receive(frame, from: peer) }
    }
    guard membership.isFellow(peer) else { return receive(frame, fromStranger: peer) }
    switch frame.header.kind {
    case .health: health.receiveHealth(frame, from: peer)
    case .standbyLags: health.standbys.receiveLags(frame, from: peer)
    case .unreachedMembers: health.standbys.receiveUnreached(frame, from: peer)
    case .problems: health.receiveProblems(frame, from: peer)
    case .processLoad, .author: recorder.receive(frame, from: peer)
    case .placement: timeouts.receive(frame, from: peer)
    case .workStep: tenants.receive(frame, from: peer)
    case .beat: heartbeats.receive(frame, from: peer)
    case .failover: forks.receive(frame, from: peer)
    case .stopPhase: safeStop.receive(frame, from: peer)
    case let kind where kind.isForHook: passToHook(frame, from: peer)
    default: _ = withDriver { $0.receive(frame, from: peer) }
    }
  }

  @inline(never)
  private func passToHook(_ frame: Frame, from peer: NodeID) {
    do { try frameHook?.receive(frame, from: peer) } catch { context.report(error, from: peer) }
  }

  @inline(never)
  private func receive(_ frame: Frame, fromStranger peer: NodeID) {
    guard frame.header.kind == .history else { return withCluster { $0.reportStranger(frame) } }
    running?.driver.holdHistory(frame, from: peer)
  }

  /// Compares the histories of the nodes that have turned out to belong to the cluster since they sent them.
  private func compareEarlyHistories() {
    for early in running?.driver.earlyHistories ?? [] where membership.isFellow(early.node) {
      _ = withDriver { $0.compareHistory(with: early.note, of: early.node, boot: early.boot) }
    }
  }

  func unreachable(address: String, class trafficClass: TrafficClass, reason: String) {
    duplicates.didDial(address)
    forks.didDial(address, isAnswered: false)
  }

  func refused(byAddress address: String, _ refusal: Refusal) {
    if forks.note(refusal, at: address) {
      duplicates.didDial(address)
    } else {
      duplicates.refused(byAddress: address, refusal)
    }
    forks.didDial(address, isAnswered: false)
  }

  func refusedInbound(address: String, _ refusal: Refusal) {
    if !forks.note(refusal, at: address) {
      duplicates.refusedInbound(address: address, refusal)
    }
  }

  func violation(from address: String, reason: String) {
    report(.violation(from: address, reason: reason))
  }

  /// Call this before a program can learn that the cluster's version has risen, because it may use a new field at once.
  @inline(__always)
  func noticeVersion() {
    if let schemas, schemas.hasDifferences { schemas.note(running?.driver.configuration) }
  }

  func isMember(_ node: NodeID) -> Bool {
    running?.driver.configuration.member(node) != nil
  }

  func acceptedClient(_ connection: StreamConnection, firstBytes: Bytes) -> (any StreamHandler)? {
    accept?(connection, firstBytes)
  }
}

extension ReplicaHost: ClientDropLogger {
  func log(drop line: String) { observers.notable.send(line) }
}

// MARK: - Beats

extension ReplicaHost {
  /// Sends a beat, does the periodic work of the parts, and schedules the next beat. Its timer also lets the driver check
  /// for nodes that have gone silent. A flush must follow.
  func beat() {
    guard !isStopped else { return }
    let isNewSecond = heartbeats.scheduleNext(after: readClock()) { [weak self] due in
      guard let self else { return }
      noteDelay(ofTimerAt: due)
      _ = withDriver { _ in }
      beat()
    }
    if isNewSecond {
      certificates.check()
      trust.machines.refreshIfOld()
      shareLastSecond()
      reads.displaceDisconnected(for: self)
      releaseReplacedState()
    }
    frameHook?.beat(at: latestTime / 1_000_000)
    guard let running else { return }
    machineRunner.recordApplied(running, at: latestTime / 1_000_000)
    schemas?.note(running.driver.configuration)
    health.standbys.measure(running)
    heartbeats.noteOwnRoom()
    readiness.countBeat()
    heartbeats.send()
  }

  /// Records how late a timer runs.
  func noteDelay(ofTimerAt due: UInt64) {
    let now = loop.nanoseconds
    measurements.metrics.loopDelays.record(now - min(due &* 1_000_000, now))
  }

  /// Summarizes the last second, and shares it with the other members.
  private func shareLastSecond() {
    measurements.sumUpTraffic(at: loop.nanoseconds)
    guard running != nil else { return }
    compareEarlyHistories()
    let status = status
    if status.role == .leader { readiness.didCatchUp() }
    readiness.isLagExceeded = status.isLagExceeded
    health.share(status)
    timeouts.adapt(to: status)
    recorder.recordSecond(status)
  }
}
