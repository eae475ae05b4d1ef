import RaftCore
import RaftStore

/// The place where a replica keeps its log.
public enum ReplicaStore: Sendable {
  /// In the memory of the process. An acknowledged write is in the memory of a majority. After a restart, the
  /// node is a new one.
  ///
  /// If `hint` names a file, the node records the other members' addresses there and rejoins them after a
  /// restart. It bootstraps a new cluster only together with all of them, if all have lost their data.
  case memory(hint: String? = nil)
  /// On stable storage, in a directory that belongs to the node. An acknowledged write is durable on a
  /// majority. After a restart, the node keeps its identity. Only a `StoredStateMachine`, such as the key-value
  /// store, and a directory from a version before 0.7 need the package trait `RocksDB`, which is on by default.
  case durable(VolumeOptions)
  /// In a store of your own: a `DurableStore` on top of your ordered stores, or any other type that conforms
  /// to `LogStore` and `SnapshotStore`. Test it with the suites of `RaftStoreConformance`.
  ///
  /// The kind is `.durable` if the store keeps its data when the process restarts, and `.memory` if it
  /// doesn't. The replica calls `open` once, on a thread that may block.
  ///
  /// If the state machine keeps its state in the node (`StoredStateMachine`), all durable members of a
  /// cluster need the same kind of store. Nodes with ``durable(_:)`` send each other their database files,
  /// which other stores can't read.
  case custom(StoreKind, open: @Sendable () throws -> any LogStore & SnapshotStore)

  /// On stable storage, in a directory that belongs to the node, with the default options. A ``Table`` is in memory too.
  public static func folder(_ path: String) -> Self { .durable(VolumeOptions(path: path)) }

  /// Like ``folder(_:)``, but each ``Table`` is in RocksDB. Its rows can exceed memory, and a start doesn't load them. A start
  /// converts the directory from one of the two stores to the other. Without the package trait `RocksDB`, the two are the same.
  public static func database(_ path: String) -> Self {
    var options = VolumeOptions(path: path)
    options.keepsTablesOnDisk = true
    return .durable(options)
  }
}
