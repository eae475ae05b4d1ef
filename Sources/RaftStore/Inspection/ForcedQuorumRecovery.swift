import RaftCore

/// Recovers a node whose cluster can't go on. The node becomes the only voter of a new cluster.
package enum ForcedQuorumRecovery {
  /// Changes the directory of a stopped node that has passed ``OfflineVolumeChecker``.
  ///
  /// Identity, hard state and the new end of the log are written as one batch to one database,
  /// with one sync. A crash therefore leaves either the unchanged member of the old cluster or the member of
  /// the new one. The node also gets a new id, because an incarnation takes part in only one cluster. The
  /// entry has a term of its own, so that no log of the old cluster contains an entry with the same id.
  ///
  /// - Parameters:
  ///   - path: The directory.
  ///   - identity: The node's new identity: a new id in a new cluster.
  ///   - cut: The first entry to remove, which the stored state must not include; nil to keep the whole log.
  ///   - last: The entry that takes its place.
  /// - Returns: The entry that names the node the only voter.
  /// - Throws: ``StoppedNodeDirectoryError``. In that case nothing has changed, unless the device failed.
  package static func form(
    at path: String, _ identity: NodeIdentity, replacingFrom cut: LogIndex? = nil,
    with last: Entry<Bytes>? = nil
  ) throws(StoppedNodeDirectoryError) -> EntryID {
    try withStore(at: path) { store throws(StoreError) in
      try store.becomeOnlyVoter(identity, replacingFrom: cut, with: last)
    }
  }

  /// Returns the end of a stopped node's log.
  package static func entries(at path: String, from first: LogIndex) throws(StoppedNodeDirectoryError)
    -> [Entry<
      Bytes
    >]
  {
    try withStore(at: path) { store throws(StoreError) in try store.readEntries(from: first, to: nil) }
  }

  private static func withStore<Value>(
    at path: String, _ body: (inout DurableStore<RocksBackend>) throws(StoreError) -> Value
  ) throws(StoppedNodeDirectoryError) -> Value {
    // Opening a volume would create one if it is missing.
    _ = try VolumeDirectory(reading: path)
    do throws(StoreError) {
      var store = try Volume.open(VolumeOptions(path: path))
      return try body(&store)
    } catch {
      switch error {
      case .corrupt(let reason): throw .unfit(reason)
      default: throw .failed("\(error)")
      }
    }
  }
}

extension DurableStore {
  /// Moves the node into a new cluster as its only voter.
  mutating func becomeOnlyVoter(
    _ identity: NodeIdentity, replacingFrom cut: LogIndex? = nil, with last: Entry<Bytes>? = nil
  ) throws(StoreError) -> EntryID {
    guard let known = try self.identity(), let recovered = try recover(isSparing: true) else {
      throw .corrupt("the node is not in a cluster: there is nothing to recover")
    }
    guard identity.cluster != nil, identity.cluster != known.cluster, identity.node != known.node else {
      throw .failed("a new cluster and its members must have new ids")
    }
    if let cut {
      guard cut > base.base.index, cut <= lastIndex else {
        throw .corrupt("the log does not hold entry \(cut)")
      }
      batch.deleteRange(from: ReplicaRecordKeys.entry(cut), to: ReplicaRecordKeys.entriesEnd)
      configurations.removeAll { $0.index >= cut }
      lastIndex = last?.id.index ?? LogIndex(cut.rawValue - 1)
      commitIndex = min(commitIndex, lastIndex)
      if let last { put(last) }
    }
    let configuration = (configurations.last ?? recovered.baseConfiguration)?.configuration
    var own = Member(id: identity.node, address: identity.address, store: .durable)
    own.site = configuration?.member(known.node)?.site ?? own.site
    let new: Configuration
    do throws(ConfigurationError) {
      new = try Configuration(
        members: [own], voters: [identity.node], leaseTimeoutTicks: configuration?.leaseTimeoutTicks,
        level: configuration?.level ?? 1
      ).raisingMachineVersion(to: configuration?.machineVersion ?? 1)
    } catch {
      throw .failed("\(error)")
    }
    hardState = HardState(term: recovered.hardState.term.next, votedFor: nil)
    lastIndex = lastIndex.next
    let id = EntryID(term: hardState.term, index: lastIndex)
    put(Entry(id: id, content: .configuration(new), bytes: UInt32(new.encoded().count)))
    putState(hardState)
    batch.put(
      ChecksummedValueFormat.write(ReplicaRecordKeys.identity) { identity.encode(into: &$0) },
      for: ReplicaRecordKeys.identity)
    try commitBatch()
    synced?.note(writes)
    return id
  }
}
