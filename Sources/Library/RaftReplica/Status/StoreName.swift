import RaftCore
import RaftJSON

/// A node's store, as options and responses name it.
package enum StoreName: String, CaseIterable, Sendable {
  /// The data is in memory, and the log and snapshots are on the disk.
  case log
  case database
  case memory

  init(_ kind: StoreKind, isLogStore: Bool) {
    self = kind == .memory ? .memory : isLogStore ? .log : .database
  }

  package var kind: StoreKind { self == .memory ? .memory : .durable }
}

extension StoreName: JSONConvertible {
  package var json: JSONValue { .string(rawValue) }
  package init?(json: JSONValue) { self.init(rawValue: json.string ?? "") }
}

extension NodeStatus {
  package var storeName: StoreName {
    get { StoreName(store, isLogStore: isLogStore) }
    set { (store, isLogStore) = (newValue.kind, newValue == .log) }
  }

  /// The ``joinObstacle`` of a node with the store `log`, if its cluster has in-memory members and may still be downgraded.
  package static var obstacleInMemory: String {
    "the cluster is in memory, and the store log needs feature level \(FeatureLevel.ofLogStore). "
      + "A node without --store joins in memory by itself; any other needs --store memory"
  }

  /// Returns the ``joinObstacle`` of a node with the store `log`, if its cluster is below the level of that store.
  static func obstacleToLogStore(isInMemory: Bool) -> String {
    guard !isInMemory else { return obstacleInMemory }
    return
      "the store log needs feature level \(FeatureLevel.ofLogStore), which the cluster hasn't reached: "
      + "finish its upgrade, or start this node with --store database"
  }

  /// Names the restart that gives this node the default store. It is a problem as soon as that restart would work.
  mutating func addAdviceOnProvisionalMemory() {
    guard clusterID != nil else { return }
    guard level >= FeatureLevel.ofLogStore else {
      return notes.append(
        "\(address) keeps its data only in memory, so that a downgrade works. Once the feature level is "
          + "\(FeatureLevel.ofLogStore), a restart makes it durable.")
    }
    let advice =
      members.count(where: \.isVoter) >= 3
      ? "Restart it with the same options, once raftnode status --can-stop allows that, and one node at a time."
      : "A restart would lose the data, so run raftnode snapshot save FILE first. Then restart all nodes with --restore-from FILE."
    problems.append(
      Problem(
        .notDurable, at: address,
        "\(address) keeps its data only in memory, because it joined below feature level \(FeatureLevel.ofLogStore).",
        advice: advice + " To keep a cache, add --store memory."))
  }
}

extension NodeStatus.MemberStatus {
  package var storeName: StoreName {
    get { StoreName(store, isLogStore: isLogStore) }
    set { (store, isLogStore) = (newValue.kind, newValue == .log) }
  }
}
