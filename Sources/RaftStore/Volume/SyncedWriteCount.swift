import RaftChecksum
import RaftCore
import RaftSystem

/// A lower bound for the number of synced writes of a node. It is written to a separate file after each sync,
/// without syncing that file.
///
/// A log that was truncated or restored from a copy looks like one that was never longer. This file reveals
/// the difference, unless it was lost along with the log. It always survives if the machine kept running, and
/// usually survives otherwise. It can only lag behind, because the number only grows and is written after the
/// sync has returned.
package protocol SyncedWriteCount: Sendable {
  /// The number, or 0 if none was recorded or it cannot be read.
  var value: UInt64 { get }

  /// Records the number of synced writes. If that fails, no harm is done.
  func note(_ value: UInt64)
}

extension SyncedWriteCount {
  /// Checks that a consensus store holds all synced writes.
  ///
  /// - Parameters:
  ///   - consensus: The store.
  ///   - cause: The files that are to blame if it doesn't.
  /// - Throws: ``StoreError/corrupt(_:)``.
  package func expectAll(
    in consensus: some OrderedView, _ cause: @autoclosure () -> String
  ) throws(StoreError) {
    let (synced, writes) = (value, try HardStateRecord.read(in: consensus)?.writes ?? 0)
    guard synced > writes else { return }
    throw .corrupt(
      "\(cause()): the last \(synced - writes) of \(synced) writes to the log are gone, though they were synced, and may "
        + "have been acknowledged. Put the current file back, or remove this member from its cluster and restart it "
        + "with an empty directory")
  }
}

/// The file `SYNCED` of a volume.
final class SyncedWriteCountFile: SyncedWriteCount {
  let descriptor: Int32
  let path: String

  /// Opens the file, or creates it.
  ///
  /// - Throws: ``StoreError`` if the file cannot be opened.
  init(in folder: String) throws(StoreError) {
    path = "\(folder)/SYNCED"
    descriptor = try PrivateFile.openLasting("SYNCED", in: folder)
  }

  /// Opens the file without changing it.
  ///
  /// - Throws: ``StoreError`` if it cannot be opened.
  init(reading folder: String) throws(StoreError) {
    path = "\(folder)/SYNCED"
    descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw .file(path, cannotBe: "opened") }
  }

  deinit { close(descriptor) }

  var value: UInt64 {
    var record = Bytes(repeating: 0, count: 12)
    guard pread(descriptor, &record, record.count, 0) == record.count else { return 0 }
    var reader = ByteReader(record)
    guard let value = try? reader.readUInt64(), let checksum = try? reader.readUInt32(),
      checksum == FastChecksum.crc32c(record, in: 0..<8)
    else { return 0 }
    return value
  }

  func note(_ value: UInt64) {
    var writer = ByteWriter(capacity: 12)
    writer.write(value)
    writer.write(FastChecksum.crc32c(writer.bytes))
    _ = pwrite(descriptor, writer.bytes, writer.bytes.count, 0)
  }
}
