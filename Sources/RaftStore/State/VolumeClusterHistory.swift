import RaftCore
import Synchronization

/// The clusters that a volume has belonged to. There are several after `recover`, which can't change a machine's own files.
package final class VolumeClusterHistory: Sendable {
  let names = Mutex<[String]>([])

  /// The ID of the present cluster; nil if the node is in none yet.
  package var current: String? { names.withLock { $0.last } }

  package func contains(_ name: String) -> Bool { names.withLock { $0.contains(name) } }
}

/// A home of states that could be taken for those of another cluster.
protocol ClusterIDRecordingStorage: StateHome {
  /// Records the node's cluster durably.
  func enter(_ cluster: ClusterID) throws(StoreError)
}
