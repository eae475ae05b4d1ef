/// The work that timers and outboxes have for a leader.
package struct QueueAgenda: Sendable {
  /// The time for which ``nextTimer`` looks ahead, in milliseconds. It exceeds the pause between the looks of an idle leader.
  package static var horizon: UInt64 { 2_000 }

  package let hasEvents: Bool
  /// The number of timers that can run now.
  package var dueTimers = 0
  /// The time of the first timer after those; nil if there is none within the ``horizon``.
  package var nextTimer: UInt64?

  package init(hasEvents: Bool) { self.hasEvents = hasEvents }
}

/// The sizes of a machine's timers and outboxes.
package struct QueueBacklog: Sendable {
  /// The number of waiting timers; nil if the machine has no such field.
  package var timers: Int?
  package var outboxes: [OutboxBacklog]

  package init(timers: Int?, outboxes: [OutboxBacklog]) { (self.timers, self.outboxes) = (timers, outboxes) }
}

/// The events that wait in an ``Outbox``.
public struct OutboxBacklog: Hashable, Sendable {
  /// The coding key of the field, or a path of them.
  public package(set) var name: String
  /// The number of events that haven't been delivered.
  public package(set) var count: Int
  /// The outbox's ``Outbox/limit``.
  public package(set) var limit: Int

  package init(name: String, count: Int, limit: Int) {
    (self.name, self.count, self.limit) = (name, count, limit)
  }
}
