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
}

extension NodeStatus.MemberStatus {
  package var storeName: StoreName {
    get { StoreName(store, isLogStore: isLogStore) }
    set { (store, isLogStore) = (newValue.kind, newValue == .log) }
  }
}
