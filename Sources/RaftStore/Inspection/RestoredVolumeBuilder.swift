import RaftCore
import RaftSystem

/// Creates a directory for the only voter of a new cluster that starts with an existing state.
package enum RestoredVolumeBuilder {
  /// Creates the directory, which must be missing or empty.
  ///
  /// The state is made durable first, then the node's identity, and finally the log that continues the state,
  /// with a sync. A crash before the end leaves a state without a log. No node starts from such a directory, and
  /// it is not empty, so it can't be used for another attempt.
  ///
  /// - Parameters:
  ///   - path: The directory.
  ///   - last: The last entry reflected in the state. Like the version, it is evaluated after `fill`.
  ///   - identity: The node's identity in the new cluster.
  ///   - version: The version of the state machine.
  ///   - open: Opens the directory, if the machine needs that done in its own way.
  ///   - fill: Writes the state, and returns its feature level. The cluster starts at that level.
  /// - Throws: ``StoppedNodeDirectoryError``.
  package static func make(
    at path: String, last: @autoclosure () -> EntryID, _ identity: NodeIdentity,
    version: @autoclosure () -> UInt32 = 1,
    open: ((VolumeOptions) throws(StoreError) -> DurableStore<RocksBackend>)? = nil,
    _ fill: (MachineState) throws(StoreError) -> UInt8
  ) throws(StoppedNodeDirectoryError) {
    try inEmptyDirectory(path) { () throws(StoreError) in
      let options = VolumeOptions(path: path)
      var store = if let open { try open(options) } else { try Volume.open(options, keepsState: true) }
      guard try store.recover() == nil, let state = try store.newState() else { throw .notEmpty }
      let level: UInt8
      do throws(StoreError) { level = try fill(state) } catch {
        // The directory was empty, and is still locked. This lets the operator try another moment in it.
        for name in (try? VolumeDirectory.names(in: path)) ?? [] where !VolumeContents.isIgnored(name) {
          VolumeDirectory.removeTree("\(path)/\(name)")
        }
        throw error
      }
      let configuration = try configuration(of: identity, at: last(), level: level, version: version())
      try state.flush()
      try store.setIdentity(identity)
      try store.found(emptyLog(after: last(), configuration))
      try VolumeSurvey.markAsRestored(path)
    }
  }

  /// Does the same for a machine that starts from a snapshot. Here the identity comes last, because no node starts from a
  /// log without one. With `isPacked`, the machine turns the snapshot into a stored state at its first start.
  package static func make(
    at path: String, last: EntryID, _ identity: NodeIdentity, level: UInt8, version: UInt32, isPacked: Bool,
    _ write: (SnapshotDraft, IndexedConfiguration) throws(StoreError) -> Snapshot
  ) throws(StoppedNodeDirectoryError) {
    try inEmptyDirectory(path) { () throws(StoreError) in
      var store = try Volume.open(VolumeOptions(path: path))
      guard try store.recover() == nil else { throw .notEmpty }
      let configuration = try configuration(of: identity, at: last, level: level, version: version)
      if isPacked { store.lastState = LogBaseRecord.packedState }
      try store.found(emptyLog(after: last, configuration))
      let draft = store.beginSnapshot()
      try store.save(try write(draft, configuration), draft)
      try store.setIdentity(identity)
    }
  }

  /// Returns the path for a download: next to the directory, or inside it if only that is writable, as at a mount point.
  package static func downloadPath(beside volume: String) -> String {
    var folder = volume[...]
    while folder.count > 1, folder.hasSuffix("/") { folder.removeLast() }
    let isInside = access("\(folder)", W_OK) == 0 && access("\(folder)/..", W_OK) != 0
    return isInside ? "\(folder)/\(VolumeDirectory.download)" : "\(folder).fetched"
  }

  private static func inEmptyDirectory(_ path: String, _ write: () throws(StoreError) -> Void)
    throws(StoppedNodeDirectoryError)
  {
    if VolumeDirectory.isDirectory(path) {
      let names: [String]
      do throws(StoreError) { names = try VolumeDirectory.names(in: path) } catch {
        throw .failed("\(error)")
      }
      if let name = names.first(where: { !VolumeContents.isIgnored($0) && $0 != VolumeDirectory.download }) {
        throw .noVolume(
          "\(path) is not empty, it holds '\(name)': use a directory that is empty or doesn't exist")
      }
    }
    do throws(StoreError) {
      try write()
    } catch {
      switch error {
      case .corrupt(let reason): throw .unfit(reason)
      default: throw .failed("\(error)")
      }
    }
  }

  private static func configuration(
    of identity: NodeIdentity, at last: EntryID, level: UInt8, version: UInt32
  ) throws(StoreError) -> IndexedConfiguration {
    do throws(ConfigurationError) {
      let alone = try Configuration(
        members: [Member(id: identity.node, address: identity.address, store: .durable)],
        voters: [identity.node], level: level)
      return IndexedConfiguration(index: last.index, configuration: alone.raisingMachineVersion(to: version))
    } catch {
      throw .failed("\(error)")
    }
  }

  private static func emptyLog(after last: EntryID, _ configuration: IndexedConfiguration) -> RecoveredState<
    Bytes
  > {
    RecoveredState(
      hardState: HardState(term: last.term, votedFor: nil), base: last, baseConfiguration: configuration,
      entries: [], commitIndex: last.index, appliedIndex: last.index)
  }
}
