import RaftCore

/// Creates a folder for the only voter of a new cluster that starts with an existing state.
package enum RestoredVolume {
  /// Creates the folder, which must be missing or empty.
  ///
  /// The state is made durable first, then the node's identity, and finally the log that continues the state,
  /// with a sync. A crash before the end leaves a state without a log. No node starts from such a folder, and
  /// it is not empty, so it can't be used for another attempt.
  ///
  /// - Parameters:
  ///   - path: The folder.
  ///   - last: The last entry reflected in the state.
  ///   - identity: The node's identity in the new cluster.
  ///   - fill: Writes the state, and returns its feature level. Counter-example to starting at level 1: the level
  ///     rises only after a check of all data, and until then the node refuses most commands.
  /// - Throws: ``VolumeRefusal``.
  package static func make(
    at path: String, last: EntryID, _ identity: NodeIdentity,
    _ fill: (MachineState) throws(StoreError) -> UInt8
  ) throws(VolumeRefusal) {
    if VolumeFolder.isFolder(path) {
      let names: [String]
      do throws(StoreError) { names = try VolumeFolder.names(in: path) } catch { throw .failed("\(error)") }
      if let name = names.first(where: { $0 != "lost+found" && $0 != VolumeFolder.download }) {
        throw .noVolume("\(path) is not empty, it holds '\(name)': name a folder that is empty or missing")
      }
    }
    do throws(StoreError) {
      try write(to: path, last, identity, fill)
    } catch {
      switch error {
      case .corrupt(let reason): throw .unfit(reason)
      default: throw .failed("\(error)")
      }
    }
  }

  private static func write(
    to path: String, _ last: EntryID, _ identity: NodeIdentity,
    _ fill: (MachineState) throws(StoreError) -> UInt8
  ) throws(StoreError) {
    var store = try Volume.open(VolumeOptions(path: path), keepsState: true)
    guard try store.recover() == nil, let state = try store.newState() else { throw .notEmpty }
    let level = try fill(state)
    let configuration: Configuration
    do throws(ConfigurationError) {
      configuration = try Configuration(
        members: [Member(id: identity.node, address: identity.address, store: .durable)],
        voters: [identity.node], level: level)
    } catch {
      throw .failed("\(error)")
    }
    try state.flush()
    try store.setIdentity(identity)
    try store.found(
      RecoveredState(
        hardState: HardState(term: last.term, votedFor: nil), base: last,
        baseConfiguration: IndexedConfiguration(index: last.index, configuration: configuration),
        entries: [], commitIndex: last.index, appliedIndex: last.index))
  }
}
