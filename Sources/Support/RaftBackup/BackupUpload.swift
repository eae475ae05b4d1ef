import RaftCore
import RaftStore

/// Splits a stream into parts of equal length. Object stores accept at most 10,000 parts, and some require
/// them to be equal.
package struct PartCutter: Sendable {
  package let partBytes: Int
  private var pending: Bytes = []

  /// The minimum size of a part.
  package static let partBytesMin = 16 << 20
  private static let partsMax: UInt64 = 9_000

  /// Creates a cutter for a stream with a known length.
  package init(length: UInt64, partBytesMin: Int = partBytesMin) {
    partBytes = max(partBytesMin, Int(clamping: (length + Self.partsMax - 1) / Self.partsMax))
    pending.reserveCapacity(Int(clamping: min(length, UInt64(partBytes) + 2 << 20)))
  }

  /// Appends bytes. Afterwards, call ``withNext(_:)`` until it returns false.
  package mutating func add(_ bytes: Bytes) { pending += bytes }

  /// Passes the next part to `body` if it is complete.
  package mutating func withNext(
    _ body: (UnsafeRawBufferPointer) throws(BackupError) -> Void
  ) throws(BackupError) -> Bool {
    guard pending.count >= partBytes else { return false }
    let count = partBytes
    try pending.withRawBytes { bytes throws(BackupError) in
      try body(UnsafeRawBufferPointer(rebasing: bytes[..<count]))
    }
    pending.removeFirst(count)
    return true
  }

  /// Passes the remaining bytes to `body`.
  package mutating func withRest(
    _ body: (UnsafeRawBufferPointer) throws(BackupError) -> Void
  ) throws(BackupError) {
    try pending.withRawBytes { bytes throws(BackupError) in try body(bytes) }
    pending = []
  }
}

/// A single backup run. It uploads a snapshot, verifies it, and deletes old backups.
package struct BackupUpload {
  /// The result of a run.
  package struct Result: Hashable, Sendable {
    /// The size of the object in bytes.
    package var bytes: UInt64
    /// The reason why old backups could not be deleted, or nil if there was no error.
    package var complaint: String?
  }

  package var name: BackupName
  package var head: SnapshotFile.Head
  /// The number of backups to keep.
  package var keep: Int
  /// Returns the reason to keep all old backups, once the new one is complete; nil if there is none.
  package var obstacleToDeleting: () -> String? = { nil }

  package init(_ name: BackupName, _ head: SnapshotFile.Head, keep: Int) {
    (self.name, self.head, self.keep) = (name, head, keep)
  }

  /// Performs the run. It blocks, so call it on a separate thread.
  ///
  /// - Parameters:
  ///   - store: The destination.
  ///   - next: Returns the next bytes of the snapshot, starting at an offset.
  ///   - confirm: Throws if another node has taken over the run.
  package func perform(
    in store: any BackupStore, next: (UInt64) throws(BackupError) -> Bytes,
    confirm: () throws(BackupError) -> Void
  ) throws(BackupError) -> Result {
    var encoder = SnapshotFileEncoder(head)
    let length = encoder.fileBytes
    var cutter = PartCutter(length: length)
    cutter.add(encoder.begin())
    if length <= UInt64(cutter.partBytes) {
      while encoder.bytes < head.bytes { cutter.add(encoder.add(try next(encoder.bytes))) }
      cutter.add(try Self.end(of: &encoder))
      try confirm()
      try cutter.withRest { bytes throws(BackupError) in try store.put(bytes, as: name.description) }
    } else {
      let draft = try store.begin(name.description)
      do throws(BackupError) {
        while encoder.bytes < head.bytes {
          cutter.add(encoder.add(try next(encoder.bytes)))
          while try cutter.withNext({ part throws(BackupError) in try draft.add(part) }) {}
        }
        cutter.add(try Self.end(of: &encoder))
        while try cutter.withNext({ part throws(BackupError) in try draft.add(part) }) {}
        try cutter.withRest { part throws(BackupError) in if !part.isEmpty { try draft.add(part) } }
        try confirm()
        try draft.complete()
      } catch {
        draft.abandon()
        throw error
      }
    }
    let found = try store.length(of: name.description)
    guard found == length else {
      throw BackupError(
        "\(name) has \(found.map { "\($0)" } ?? "no") bytes after the upload, and should have \(length)")
    }
    return Result(bytes: length, complaint: tidy(store))
  }

  private static func end(of encoder: inout SnapshotFileEncoder) throws(BackupError) -> Bytes {
    do throws(VolumeRefusal) { return try encoder.finish() } catch { throw BackupError("\(error)") }
  }

  /// Deletes backups beyond the number to keep. If that fails, the new backup is still valid.
  private func tidy(_ store: any BackupStore) -> String? {
    if let obstacle = obstacleToDeleting() { return "old backups are not deleted: \(obstacle)" }
    do throws(BackupError) {
      let names = try store.names(below: name.cluster)
      for old in BackupName.surplus(of: names, after: name, keeping: keep) {
        try store.delete(old.description)
      }
    } catch {
      return "old backups are not deleted: \(error)"
    }
    do throws(BackupError) {
      try store.removeRemains(in: name.cluster, at: CalendarTime.now.seconds)
      return nil
    } catch {
      return "the parts of interrupted uploads are not removed: \(error)"
    }
  }

  /// Tests the destination by writing, reading and deleting a small object.
  package static func probe(_ store: any BackupStore, as name: String) throws(BackupError) {
    let content = Bytes("raftnode writes this to see whether it can.\n".utf8)
    try content.withRawBytes { bytes throws(BackupError) in try store.put(bytes, as: name) }
    var found: Bytes = []
    try store.read(name) { bytes, _ throws(BackupError) in found += bytes }
    guard found == content else { throw BackupError("\(name) reads differently from what was written") }
    _ = try store.names(below: "raftnode-test")
    try store.delete(name)
  }
}
