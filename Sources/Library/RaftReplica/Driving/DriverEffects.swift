import RaftCore
import RaftTransport

/// The result of a write, on the node that received it.
@usableFromInline package enum WriteResult<Outcome: Sendable>: Sendable {
  /// The command ran, with this outcome.
  case outcome(Outcome)
  /// A session was opened, with this ID.
  case opened(UInt64)
  /// A session was closed.
  case closed
  /// A configuration change was committed.
  case configured
}

/// The effects for the shell to carry out. The shell owns this value, drains it, and reuses it.
package struct DriverEffects: Sendable {
  /// Complete frames for one peer on one class of connection, in order.
  package struct Outbox: Sendable {
    package let peer: NodeID
    package let trafficClass: TrafficClass
    package internal(set) var writer = ByteWriter()
  }

  private(set) var outboxes: [Outbox] = []
  private var events: [ReplicaEvent] = []
  private var notices: [CheckNotice] = []
  /// The core's decisions; empty unless tracing is on.
  private var traces: [TraceEvent] = []

  private(set) var hasFrames = false

  var hasReports: Bool { !events.isEmpty || !notices.isEmpty }

  mutating func trace(_ events: [TraceEvent]) {
    if !events.isEmpty { traces += events }
  }

  package mutating func takeTraces() -> [TraceEvent] { exchange(&traces, with: []) }

  mutating func report(_ event: ReplicaEvent) { events.append(event) }

  mutating func notify(_ kind: CheckNotice.Kind, _ text: String) {
    notices.append(CheckNotice(kind: kind, description: text))
  }

  package mutating func takeNotices() -> [CheckNotice] { exchange(&notices, with: []) }

  /// Appends a frame to those for `peer`.
  mutating func write(
    to peer: NodeID, _ trafficClass: TrafficClass, _ frame: (inout ByteWriter) -> Void
  ) {
    hasFrames = true
    let position = outboxes.firstIndex { $0.peer == peer && $0.trafficClass == trafficClass }
    if let position {
      frame(&outboxes[position].writer)
    } else {
      outboxes.append(Outbox(peer: peer, trafficClass: trafficClass))
      frame(&outboxes[outboxes.count - 1].writer)
    }
  }

  /// Removes and returns all frames to send. Call ``reuse(_:)`` afterwards.
  package mutating func takeOutboxes() -> [Outbox] {
    hasFrames = false
    return exchange(&outboxes, with: [])
  }

  /// Takes back the sent outboxes, and empties them. Only small buffers are kept.
  ///
  /// Counter-example to keeping any capacity: a buffer that is still shared is allocated again, and the
  /// allocator rounds a large one up by a page. After one large frame, it grows by a page in every turn,
  /// until the system refuses the memory and the node dies.
  package mutating func reuse(_ sent: consuming [Outbox]) {
    guard outboxes.isEmpty else { return }
    outboxes = consume sent
    for position in outboxes.indices where outboxes[position].writer.count > 0 {
      if outboxes[position].writer.bytes.capacity <= 2_048 {
        outboxes[position].writer.bytes.removeAll(keepingCapacity: true)
      } else {
        outboxes[position].writer = ByteWriter(capacity: 512)
      }
    }
  }

  /// Frees the empty outboxes of a peer, which may never return under its ID.
  mutating func forget(_ peer: NodeID) { outboxes.removeAll { $0.peer == peer && $0.writer.count == 0 } }

  /// Drops all frames that haven't been sent.
  mutating func disown() { (outboxes, hasFrames) = ([], false) }

  package mutating func takeEvents() -> [ReplicaEvent] { exchange(&events, with: []) }
}
