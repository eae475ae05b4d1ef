import RaftCore
import RaftStore
import RaftText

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
    /// The time of the oldest backup in the rotation, if older ones were deleted.
    package var oldestTime: UInt64?
  }

  package var name: BackupName
  package var head: SnapshotFile.Head
  /// The number of backups to keep.
  package var keep: Int
  /// Returns the reason to keep all old backups, once the new one is complete; nil if there is none.
  package var obstacleToDeleting: () -> String? = { nil }
  /// Returns the backups that outlast the rotation, each with the entries that stay with it.
  package var kept: () -> [(name: String, after: UInt64, through: UInt64)] = { [] }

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
    var oldestTime: UInt64?
    let complaint = tidy(store, &oldestTime)
    return Result(bytes: length, complaint: complaint, oldestTime: oldestTime)
  }

  private static func end(of encoder: inout SnapshotFileEncoder) throws(BackupError) -> Bytes {
    do throws(VolumeRefusal) { return try encoder.finish() } catch { throw BackupError("\(error)") }
  }

  /// Deletes the backups beyond the number to keep, and the pieces of the log that only they need.
  private func rotate(_ store: any BackupStore) throws(BackupError) -> BackupPosition? {
    let (names, kept) = (try store.names(below: name.cluster), kept())
    let surplus = BackupName.surplus(of: names, after: name, keeping: keep)
    guard let last = surplus.last else { return nil }
    for old in surplus.map(\.description) where !kept.contains(where: { $0.name == old }) {
      try store.delete(old)
    }
    let rest = names.compactMap { BackupName($0) }.filter { BackupName.isOlder(last, $0) }
    let oldest = try BackupPosition(of: (rest.min(by: BackupName.isOlder) ?? name).description, in: store)
    for piece in names.compactMap({ LogPiece($0, in: name.cluster + "/") }) where piece.last <= oldest.index {
      if kept.contains(where: { piece.last > $0.after && piece.first <= $0.through }) { continue }
      try store.delete(piece.description)
    }
    return oldest
  }

  /// Deletes what is no longer needed. If that fails, the new backup is still valid.
  private func tidy(_ store: any BackupStore, _ oldestTime: inout UInt64?) -> String? {
    if let obstacle = obstacleToDeleting() { return "old backups are not deleted: \(obstacle)" }
    do throws(BackupError) {
      oldestTime = try rotate(store)?.logTime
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
