import RaftCore
import RaftTransport

extension FrameKind {
  /// A beat, the liveness message between any two nodes. Its body has the sender's ``DiskDataCapacity``, if it has a disk.
  package static let beat = FrameKind(rawValue: 25)
}

/// The timer and the frames of the beats, which all connected nodes of a cluster exchange several times a second. Otherwise,
/// followers would have no traffic between them.
///
/// It is a value inside the host, because every flush reads its time.
struct PeerHeartbeatBroadcaster {
  /// The time of the next beat, in milliseconds.
  private(set) var next: UInt64 = 0
  private var timer: LoopTimer?
  private let context: HostComponentContext
  private let space: DiskSpaceMonitor

  init(_ context: HostComponentContext, space: DiskSpaceMonitor) {
    self.context = context
    self.space = space
  }

  /// Sets the timer to the next beat. Returns whether the current beat is the first of a second, except at the start.
  ///
  /// - Parameters:
  ///   - now: The time in milliseconds.
  ///   - action: Receives the time at which it should have run.
  mutating func scheduleNext(after now: UInt64, _ action: @escaping (_ due: UInt64) -> Void) -> Bool {
    // At round times, the timers of an idle node share their wake-ups.
    let due = (max(now, next) / PeerLinkTable.beatMilliseconds &+ 1) &* PeerLinkTable.beatMilliseconds
    let isNewSecond = next > 0 && (next % 1_000 == 0 || (due - 1) / 1_000 > next / 1_000)
    next = due
    timer?.cancel()
    timer = context.loop.schedule(at: due) { action(due) }
    return isNewSecond
  }

  /// Returns whether the next beat should be sent now, so that it shares the wake-up and the packet of a heartbeat or its
  /// reply. The beat of a full second is never early, because it measures that second.
  ///
  /// It is mutating, so that the host doesn't copy this value.
  mutating func isDueSoon(at now: UInt64) -> Bool {
    now < next && next - now <= PeerLinkTable.beatMilliseconds / 2 && next % 1_000 != 0
  }

  func stop() { timer?.cancel() }

  /// Sends a beat with the next flush.
  func send() { context.broadcast(.beat) { space.room.own?.encode(into: &$0) } }

  func receive(_ frame: Frame, from peer: NodeID) {
    var reader = frame.bodyReader()
    note(room: DiskDataCapacity.RejectAndEvictLimits(from: &reader), of: peer)
    _ = context.withDriver { $0.receive(frame, from: peer) }
  }

  /// Counts the room that this node announces toward the limit on the data.
  func noteOwnRoom() { note(room: space.room.own, of: context.identity.node) }

  private func note(room: DiskDataCapacity.RejectAndEvictLimits?, of member: NodeID) {
    if let running = context.running { space.note(room: room, of: member, in: running.driver.configuration) }
  }
}
