import RaftCore

/// The time at which a request ends if it has no result yet.
struct Deadline: Sendable {
  var ticks: Ticks
  /// Whether it moves while the request only waits for this node's own work. A caller's own timeout never does.
  var pauses = false
  /// Whether it spares a write that a leader may have, whose caller then learns the outcome however late it is.
  var sparesSent = false

  /// Moves the deadline if it pauses.
  mutating func pause(for count: Int) { if pauses { ticks = ticks + count } }

  /// Moves the deadline to a later time if it pauses.
  mutating func renew(until later: Ticks) { if pauses { ticks = max(ticks, later) } }
}
