import RaftCore
import RaftJSON
import RaftTransport

/// Exchanges the health figures and problems of the members, so that each of them can show the whole cluster.
final class MemberHealthExchange {
  private let context: HostComponentContext
  private let measurements: ReplicaMetricsStorage
  private let space: DiskSpaceMonitor
  private let readiness: ReadinessTracker
  let standbys: StandbyMonitor

  init(
    _ context: HostComponentContext, measurements: ReplicaMetricsStorage, space: DiskSpaceMonitor,
    readiness: ReadinessTracker
  ) {
    self.context = context
    self.measurements = measurements
    self.space = space
    self.readiness = readiness
    standbys = StandbyMonitor(context, measurements: measurements)
  }

  /// Sends this node's health figures and problems to the other members. Call this once a second.
  func share(_ status: NodeStatus) {
    measurements.health.keep { id in status.members.contains { $0.id == id } }
    let lags = status.members.compactMap { member in
      status.lag(of: member).map { MemberHealthMessage.Lag(member: member.id, entries: $0) }
    }
    let caughtUp = status.members.filter { $0.isCaughtUp == true && $0.snapshot == nil }.map(\.id)
    for member in status.members where member.id != context.identity.node && member.isReachable {
      let now = context.loop.nanoseconds
      let heard = measurements.health.peer(member.id)
      let health = MemberHealthMessage(
        time: now, echo: heard?.latest?.time ?? 0, heldNanoseconds: heard.map { now &- $0.receivedAt } ?? 0,
        traffic: measurements.traffic, space: space.volume, lags: lags,
        caughtUp: status.role == .leader ? caughtUp : nil)
      context.send(.health, to: member.id) { health.encode(into: &$0) }
    }
    measurements.harm.look(
      at: status, refused: context.transport.refusals.limit, now: context.loop.milliseconds,
      on: &measurements.board)
    share(status.problems + status.problemsOfStorage)
  }

  func receiveHealth(_ frame: Frame, from peer: NodeID) {
    do throws(MalformedBytes) {
      var reader = frame.bodyReader()
      let health = try MemberHealthMessage(from: &reader)
      measurements.health.take(health, from: peer, now: context.loop.nanoseconds)
      if health.caughtUp?.contains(context.identity.node) == true { readiness.didCatchUp() }
    } catch {
      context.report(error, from: peer)
    }
  }

  /// Adds the data reported by the other members to a status.
  func addHealth(to status: inout NodeStatus) {
    status.traffic = measurements.traffic
    standbys.add(to: &status)
    let now = context.loop.nanoseconds
    let leader = status.members.first { $0.address == status.leaderAddress }
    let told = leader.flatMap { measurements.health.latest(of: $0.id, now: now) }
    for position in status.members.indices {
      let member = status.members[position]
      measurements.clientAddresses.describe(&status.members[position], own: context.identity)
      status.members[position].lag =
        status.lag(of: member) ?? told?.lags.first { $0.member == member.id }?.entries
      if let caughtUp = told?.caughtUp, member.id != leader?.id {
        status.members[position].isCaughtUp = caughtUp.contains(member.id)
      }
      status.members[position].roundTripMicroseconds =
        member.isReachable ? measurements.health.peer(member.id)?.roundTrip.map { $0 / 1_000 } : nil
      // A reading that has waited on a narrow link looks like that of a slow clock.
      if let clock = member.clockMilliseconds, clock < 0,
        let trip = status.members[position].roundTripMicroseconds
      {
        status.members[position].clockMilliseconds = min(0, clock + Int64(trip / 1_000))
      }
      status.members[position].problems = measurements.board.problems(of: member.id, at: now / 1_000_000)
      guard let health = measurements.health.latest(of: member.id, now: now) else { continue }
      status.members[position].traffic = health.traffic
      status.members[position].space = health.space
    }
  }

  // MARK: - Problems

  private func share(_ problems: [Problem]) {
    guard !problems.isEmpty else { return }
    var writer = JSONWriter()
    writer.write(JSONValue(["problems": problems]))
    context.broadcast(.problems) { $0.write(writer.bytes) }
  }

  func receiveProblems(_ frame: Frame, from peer: NodeID) {
    var reader = frame.bodyReader()
    guard let text = try? reader.readBytes(), text.count <= ActiveProblems.bytesMax,
      let json = JSONDocument(text).flatMap({ JSONValue($0)?["problems"] }),
      let problems = [Problem](json: json)
    else { return context.report(.violation(from: "\(peer)", reason: "its list of problems is malformed")) }
    measurements.board.take(problems, from: peer, at: context.loop.milliseconds)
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
