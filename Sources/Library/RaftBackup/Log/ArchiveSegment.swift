import RaftChecksum
import RaftCore
import RaftSystem
import RaftText

/// An object with consecutive committed entries: `CLUSTER/FIRST-LAST.log`.
///
/// Committed entries are the same on all members. Segments may therefore overlap, and any member may store one at any time.
///
/// Layout: `RAFTLOG1`, the cluster (8 bytes), the entries, and a CRC-32C of all before it (4 bytes).
package struct ArchiveSegment: Hashable, Sendable, CustomStringConvertible {
  static let suffix = ".log"
  static let mark = Bytes("RAFTLOG1".utf8)

  /// The cluster's directory with its slash; empty if that directory is the place.
  let folder: String
  let first: UInt64
  let last: UInt64

  private var fileName: String {
    [first, last].map { String($0, digits: 12) }
      .joined(separator: "-") + Self.suffix
  }

  package var description: String { folder + fileName }

  /// Stores entries as a segment, and marks it as the end of the log.
  package static func put(
    _ entries: [Entry<Bytes>], of cluster: ClusterID, in store: any BackupStore
  ) throws(BackupError) {
    guard let first = entries.first?.id.index, let last = entries.last?.id.index else { return }
    let piece = ArchiveSegment(folder: "\(cluster)/", first: first.rawValue, last: last.rawValue)
    var writer = ByteWriter(capacity: entries.reduce(1_024) { $0 + Int($1.bytes) + 32 })
    writer.writeRaw(mark)
    writer.write(cluster.rawValue)
    for entry in entries { entry.encode(into: &writer) }
    writer.write(FastChecksum.crc32c(writer.bytes))
    try store.putOnce(writer.bytes, as: piece.description)
    try store.putOnce(mark, as: ArchiveEndMarker(folder: piece.folder, last: piece.last).description)
    // If this is refused, the rotation tries again, and reports it.
    try? store.delete(ArchiveEndMarker(folder: piece.folder, last: piece.first - 1).description)
  }

  /// Returns the entries in the segment's content; nil if anything is wrong with them.
  func entries(in content: Bytes, of cluster: ClusterID) -> [Entry<Bytes>]? {
    let end = content.count - 4
    guard end > Self.mark.count, content.starts(with: Self.mark) else { return nil }
    var reader = ByteReader(content, in: Self.mark.count..<end)
    var trailer = ByteReader(content, in: end..<content.count)
    guard (try? trailer.readUInt32()) == FastChecksum.crc32c(content, in: 0..<end),
      (try? reader.readUInt64()) == cluster.rawValue
    else { return nil }
    var entries: [Entry<Bytes>] = []
    while reader.remaining > 0 {
      guard let entry = try? Entry<Bytes>(from: &reader),
        entry.id.index.rawValue == first &+ UInt64(entries.count)
      else { return nil }
      entries.append(entry)
    }
    return entries.last?.id.index.rawValue == last ? entries : nil
  }
}

extension ArchiveSegment {
  /// Parses a name. Returns nil if it isn't that of a segment in the directory.
  init?(_ name: String, in folder: String) {
    let numbers = name.dropFirst(folder.count).dropLast(Self.suffix.count).split(separator: "-")
      .compactMap { UInt64($0) }
    guard numbers.count == 2, numbers[0] > 0, numbers[0] <= numbers[1] else { return nil }
    self.init(folder: folder, first: numbers[0], last: numbers[1])
    guard description == name else { return nil }
  }
}
