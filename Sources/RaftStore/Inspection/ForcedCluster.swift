import RaftCore

/// Recovers a node whose cluster has permanently lost its majority. The node becomes the only voter of a new
/// cluster, with everything in its log.
package enum ForcedCluster {
  /// Changes the folder of a stopped node that has passed ``VolumeCheck``.
  ///
  /// Identity, hard state and the entry with the new configuration are written as one batch to one database,
  /// with one sync. A crash therefore leaves either the unchanged member of the old cluster or the member of
  /// the new one. The node also gets a new id, because an incarnation takes part in only one cluster. The
  /// entry has a term of its own, so that no log of the old cluster contains an entry with the same id.
  ///
  /// - Parameters:
  ///   - path: The folder.
  ///   - identity: The node's new identity: a new id in a new cluster.
  /// - Returns: The entry that names the node the only voter.
  /// - Throws: ``VolumeRefusal``. In that case nothing has changed, unless the device failed.
  package static func form(at path: String, _ identity: NodeIdentity) throws(VolumeRefusal) -> EntryID {
    // Opening a volume would create one if it is missing.
    _ = try VolumeFolder(reading: path)
    do throws(StoreError) {
      var store = try Volume.open(VolumeOptions(path: path))
      return try store.becomeOnlyVoter(identity)
    } catch {
      switch error {
      case .corrupt(let reason): throw .unfit(reason)
      default: throw .failed("\(error)")
      }
    }
  }
}

extension DurableStore {
  /// Moves the node into a new cluster as its only voter, after everything in its log.
  mutating func becomeOnlyVoter(_ identity: NodeIdentity) throws(StoreError) -> EntryID {
    guard let known = try self.identity(), let recovered = try recover() else {
      throw .corrupt("the node is in no cluster: there is nothing to recover")
    }
    guard identity.cluster != nil, identity.cluster != known.cluster, identity.node != known.node else {
      throw .failed("a new cluster has a new id, and so have its members")
    }
    var configuration = recovered.baseConfiguration?.configuration
    for case .configuration(let later) in recovered.entries.map(\.content) { configuration = later }
    let new: Configuration
    do throws(ConfigurationError) {
      new = try Configuration(
        members: [Member(id: identity.node, address: identity.address, store: .durable)],
        voters: [identity.node], leaseTimeoutTicks: configuration?.leaseTimeoutTicks,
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
    batch.put(StoredRecord.write(StoredKey.identity) { identity.encode(into: &$0) }, for: StoredKey.identity)
    try commitBatch()
    synced?.note(writes)
    return id
  }
}
