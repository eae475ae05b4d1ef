import RaftBackup
import RaftChecksum
import RaftCore
import RaftSystem

/// A bug in retention or storing that the judge must find.
package enum PlantedBackupBug: String, CaseIterable, Sendable {
  /// The rotation counts backups, however close together they are.
  case rotatesByCount = "rotates-by-count"
  /// The rotation deletes one backup too many.
  case extraBackup = "deletes-extra-backup"
  /// The rotation deletes the segment that continues the oldest backup.
  case extraPiece = "deletes-extra-piece"
  /// A segment lacks the commands of its last entry, under a valid checksum.
  case emptyEntry = "stores-empty-entry"
  /// A node that stops doesn't store the rest of the log.
  case forgetsRest = "forgets-rest-at-stop"
  /// Nodes take what was once written for what is there.
  case trustsMemory = "trusts-memory"
}

/// Puts a bug between a node and its destination, so that the node's code needs no switch for it.
final class BuggyBackupStore: WholeObjectStore {
  private let bug: PlantedBackupBug
  private let store: DestinationConnection
  private let stage: BackupRunContext

  init(_ bug: PlantedBackupBug, around store: DestinationConnection, on stage: BackupRunContext) {
    (self.bug, self.store, self.stage) = (bug, store, stage)
  }

  private var remembered: InMemoryObjectStore {
    InMemoryObjectStore(bug == .trustsMemory ? store.destination.lost : [:])
  }

  func object(_ name: String) throws(BackupError) -> Bytes? {
    if let content = remembered.object(name) { content } else { try store.object(name) }
  }

  func names(below folder: String) throws(BackupError) -> [String] {
    Set(try store.names(below: folder) + remembered.names(below: folder)).sorted()
  }

  func write(_ content: Bytes, as name: String) throws(BackupError) {
    if bug == .forgetsRest, stage.isStopping { return }
    let isSpoiled = bug == .emptyEntry && InMemoryObjectStore.entries(ofSegment: name) != nil
    try store.write(isSpoiled ? Self.emptyingLastEntry(of: content) : content, as: name)
    guard bug == .rotatesByCount, BackupName(name) != nil, let keep = stage.promises.newest?.keep else {
      return
    }
    for backup in store.folder.backups.dropLast(Int(keep)) { try store.delete(backup.name) }
  }

  func delete(_ name: String) throws(BackupError) {
    try store.delete(name)
    guard BackupName(name) != nil, let oldest = store.folder.backups.first else { return }
    if bug == .extraBackup { try store.delete(oldest.name) }
    let next = store.folder.pieces.first {
      InMemoryObjectStore.entries(ofSegment: $0)?.upperBound ?? 0 > oldest.last
    }
    if bug == .extraPiece, let next { try store.delete(next) }
  }

  private static func emptyingLastEntry(of piece: Bytes) -> Bytes {
    var (reader, writer) = (ByteReader(piece, in: 16..<piece.count - 4), ByteWriter())
    writer.writeRaw(Bytes(piece.prefix(16)))
    while let entry = try? Entry<Bytes>(from: &reader) {
      (reader.remaining > 0 ? entry : Entry(id: entry.id, content: .empty, bytes: 0)).encode(into: &writer)
    }
    writer.write(FastChecksum.crc32c(writer.bytes))
    return writer.bytes
  }
}
