import RaftCore
import RaftStore
import RaftSystem

/// An operation of the log that a node has begun to apply.
package struct ApplyingMark: ByteCodable, Hashable {
  package var entry: EntryID
  /// The number of operations before this one in its entry.
  package var position: Int
  package var revision: UInt64
  /// The name of the command; empty if it wasn't decoded.
  var name: Bytes = []

  static let nameBytesMax = 400

  /// The revision, with the command's name if that is known.
  package var title: String {
    "revision \(revision)"
      + (name.isEmpty ? "" : " (\(name.legible(upTo: Self.nameBytesMax, isProse: true)))")
  }

  package func encode(into writer: inout ByteWriter) {
    entry.encode(into: &writer)
    writer.write(UInt32(clamping: position))
    writer.write(revision)
    writer.write(name)
  }
}

extension ApplyingMark {
  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    self.init(
      entry: try EntryID(from: &reader), position: Int(try reader.readUInt32()),
      revision: try reader.readUInt64(), name: try reader.readBytes())
  }
}

/// The file `APPLYING` in a node's folder. It only has to outlive the process, so it's never synced. A failed write is
/// ignored, because it can only cost a hint.
final class ApplyingFile {
  enum Slot: Int, CaseIterable {
    /// The operation that is running, or that ended the last run.
    case current
    /// The operation that ended an earlier run, until the node gets past it. Counter-example to one slot: the node starts,
    /// applies earlier entries again, and waits for a majority. The operator stops it, and `recover` finds no mark.
    case fatal
  }

  private static let slotBytes = 512
  private let descriptor: Int32

  init(in folder: String) throws(StoreError) {
    descriptor = try PrivateFile.openLasting("APPLYING", in: folder)
  }

  deinit { close(descriptor) }

  /// The mark in a slot; nil if the slot is empty or damaged.
  subscript(slot: Slot) -> ApplyingMark? {
    get {
      var bytes = Bytes(repeating: 0, count: Self.slotBytes)
      guard pread(descriptor, &bytes, bytes.count, off_t(slot.rawValue * Self.slotBytes)) > 0 else {
        return nil
      }
      var reader = ByteReader(bytes)
      guard let body = try? reader.readBytes(), (try? reader.readUInt32()) == FastChecksum.crc32c(body) else {
        return nil
      }
      return try? ApplyingMark(decoding: body)
    }
    set {
      let body = newValue?.encoded() ?? []
      var writer = ByteWriter(capacity: body.count + 8)
      writer.write(body)
      writer.write(FastChecksum.crc32c(body))
      _ = pwrite(descriptor, writer.bytes, writer.count, off_t(slot.rawValue * Self.slotBytes))
    }
  }
}
