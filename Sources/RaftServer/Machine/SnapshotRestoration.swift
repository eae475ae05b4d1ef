import RaftCore
import RaftStore

extension Applier {
  /// Restores a snapshot file into an empty state, in chunks.
  ///
  /// - Returns: The feature level of the state.
  /// - Throws: `StoreError` if this version can't read the file, or if it is damaged.
  @discardableResult
  package static func restore(
    _ file: SnapshotFileReader, into state: MachineState, blank: Applier
  ) throws(StoreError) -> UInt8 {
    var applier = blank
    try applier.keep(in: state)
    try applier.read(file, spilling: state)
    applier.commit()
    if let failure = applier.failure { throw failure }
    return applier.level
  }

  /// Reads a snapshot file like ``restore(_:into:blank:)``.
  ///
  /// - Parameter blank: An applier whose machine should discard the data, because a snapshot may be larger
  ///   than memory.
  /// - Throws: `StoreError` if this version can't read the file, or if it is damaged.
  package static func check(_ file: SnapshotFileReader, blank: Applier) throws(StoreError) {
    var applier = blank
    try applier.read(file, spilling: nil)
  }

  private mutating func read(
    _ file: SnapshotFileReader, spilling state: MachineState?
  ) throws(StoreError) {
    let source = Self.source(of: file, spilling: state)
    var reader = SnapshotReader(source)
    do throws(MalformedBytes) {
      try restore(from: &reader, last: file.head.last)
    } catch {
      throw source.failure ?? .corrupt("the snapshot cannot be read: \(error)")
    }
    // Also verifies the checksum at the end.
    do throws(VolumeRefusal) { _ = try file.next() } catch { throw .corrupt("\(error)") }
  }

  private static func source(of file: SnapshotFileReader, spilling state: MachineState?) -> SnapshotSource {
    var pending: Bytes = []
    return SnapshotSource(bytes: file.head.bytes) { _, count throws(StoreError) in
      // The chunks can be written early because nothing uses them before the progress record exists, which is
      // written last.
      state?.spillIfFull()
      do throws(VolumeRefusal) {
        while pending.count < count, let next = try file.next() { pending += next }
      } catch {
        throw .corrupt("\(error)")
      }
      guard pending.count >= count else { return nil }
      defer { pending.removeFirst(count) }
      return Bytes(pending[..<count])
    }
  }
}
