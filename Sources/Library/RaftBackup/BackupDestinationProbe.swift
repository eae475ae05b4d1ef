import RaftCore

/// A node's test of a destination. Every call blocks.
package struct BackupDestinationProbe {
  private static let prefix = "raftnode-test"
  private let store: any BackupStore

  package init(of store: any BackupStore) { self.store = store }

  /// Writes, reads, lists and deletes a small object, and then one that is uploaded in parts, like a large backup.
  ///
  /// - Parameter isQuick: Whether to demand only what even the smallest backup needs.
  package func probe(as suffix: String, isQuick: Bool) throws(BackupError) {
    let name = "\(Self.prefix)-\(suffix)"
    let content = Bytes("raftnode writes this to see whether it can.\n".utf8)
    try store.putOnce(content, as: name)
    guard try store.content(of: name) == content else {
      throw BackupError("\(name) reads differently from what was written")
    }
    if isQuick {
      try? store.delete(name)
      return
    }
    _ = try store.names(below: Self.prefix)
    try store.delete(name)
    do throws(BackupError) { try uploadInParts(content, as: "\(name)-parts") } catch {
      throw BackupError(
        "backups above \(MultipartSplitter.partBytesMin >> 20) MiB would fail, because they are uploaded in parts: \(error)",
        isPassing: error.isPassing, code: error.code, status: error.status)
    }
  }

  /// The first part has the real size, because a proxy may limit the size of requests.
  private func uploadInParts(_ last: Bytes, as name: String) throws(BackupError) {
    let parts = [Bytes(repeating: 0, count: MultipartSplitter.partBytesMin), last]
    let draft = try store.begin(name)
    do throws(BackupError) {
      for part in parts { try part.withRawBytes { bytes throws(BackupError) in try draft.add(bytes) } }
      try draft.complete()
    } catch {
      draft.abandon()
      // A bucket that forbids overwriting refuses the request that repeats one whose reply was lost.
      guard error.status != 0, !error.isPassing, try store.alreadyHas(name) else {
        try? store.delete(name)
        throw error
      }
    }
    let (found, expected) = (try store.length(of: name) ?? 0, UInt64(parts[0].count + last.count))
    try store.delete(name)
    guard found == expected else {
      throw BackupError("\(name) has \(found) bytes after the upload, and should have \(expected)")
    }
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
