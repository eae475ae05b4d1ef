import RaftChecksum
import RaftCore
import RaftSystem

/// Encodes a ``SnapshotFile``. It takes the content and returns the bytes of the file, independent of their
/// destination.
package struct SnapshotFileEncoder: Sendable {
  private let head: SnapshotFile.Head
  private var checksum: UInt32 = 0
  private var fingerprint = SnapshotFingerprint()
  private var pending: Bytes = []
  /// The number of bytes of the snapshot added so far.
  package private(set) var bytes: UInt64 = 0

  package init(_ head: SnapshotFile.Head) { self.head = head }

  /// The length of the whole file in bytes.
  package var fileBytes: UInt64 {
    let chunkBytesMax = UInt64(SnapshotFile.chunkBytesMax)
    let chunks = (head.bytes + chunkBytesMax - 1) / chunkBytesMax
    return UInt64(SnapshotFile.headBytes) + head.bytes + 8 * chunks + 8
  }

  /// Returns the first bytes of the file.
  package mutating func begin() -> Bytes { counted(head.encoded()) }

  /// Takes the next bytes of the snapshot, and returns the bytes of the file that are complete.
  package mutating func add(_ content: Bytes) -> Bytes {
    fingerprint.add(content)
    bytes += UInt64(content.count)
    pending += content
    var output: Bytes = []
    while pending.count >= SnapshotFile.chunkBytesMax {
      output += chunk(Bytes(pending[..<SnapshotFile.chunkBytesMax]))
      pending.removeFirst(SnapshotFile.chunkBytesMax)
    }
    return output
  }

  /// Returns the last bytes of the file.
  ///
  /// - Throws: ``StoppedNodeDirectoryError`` if the snapshot does not match the header.
  package mutating func finish() throws(StoppedNodeDirectoryError) -> Bytes {
    guard bytes == head.bytes, fingerprint.value == head.fingerprint else {
      throw .unfit("the snapshot arrived damaged: \(bytes) bytes of \(head.bytes); try again")
    }
    let rest = pending.isEmpty ? [] : chunk(pending)
    pending = []
    var end = ByteWriter(capacity: 8)
    end.write(UInt32(0))
    end.write(FastChecksum.crc32c(end.bytes, in: 0..<4, seed: checksum))
    return rest + end.bytes
  }

  private mutating func chunk(_ content: Bytes) -> Bytes {
    var writer = ByteWriter(capacity: content.count + 8)
    writer.write(UInt32(content.count))
    writer.write(FastChecksum.crc32c(content))
    writer.writeRaw(content)
    return counted(writer.bytes)
  }

  private mutating func counted(_ content: Bytes) -> Bytes {
    checksum = FastChecksum.crc32c(content, in: 0..<content.count, seed: checksum)
    return content
  }
}
