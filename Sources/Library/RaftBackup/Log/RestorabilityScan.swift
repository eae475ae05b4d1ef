import RaftChecksum
import RaftCore
import RaftSystem

/// Finds out what a destination can restore, again and again, and at a bounded cost. Every call blocks.
///
/// The names show whether segments lead from a backup to the last stored entry. The checksums of new objects are compared
/// at once, and those of the others in turn.
package final class RestorabilityScan {
  /// The things that the writers have reported.
  package struct ReportedBackupProgress: Sendable {
    /// The name of the last backup.
    let backup: String
    /// The last stored entry; nil if no log is stored.
    package var stored: UInt64?
    /// The time of the log from which every moment has been restorable; nil if none has been yet.
    package var from: UInt64?
    /// The results of the former check, which another member may have made.
    package var checked: UInt64 = 0
    package var former = ScanResult()

    package init(backup: String) { self.backup = backup }
  }

  package struct ScanResult: Hashable, Sendable {
    /// The time of the log at the oldest backup that leads to the last stored entry; 0 if none does.
    package var from: UInt64 = 0
    /// The difference from the claim; empty if there is none.
    package var failure = ""
    /// The damaged object that the failure names; empty if it names none.
    package var damaged = ""
    /// Whether the newest data is not safe without another backup.
    package var needsBackup = false

    package init() {}
  }

  /// The bytes after which a check reads no further new object. Of a larger backup, it reads the head and the length.
  private static var newBytesMax: Int { 16 << 20 }
  /// The average bytes of older objects that are read with each full list.
  private static var oldBytes: Int { 256 << 10 }
  /// The number of new objects, and of older ones, that a check reads at most.
  private static var objectsMax: Int { 16 }
  /// The CRC-32C of any bytes that end with their own CRC-32C, as segments and backups do.
  private static var soundChecksum: UInt32 { 0x4867_4BC7 }

  private let cluster: String
  private var listing: ArchiveListing
  private var positions: [String: BackupPosition] = [:]
  /// The objects that no restore can use, and those of them that are only in an archive storage class.
  private var damaged = Set<String>()
  private var cold = Set<String>()
  private var lastBackup: String?
  /// The older object that was read last, and the bytes that the next ones may have.
  private var turn = (name: "", credit: 0)

  package init(of cluster: ClusterID) {
    self.cluster = cluster.description
    listing = ArchiveListing([], in: "\(cluster)/")
  }

  package var objectCount: Int { listing.count }

  /// Compares a claim with the destination.
  ///
  /// - Parameter isFull: Whether to list the whole directory, and not only what follows the former check.
  package func check(_ claim: ReportedBackupProgress, in store: any BackupStore, isFull: Bool)
    throws(BackupError)
    -> ScanResult
  {
    do throws(BackupError) {
      let finding = try look(at: claim, in: store, isFull: isFull)
      if finding.failure.isEmpty || finding.failure == claim.former.failure { return finding }
    } catch {
      if error.isPassing { throw error }
    }
    // A list is no snapshot: other members add and delete objects meanwhile.
    return try look(at: claim, in: store, isFull: true)
  }

  private func look(at claim: ReportedBackupProgress, in store: any BackupStore, isFull: Bool)
    throws(BackupError)
    -> ScanResult
  {
    if isFull {
      let names = try store.names(below: cluster)
      (listing, positions) = (ArchiveListing(names, in: listing.folder), [:])
      damaged.formIntersection(names)
      cold.formIntersection(names)
      if names.contains(claim.former.damaged) { _ = try read(claim.former.damaged, in: store) }
      try readOlderObjects(in: store)
    } else {
      try listing.refresh(from: claim.checked, in: store)
    }
    try readNewObjects(of: claim, in: store)
    return try judge(claim, in: store)
  }

  // MARK: - Contents

  private func readNewObjects(of claim: ReportedBackupProgress, in store: any BackupStore) throws(BackupError)
  {
    if let name = listing.backups.last?.description, name != lastBackup {
      _ = try read(name, in: store)
      lastBackup = name
    }
    let pieces = listing.pieces.filter { $0.last > claim.checked && $0.first <= claim.stored ?? 0 }
    var bytes = 0
    for piece in pieces.suffix(Self.objectsMax) where bytes < Self.newBytesMax {
      bytes += try read(piece.description, in: store)
    }
  }

  private func readOlderObjects(in store: any BackupStore) throws(BackupError) {
    turn.credit = min(turn.credit, 0) + Self.oldBytes
    let names = (listing.pieces.map(\.description) + listing.backups.map(\.description)).sorted()
    let next = names.firstIndex { $0 > turn.name } ?? 0
    for name in (names[next...] + names[..<next]).prefix(Self.objectsMax) where turn.credit > 0 {
      turn.credit -= try read(name, in: store)
      turn.name = name
    }
  }

  /// Notes whether an object is damaged. Returns the number of bytes that this has cost.
  private func read(_ name: String, in store: any BackupStore) throws(BackupError) -> Int {
    func note(isSound: Bool) { if isSound { damaged.remove(name) } else { damaged.insert(name) } }
    cold.remove(name)
    if name.hasSuffix(BackupName.suffix), let length = try store.length(of: name), length > Self.newBytesMax {
      note(isSound: try position(of: name, in: store)?.fileBytes == length)
      return Self.oldBytes
    }
    var (checksum, count) = (0 as UInt32, 0)
    do throws(BackupError) {
      try store.read(name) { bytes, _ throws(BackupError) in
        checksum = FastChecksum.crc32c(bytes, in: 0..<bytes.count, seed: checksum)
        count += bytes.count
      }
    } catch {
      if error.isInColdStorage {
        cold.insert(name)
      } else {
        // A rotation may have deleted it since the list.
        guard !error.isPassing, try store.length(of: name) == nil else { throw error }
      }
    }
    note(isSound: checksum == Self.soundChecksum)
    return count
  }

  /// Returns nil if the backup's head is damaged, or in an archive storage class.
  private func position(of name: String, in store: any BackupStore) throws(BackupError) -> BackupPosition? {
    do throws(BackupError) {
      if positions[name] == nil { positions[name] = try BackupPosition(of: name, in: store) }
    } catch {
      guard error.code == BackupPosition.damageCode || error.isInColdStorage else { throw error }
      if error.isInColdStorage { cold.insert(name) }
      damaged.insert(name)
    }
    return positions[name]
  }

  // MARK: - The chain

  private func judge(_ claim: ReportedBackupProgress, in store: any BackupStore) throws(BackupError)
    -> ScanResult
  {
    let backups = listing.backups.map(\.description)
    let start = claim.stored.map { listing.start(ofChainTo: $0, without: damaged) } ?? 0
    var finding = ScanResult()
    let base = start == claim.stored ? nil : try oldest(of: backups, from: start, in: store)
    if let base { finding.from = max(base.logTime, 1) }
    finding.needsBackup = finding.from == 0
    if finding.from == 0 || finding.from > claim.from ?? .max {
      let piece = listing.pieces.last { $0.first <= start && start <= $0.last }
      if let name = piece?.description ?? backups.last(where: damaged.contains) {
        let state = cold.contains(name) ? "in an archive storage class (InvalidObjectState)" : "damaged"
        (finding.failure, finding.damaged) = ("\(name) is \(state)", name)
      } else if backups.isEmpty {
        finding.failure = "all backups are missing"
      } else if start == claim.stored {
        finding.failure = "the newest archived log segment is missing"
      } else if let base {
        finding.failure = "backups or archived log segments before \(base.name) are missing"
      } else {
        finding.failure = "a backup, or the log up to entry \(start), is missing"
      }
    } else if !backups.contains(claim.backup) {
      (finding.failure, finding.needsBackup) = ("\(claim.backup) is missing", true)
    } else if claim.stored != nil, listing.end == nil, !listing.hasOldEnd {
      (finding.failure, finding.needsBackup) = ("the end marker of the log archive is missing", true)
    } else if let failover = listing.lastFailover, let newest = backups.last,
      try position(of: newest, in: store)?.logTime ?? .max <= failover.time
    {
      // An idle cluster stores nothing by itself, so after a drill it would pass for lost.
      finding.failure =
        "a failover or a restore has made the cluster \(failover.successor), which a restore may choose until the next backup"
      finding.needsBackup = true
    }
    return finding
  }

  /// Returns the oldest backup that includes an entry. No later one may be damaged, because a restore would choose it.
  private func oldest(of backups: [String], from index: UInt64, in store: any BackupStore) throws(BackupError)
    -> BackupPosition?
  {
    var range = (backups.lastIndex(where: damaged.contains).map { $0 + 1 } ?? 0)..<backups.count
    // Unless something is wrong, it is the first.
    var (place, found) = (range.lowerBound, nil as BackupPosition?)
    while !range.isEmpty {
      if let position = try position(of: backups[place], in: store), position.index >= index {
        (found, range) = (position, range.lowerBound..<place)
      } else {
        range = (place + 1)..<range.upperBound
      }
      place = range.lowerBound + range.count / 2
    }
    return found
  }
}
