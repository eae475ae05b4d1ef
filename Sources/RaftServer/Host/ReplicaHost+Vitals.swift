import RaftCore
import RaftTransport
import Synchronization

// The data that nodes exchange about themselves so that each of them can show the whole cluster.

extension ReplicaHost {
  /// The current status of this node.
  var status: NodeStatus {
    loop.preconditionOnLoop()
    var status = running?.driver.status ?? NodeStatus()
    status.id = identity.node
    status.address = address
    status.clusterID = running == nil ? nil : identity.cluster
    status.store = identity.store
    status.version = options.version
    status.isSynced = identity.store == .durable ? disk.isLogSynced : nil
    status.isEncrypted = transport.isProtected
    status.needsLogin = measurements.needsLogin?()
    status.space = space.volume
    status.founders = cluster.founders
    if cluster.around.given.isEmpty, status.members.count > 1 { status.lacksPeers = true }
    status.dataBytes = running?.driver.estimatedDataBytes ?? 0
    status.dataBytesMax = [dataSize.limit, dataPolicy.bytesMax].compactMap { $0 }.min()
    status.evicts = dataPolicy.evicts ? true : nil
    addVitals(to: &status)
    if let awaited = cluster.awaited { status.awaited = awaited }
    status.joinObstacle = cluster.joinObstacle
    for position in status.members.indices {
      status.members[position].lastWords = cluster.around.lastWords(
        of: status.members[position].id, now: loop.milliseconds)
    }
    status.problems = ownProblems(status)
    return status
  }

  /// Summarizes the last second's traffic and sends this node's vitals to the other members.
  func shareVitals() {
    measurements.sumUpTraffic(at: loop.nanoseconds)
    guard running != nil else { return }
    compareEarlyHistories()
    let status = status
    if status.role == .leader { readiness.hasCaughtUp = true }
    measurements.vitals.keep { id in status.members.contains { $0.id == id } }
    let lags = status.members.compactMap { member in
      status.lag(of: member).map { Vitals.Lag(member: member.id, entries: $0) }
    }
    let caughtUp = status.members.filter { $0.isCaughtUp == true && $0.snapshot == nil }.map(\.id)
    for member in status.members where member.id != identity.node && member.isReachable {
      let now = loop.nanoseconds
      let heard = measurements.vitals.peer(member.id)
      let vitals = Vitals(
        time: now, echo: heard?.latest?.time ?? 0, heldNanoseconds: heard.map { now &- $0.receivedAt } ?? 0,
        traffic: measurements.traffic, space: space.volume, lags: lags,
        caughtUp: status.role == .leader ? caughtUp : nil)
      tell(member.id, .vitals) { vitals.encode(into: &$0) }
    }
    measurements.harm.look(
      at: status, refused: transport.refusals.limit, now: loop.milliseconds, on: &measurements.board)
    share(status.problems + status.problemsOfStorage)
    keepPace(status)
    recordActivity(status)
  }

  func receiveVitals(_ frame: Frame, from peer: NodeID) {
    do throws(MalformedBytes) {
      var reader = frame.bodyReader()
      let vitals = try Vitals(from: &reader)
      measurements.vitals.take(vitals, from: peer, now: loop.nanoseconds)
      if vitals.caughtUp?.contains(identity.node) == true { readiness.hasCaughtUp = true }
    } catch {
      report(.violation(from: "\(peer)", reason: error.description))
    }
  }

  /// Adds the data reported by the other members to a status.
  private func addVitals(to status: inout NodeStatus) {
    status.traffic = measurements.traffic
    let now = loop.nanoseconds
    let leader = status.members.first { $0.address == status.leaderAddress }
    let told = leader.flatMap { measurements.vitals.latest(of: $0.id, now: now) }
    for position in status.members.indices {
      let member = status.members[position]
      status.members[position].clientAddress =
        member.id == identity.node ? options.clientAddress : measurements.clientAddresses[member.id]
      status.members[position].lag =
        status.lag(of: member) ?? told?.lags.first { $0.member == member.id }?.entries
      if let caughtUp = told?.caughtUp, member.id != leader?.id {
        status.members[position].isCaughtUp = caughtUp.contains(member.id)
      }
      status.members[position].roundTripMicroseconds =
        member.isReachable ? measurements.vitals.peer(member.id)?.roundTrip.map { $0 / 1_000 } : nil
      // A reading that has waited on a narrow link looks like that of a slow clock.
      if let clock = member.clockMilliseconds, clock < 0,
        let trip = status.members[position].roundTripMicroseconds
      {
        status.members[position].clockMilliseconds = min(0, clock + Int64(trip / 1_000))
      }
      status.members[position].problems = measurements.board.problems(of: member.id, at: now / 1_000_000)
      guard let vitals = measurements.vitals.latest(of: member.id, now: now) else { continue }
      status.members[position].traffic = vitals.traffic
      status.members[position].space = vitals.space
    }
  }

  var isDataFull: Bool {
    loop.preconditionOnLoop()
    guard let limit = dataSize.limit, let running else { return false }
    return running.driver.dataBytes > limit
  }

  var metrics: ReplicaMetrics {
    loop.preconditionOnLoop()
    var metrics = measurements.metrics
    metrics.syncDurations = disk.syncDurations.withLock { $0 }
    metrics.certificateExpiry = transport.certificate?.expirySeconds
    metrics.authorityExpiry = transport.authorityExpirySeconds
    metrics.refusedConnections = transport.refusals
    guard let running else { return metrics }
    (metrics.logBytes, metrics.sentSnapshots) = running.driver.withNode {
      ($0.appliedBytes, $0.sentSnapshots)
    }
    metrics.peers = running.driver.configuration.members.filter { $0.id != identity.node }.map { member in
      PeerMetrics(
        address: member.address, sentBytes: transport.sentBytes(to: member.address),
        roundTrips: measurements.vitals.peer(member.id)?.roundTrips ?? DurationHistogram())
    }
    return metrics
  }
}

extension NodeStatus {
  /// Returns the number of committed entries that a member lacks. Returns nil unless this node leads and the
  /// member is another node.
  func lag(of member: MemberStatus) -> UInt64? {
    // A new leader starts from zero, which says nothing about a member that has been dead since before its election.
    guard let match = member.matchIndex, match > .zero || member.isReachable else { return nil }
    return UInt64(match.distance(to: commitIndex))
  }
}
