import RaftCore

/// The place of one generation of a state machine's own files.
package protocol MachineFilesDirectory: Sendable {
  var path: String { get }

  /// Announces a call that may change the files. A simulated disk fails or crashes here.
  func willChange() throws(StoreError)

  /// Completes a sync of the files.
  func didSync() throws(StoreError)
}

/// The device of a state whose machine lives in its own files. Its only pairs are the replica's records: the last
/// applied entry, the sessions, and the parts of large commands. The machine stores them with its data.
///
/// `@unchecked Sendable` because one thread at a time uses everything except `flush`, which reads only what `attach` set.
package final class DurableMachineMetadataDevice: StateDevice, @unchecked Sendable {
  private var sync: (@Sendable () throws(StoreError) -> Void)?
  package let place: any MachineFilesDirectory
  /// The clusters whose files may be here; nil in a simulation.
  package let clusters: VolumeClusterHistory?
  private var records = MemoryBackend()
  /// The changes that the machine doesn't have yet. Counter-example to passing them on at once: they arise while the
  /// machine reads a snapshot, and it is called from within its own call.
  private var changes: [(key: Bytes, value: Bytes?)] = []

  package init(_ place: any MachineFilesDirectory, clusters: VolumeClusterHistory? = nil) {
    (self.place, self.clusters) = (place, clusters)
  }

  /// Takes the records that the machine has found in its files, and the way to make those files durable.
  package func attach(
    _ found: [(key: Bytes, value: Bytes)], sync: @escaping @Sendable () throws(StoreError) -> Void
  ) {
    for (key, value) in found { records.put(value, for: key) }
    self.sync = sync
  }

  /// Removes and returns the changes for the machine's next commit.
  package func takeChanges() -> [(key: Bytes, value: Bytes?)] {
    defer { changes = [] }
    return changes
  }

  package func get(_ key: Bytes) -> Bytes? { records.get(key) }

  package func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    records.scan(from: lower, to: upper, visit)
  }

  package func apply(_ batch: WriteBatch) throws(StoreError) {
    for operation in batch.operations {
      switch operation {
      case .put(let key, let value): changes.append((key, value))
      case .delete(let key): changes.append((key, nil))
      case .deleteRange: throw .failed("the store in \(place.path) does not support range deletion")
      }
    }
    records.apply(batch)
  }

  package func flush() throws(StoreError) {
    try sync?()
    try place.didSync()
  }

  package func view() -> any OrderedView { records }
}
