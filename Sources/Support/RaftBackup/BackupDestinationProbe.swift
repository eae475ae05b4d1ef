import RaftCore

/// A node's test of a destination. Every call blocks.
package struct BackupDestinationProbe {
  private static let prefix = "raftnode-test"
  private let store: any BackupStore

  package init(of store: any BackupStore) { self.store = store }

  /// Writes, reads and deletes a small object.
  package func probe(as suffix: String) throws(BackupError) {
    let name = "\(Self.prefix)-\(suffix)"
    let content = Bytes("raftnode writes this to see whether it can.\n".utf8)
    try store.putOnce(content, as: name)
    guard try store.content(of: name) == content else {
      throw BackupError("\(name) reads differently from what was written")
    }
    _ = try store.names(below: Self.prefix)
    try store.delete(name)
  }

  /// Leaves a node's address under a token, unless another node has, and returns the address that is there. Nodes that
  /// get different addresses don't share the destination.
  package func meet(at token: UInt64, as address: String) throws(BackupError) -> String {
    let name = "\(Self.prefix)-\(token)"
    if try !store.alreadyHas(name) { try store.putOnce(Bytes(address.utf8), as: name) }
    return String(decoding: try store.content(of: name), as: UTF8.self)
  }

  package func clear(_ token: UInt64) throws(BackupError) { try store.delete("\(Self.prefix)-\(token)") }

  package func backupCount(of cluster: ClusterID) throws(BackupError) -> Int {
    try store.names(below: "\(cluster)").count { BackupName($0) != nil }
  }
}
