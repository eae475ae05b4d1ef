import RaftCore
import RaftText
import RaftTransport

/// Fills ``StatusPageHistory`` with each second's load and with notable changes, and shares both with the other members. It has
/// no timer of its own.
final class RecentActivityRecorder {
  private let context: HostComponentContext
  private let activity: StatusPageHistory
  private let measurements: ReplicaMetricsStorage
  private let space: DiskSpaceMonitor
  private let memory: ReplicaMemoryAccount
  private let notable: ObserverBroadcaster<String>

  init(
    _ context: HostComponentContext, activity: StatusPageHistory, measurements: ReplicaMetricsStorage,
    space: DiskSpaceMonitor,
    memory: ReplicaMemoryAccount, notable: ObserverBroadcaster<String>
  ) {
    self.context = context
    self.activity = activity
    self.measurements = measurements
    self.space = space
    self.memory = memory
    self.notable = notable
  }

  /// Records the last second of this node and of the members that it hears from.
  func recordSecond(_ status: NodeStatus) {
    let now = context.loop.milliseconds
    if var load = activity.gauge?.measure(at: now) {
      load.commandBytesMax = memory.commandBytesMax(of: context.identity).map { UInt64($0) }
      context.broadcast(.processLoad) { load.encode(into: &$0) }
    }
    var traffic = measurements.traffic.map { [$0] } ?? []
    let freeBytes = space.volume?.freeBytes
    var members = [
      ClusterMetricsHistory.MemberSample(
        address: context.address, load: activity.gauge?.load, freeBytes: freeBytes)
    ]
    for member in status.members where member.isReachable {
      guard let health = measurements.health.latest(of: member.id, now: context.loop.nanoseconds) else {
        continue
      }
      if let other = health.traffic { traffic.append(other) }
      members.append(
        ClusterMetricsHistory.MemberSample(
          address: member.address, load: measurements.health.peer(member.id)?.load,
          freeBytes: health.space?.freeBytes))
    }
    activity.timeline.record(traffic, members, dataBytes: space.dataSize.bytes, at: now)
    publishWaitingChanges(at: now)
  }

  // MARK: - Notable changes

  /// - Parameter isReplaying: Whether the changes come from reapplying the log after a restart.
  func note(_ changes: [AuditEvent], isReplaying: Bool = false) {
    for var change in changes {
      // Replayed changes are logged too. Otherwise, a crash before their first logging would hide them.
      if isReplaying, change.kind != .members { change.text = "before the restart, \(change.text)" }
      publish(activity.ledger.add(change, at: context.loop.milliseconds))
    }
  }

  /// Tells all nodes the address of a client, if its command has made a notable change.
  func attribute(_ revision: UInt64, to address: String) {
    let entries = activity.ledger.resolve(revision, from: address)
    guard !entries.isEmpty else { return }
    publish(entries)
    broadcastAuthor(revision, address)
  }

  func announceChangeOfMembers(_ text: String) {
    note([AuditEvent(.members, text, revision: 0, time: context.loop.wallMilliseconds)])
    broadcastAuthor(0, text)
  }

  func publishWaitingChanges(at now: UInt64) {
    let (entries, omitted) = activity.ledger.advance(to: now)
    publish(entries)
    if omitted > 0 { notable.send("at least \(omitted) more such changes were not logged") }
  }

  private func publish(_ entries: [RecentEventJournal.Entry]) {
    for entry in entries {
      activity.journal.add(entry)
      // Otherwise, a node that catches up would seem to tell of a new flush.
      let seconds = (max(context.loop.wallMilliseconds, entry.time) - entry.time) / 1_000
      notable.send(entry.text + (seconds < 5 ? "" : ", \(seconds) seconds ago"))
    }
  }

  // MARK: - Frames

  func receive(_ frame: Frame, from peer: NodeID) {
    var reader = frame.bodyReader()
    do throws(MalformedBytes) {
      guard frame.header.kind == .author else {
        return measurements.health.take(try ProcessLoad(from: &reader), from: peer)
      }
      let revision = try reader.readUInt64()
      let text = try reader.readBytes().legible(upTo: 1_024, isProse: true)
      guard revision > 0 else {
        return note([AuditEvent(.members, text, revision: 0, time: context.loop.wallMilliseconds)])
      }
      activity.ledger.expect(revision, from: text)
      publish(activity.ledger.resolve(revision, from: text))
    } catch {
      context.report(error, from: peer)
    }
  }

  private func broadcastAuthor(_ revision: UInt64, _ text: String) {
    context.broadcast(.author) {
      $0.write(revision)
      $0.write(text)
    }
    context.scheduleFlush()
  }
}
