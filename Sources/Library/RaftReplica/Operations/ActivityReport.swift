import RaftJSON
import RaftTransport

extension OperatorReplicaAccess {
  /// Returns the fields of `/activity` that any machine has.
  ///
  /// - Parameter withNames: Whether the viewer may learn of users, clients and namespaces.
  package func activityFields(withNames: Bool) -> [String: any JSONConvertible] {
    let events = recentActivity.journal.entries.map { entry in
      JSONValue([
        "time": entry.time, "level": entry.severity.rawValue, "change": entry.kind != nil,
        "text": withNames ? entry.text : entry.summary,
      ])
    }
    let nodes = recentActivity.timeline.members.map { member in
      JSONValue([
        "addr": member.address, "cpu": (member.load?.thousandths).json,
        "memory": (member.load?.residentBytes).json,
      ])
    }
    return ["now": loop.wallMilliseconds, "name": clusterName.json, "events": events, "nodes": nodes]
  }

  /// The content of `/charts`.
  package var charts: JSONValue {
    recentActivity.timeline.json(
      of: Set(currentStatus.members.map(\.address)).sorted(), at: loop.milliseconds)
  }
}
