import RaftCore

// The node's identity.

extension DurableStore {
  /// Returns the node's identity, or nil if none has been stored.
  ///
  /// - Throws: ``StoreError/corrupt(_:)`` if the record is damaged.
  public func identity() throws(StoreError) -> NodeIdentity? {
    guard let stored = try consensus.get(ReplicaRecordKeys.identity) else { return nil }
    return try ChecksummedValueFormat.read(
      ReplicaRecordKeys.identity, stored, "the record of the node's identity"
    ) {
      reader throws(MalformedBytes) in try NodeIdentity(from: &reader)
    }
  }

  /// Stores the node's identity durably.
  ///
  /// - Throws: ``StoreError``.
  public mutating func setIdentity(_ identity: NodeIdentity) throws(StoreError) {
    try expectNoFailure()
    batch.put(
      ChecksummedValueFormat.write(ReplicaRecordKeys.identity) { identity.encode(into: &$0) },
      for: ReplicaRecordKeys.identity)
    try commitBatch()
    try tellStatesOfCluster()
  }

  func tellStatesOfCluster() throws(StoreError) {
    if let home = states as? any ClusterIDRecordingStorage, let cluster = try identity()?.cluster {
      try home.enter(cluster)
    }
  }
}
