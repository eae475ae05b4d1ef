import RaftCore
import RaftReplica

/// Checks what the replicas of a test do with timers and outboxes. Its collections are only accessed by key, never iterated.
package struct QueuePromises {
  /// One field of a state machine in one history. After a failover, the new site may run a timer that the old one has run.
  private struct Field: Hashable {
    let cluster: ClusterID?
    let name: String
  }

  /// The revision at which each timer has run.
  private var runs: [Field: [TimerID: UInt64]] = [:]
  /// The events that the receiver of each outbox has accepted, and the last new one.
  private var sent: [String: Set<EventID>] = [:]
  private var newest: [Field: EventID] = [:]

  package init() {}

  /// Returns the promise that a step breaks; nil if it keeps all.
  package mutating func check(_ activity: QueueActivity, in cluster: ClusterID?) -> String? {
    switch activity {
    case .ran(let name, let id, let context):
      guard context.time >= id.time else { return "\(id) of '\(name)' has run early, at \(context.time)" }
      let earlier = runs[Field(cluster: cluster, name: name), default: [:]].updateValue(
        context.revision, forKey: id)
      guard let earlier, earlier != context.revision else { return nil }
      return "\(id) of '\(name)' has run twice, at revisions \(earlier) and \(context.revision)"
    case .sent(let name, let ids):
      for id in ids where sent[name, default: []].insert(id).inserted {
        guard let last = newest.updateValue(id, forKey: Field(cluster: cluster, name: name)), id < last else {
          continue
        }
        return "the event \(id) of '\(name)' was first delivered after the later \(last)"
      }
      return nil
    case .removed(let name, let ids):
      return ids.first { sent[name]?.contains($0) != true }.map {
        "the event \($0) has left '\(name)', but was never delivered"
      }
    }
  }
}
