import RaftCore
import RaftText
import RaftTransport

// The sources of `RecentActivity`. It has no timer of its own.

extension ReplicaHost {
  /// Records the last second of this node and of the members that it hears from.
  func recordActivity(_ status: NodeStatus) {
    let now = loop.milliseconds
    if var load = activity.gauge?.measure(at: now) {
      load.commandBytesMax = ownCommandBytesMax.map { UInt64($0) }
      tellFellows(.processLoad) { load.encode(into: &$0) }
    }
    var traffic = measurements.traffic.map { [$0] } ?? []
    let freeBytes = space.volume?.freeBytes
    var members = [Timeline.Member(address: address, load: activity.gauge?.load, freeBytes: freeBytes)]
    for member in status.members where member.isReachable {
      guard let vitals = measurements.vitals.latest(of: member.id, now: loop.nanoseconds) else { continue }
      if let other = vitals.traffic { traffic.append(other) }
      members.append(
        Timeline.Member(
          address: member.address, load: measurements.vitals.peer(member.id)?.load,
          freeBytes: vitals.space?.freeBytes))
    }
    activity.timeline.record(traffic, members, dataBytes: dataSize.bytes, at: now)
    publishWaitingChanges(at: now)
  }

  /// Takes a program's calls for its traffic, because its own machine has no server that counts requests.
  func measureCalls() {
    measurements.clientDurations = { [unowned measurements] in
      var durations = RequestDurations()
      durations.writes = measurements.metrics.writeDurations
      durations.reads = measurements.metrics.readDurations
      return durations
    }
  }

  // MARK: - Notable changes

  func note(_ changes: [NotableChange]) {
    for var change in changes {
      // Counter-example to skipping these: the node was killed before it had logged them.
      if replay != nil, change.kind != .members { change.text = "before the restart, \(change.text)" }
      publish(activity.ledger.add(change, at: loop.milliseconds))
    }
  }

  /// Tells all nodes the address of a client, if its command has made a notable change.
  func attribute(_ revision: UInt64, to address: String) {
    let entries = activity.ledger.resolve(revision, from: address)
    guard !entries.isEmpty else { return }
    publish(entries)
    tellAuthor(revision, address)
  }

  func announceChangeOfMembers(_ text: String) {
    note([NotableChange(.members, text, revision: 0, time: loop.wallMilliseconds)])
    tellAuthor(0, text)
  }

  func publishWaitingChanges(at now: UInt64) {
    let (entries, omitted) = activity.ledger.advance(to: now)
    publish(entries)
    if omitted > 0 { observers.notable.send("at least \(omitted) more such changes were not logged") }
  }

  private func publish(_ entries: [Journal.Entry]) {
    for entry in entries {
      activity.journal.add(entry)
      // Otherwise, a node that catches up would seem to tell of a new flush.
      let seconds = (max(loop.wallMilliseconds, entry.time) - entry.time) / 1_000
      observers.notable.send(entry.text + (seconds < 5 ? "" : ", \(seconds) seconds ago"))
    }
  }

  // MARK: - Frames

  func receiveActivity(_ frame: Frame, from peer: NodeID) {
    var reader = frame.bodyReader()
    do throws(MalformedBytes) {
      guard frame.header.kind == .author else {
        return measurements.vitals.take(try ProcessLoad(from: &reader), from: peer)
      }
      let revision = try reader.readUInt64()
      let text = try reader.readBytes().legible(upTo: 1_024, isProse: true)
      guard revision > 0 else {
        return note([NotableChange(.members, text, revision: 0, time: loop.wallMilliseconds)])
      }
      activity.ledger.expect(revision, from: text)
      publish(activity.ledger.resolve(revision, from: text))
    } catch {
      report(.violation(from: "\(peer)", reason: error.description))
    }
  }

  private func tellAuthor(_ revision: UInt64, _ text: String) {
    tellFellows(.author) {
      $0.write(revision)
      $0.write(text)
    }
    scheduleFlush()
  }

  /// Sends a frame to all connected nodes of the cluster, with the next flush.
  func tellFellows(_ kind: FrameKind, _ body: (inout ByteWriter) -> Void) {
    for peer in cluster.around.linked where peer.cluster == identity.cluster { tell(peer.node, kind, body) }
  }

  func tell(_ peer: NodeID, _ kind: FrameKind, _ body: (inout ByteWriter) -> Void) {
    let header = FrameHeader(
      kind: kind, trafficClass: .consensus, target: peer, sender: identity.node, boot: identity.boot)
    running?.driver.effects.write(to: peer, .consensus) { $0.writeFrame(header) { body(&$0) } }
  }
}
