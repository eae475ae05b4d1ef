import RaftCore
import RaftStore

/// Splits a stream into parts of equal length. Object stores accept at most 10,000 parts, and some require
/// them to be equal.
package struct MultipartSplitter: Sendable {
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

/// The upload of a snapshot as a backup.
package struct BackupUpload {
  private let name: BackupName
  private let head: SnapshotFile.Head

  package init(_ name: BackupName, _ head: SnapshotFile.Head) { (self.name, self.head) = (name, head) }

  /// Stores the backup, unless an earlier attempt has. It blocks, so call it on a separate thread.
  ///
  /// - Parameters:
  ///   - store: The destination.
  ///   - next: Returns the next bytes of the snapshot, starting at an offset.
  ///   - confirm: Throws if another node has taken over the run.
  /// - Returns: The last entry and the size of the stored object.
  package func perform(
    in store: any BackupStore, next: (UInt64) throws(BackupError) -> Bytes,
    confirm: () throws(BackupError) -> Void
  ) throws(BackupError) -> (index: UInt64, bytes: UInt64) {
    let name = name.description
    do throws(BackupError) {
      if try !store.alreadyHas(name) { try write(to: store, next: next, confirm: confirm) }
    } catch {
      // A bucket that forbids overwriting refuses the request that repeats one whose reply was lost.
      guard error.status != 0, !error.isPassing, try store.alreadyHas(name) else { throw error }
    }
    let (found, position) = (try store.length(of: name), try BackupPosition(of: name, in: store))
    guard found == position.fileBytes else {
      throw BackupError(
        "\(name) has \(found ?? 0) bytes after the upload, and should have \(position.fileBytes)")
    }
    return (position.index, position.fileBytes)
  }

  private func write(
    to store: any BackupStore, next: (UInt64) throws(BackupError) -> Bytes,
    confirm: () throws(BackupError) -> Void
  ) throws(BackupError) {
    var encoder = SnapshotFileEncoder(head)
    let length = encoder.fileBytes
    var cutter = MultipartSplitter(length: length)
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
  }

  private static func end(of encoder: inout SnapshotFileEncoder) throws(BackupError) -> Bytes {
    do throws(StoppedNodeDirectoryError) { return try encoder.finish() } catch {
      throw BackupError("\(error)")
    }
  }
}
