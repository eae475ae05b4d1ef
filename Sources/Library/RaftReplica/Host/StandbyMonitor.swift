import RaftCore
import RaftTransport

extension FrameKind {
  /// The leader's figures of ``StandbyLagTracker``, sent at each beat if there are standbys.
  static let standbyLags = FrameKind(rawValue: 59)
  /// The members of its own site that a standby's node doesn't reach, sent at each beat while there are any.
  static let unreachedMembers = FrameKind(rawValue: 63)
}

/// Finds out whether the standbys could take over: how far they lag, and whether their nodes reach each other.
final class StandbyMonitor {
  /// The time for which a list of unreached members counts, in milliseconds.
  private static var listMilliseconds: UInt64 { 2_500 }

  private let context: HostComponentContext
  private let measurements: ReplicaMetricsStorage
  private var lags = StandbyLagTracker()
  private var hasKnownLeader = false
  /// The latest list from each standby's node, including this one, unless it is empty.
  private var lists: [(member: NodeID, unreached: [NodeID], time: UInt64)] = []

  init(_ context: HostComponentContext, measurements: ReplicaMetricsStorage) {
    (self.context, self.measurements) = (context, measurements)
  }

  /// Call this at each beat.
  func measure(_ running: DriverBox) {
    let (configuration, now) = (running.driver.configuration, context.loop.milliseconds)
    let standbys = configuration.standbys
    lags.follow(standbys, designated: standbys.isEmpty ? nil : designatedSite(in: running), at: now)
    guard !standbys.isEmpty else { return }
    if running.driver.hasLeader { hasKnownLeader = true }
    let isAtStandby = standbys.contains(context.identity.node)
    // A standby that has started without a leader knows only how old its own data is.
    lags.assumedLag = isAtStandby && !hasKnownLeader ? running.driver.ageOfState : 0
    shareUnreached(
      isAtStandby
        ? configuration.members(of: context.options.site).filter { !running.driver.reaches($0) } : [])
    guard running.driver.isLeader else { return }
    let known = running.driver.node.status
    // A new leader doesn't know yet what is committed. And since it last heard from a majority, another may have committed more.
    if running.driver.node.term(at: known.commitIndex) == known.term {
      lags.note(commit: known.commitIndex, at: now - min(running.driver.silenceMilliseconds ?? now, now))
    }
    for peer in known.peers where peer.matchIndex > .zero {
      let heard = peer.lastHeard.rawValue * UInt64(context.options.tickMilliseconds)
      lags.note(peer.id, holds: peer.matchIndex, heardAt: heard, at: now)
    }
    share(standbys.compactMap { id in lags.lag(of: id, at: now).map { (id, $0) } })
  }

  /// Returns the site that both the newest and the committed configuration allow to fail over, as a failover requires.
  private func designatedSite(in running: DriverBox) -> String? {
    let node = running.driver.node
    let committed = node.configuration(at: node.commitIndex)?.configuration ?? node.configuration
    guard let site = node.configuration.sites.designatedSite else { return nil }
    return [node.configuration, committed].allSatisfy { $0.sites.permitsFailover(to: site) } ? site : nil
  }

  func add(to status: inout NodeStatus) {
    guard let running = context.running, !running.driver.configuration.standbys.isEmpty else { return }
    let (now, members) = (context.loop.milliseconds, status.members)
    for (position, member) in members.enumerated() where status.isStandby(member) {
      status.members[position].lagMilliseconds = lags.lag(of: member.id, at: now)
      status.members[position].overdueMilliseconds = lags.overdue(member.id, at: now) ?? 0
      let list =
        lists.first { $0.member == member.id && now < $0.time + Self.listMilliseconds }?.unreached ?? []
      status.members[position].unreached = members.filter { list.contains($0.id) }.map(\.address).sorted()
    }
    guard let site = status.failoverSite else { return }
    // After a restart without a leader, the site's own log is all that there is, and all that a failover goes by.
    let isKnown =
      site == context.options.site && !hasKnownLeader
      ? designatedSite(in: running) == site
      : lags.knowsOfDesignation(site, members: running.driver.configuration.members(of: site))
    if !isKnown { status.isFailoverUnconfirmed = true }
  }

  // MARK: - Lags

  private func share(_ figures: [(NodeID, UInt64)]) {
    guard !figures.isEmpty else { return }
    for peer in context.linkedPeers where peer.cluster == context.identity.cluster {
      let heard = measurements.health.peer(peer.node)
      let echo = heard.flatMap { heard in
        heard.latest.map { $0.time &+ (context.loop.nanoseconds &- heard.receivedAt) }
      }
      context.send(.standbyLags, to: peer.node) { writer in
        writer.write(UInt32(figures.count))
        for (member, lag) in figures {
          writer.write(member.rawValue)
          writer.write(lag)
        }
        writer.write(echo ?? 0)
      }
    }
  }

  func receiveLags(_ frame: Frame, from peer: NodeID) {
    guard context.running?.driver.leader == peer else { return }
    var reader = frame.bodyReader()
    do throws(MalformedBytes) {
      var figures: [(member: NodeID, lag: UInt64)] = []
      for _ in 0..<(try reader.readCount(elementBytes: 16)) {
        figures.append((NodeID(try reader.readUInt64()), try reader.readUInt64()))
      }
      // A reading of this node's clock, plus the time for which the leader has held it, is earlier than the frame.
      let echo = try reader.readUInt64()
      let sent = echo > 0 && echo <= context.loop.nanoseconds ? echo / 1_000_000 : nil
      for (member, lag) in figures {
        lags.take(lag, of: member, sentAfter: sent, at: context.loop.milliseconds)
      }
    } catch {
      context.report(error, from: peer)
    }
  }

  // MARK: - The links within a standby

  private func shareUnreached(_ members: [NodeID]) {
    guard !members.isEmpty || lists.contains(where: { $0.member == context.identity.node }) else { return }
    note(members, unreachedBy: context.identity.node)
    context.broadcast(.unreachedMembers) { writer in
      writer.write(UInt32(members.count))
      for member in members { writer.write(member.rawValue) }
    }
  }

  func receiveUnreached(_ frame: Frame, from peer: NodeID) {
    var reader = frame.bodyReader()
    do throws(MalformedBytes) {
      var members: [NodeID] = []
      for _ in 0..<(try reader.readCount(elementBytes: 8)) { members.append(NodeID(try reader.readUInt64())) }
      note(Array(members.prefix(Configuration.memberLimit)), unreachedBy: peer)
    } catch {
      context.report(error, from: peer)
    }
  }

  private func note(_ unreached: [NodeID], unreachedBy member: NodeID) {
    let now = context.loop.milliseconds
    lists.removeAll { $0.member == member || now >= $0.time + Self.listMilliseconds }
    if !unreached.isEmpty { lists.append((member, unreached, now)) }
  }
}
