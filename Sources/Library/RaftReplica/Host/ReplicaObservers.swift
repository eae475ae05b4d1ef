import RaftCore

/// Those who follow a replica from other threads.
struct ReplicaObservers: Sendable {
  /// It keeps the first events of a replica for a log that can only be attached after the start.
  let events = ObserverBroadcaster<ReplicaEvent>(keeping: 64)
  /// The term in which this node leads, or nil if it doesn't.
  let leadership = ObserverBroadcaster<Term?>(keeping: 1)
  let checks = ObserverBroadcaster<CheckNotice>(keeping: 64)
  let notable = ObserverBroadcaster<String>(keeping: 64)

  func report(_ event: ReplicaEvent) {
    events.send(event)
    guard event == .stopped else { return }
    events.end()
    leadership.end()
    checks.end()
    notable.end()
  }
}
