import RaftCore

/// The backups of one cluster in a place, and the pieces of its log. Every call blocks.
package struct LogArchive {
  /// The code of an error that names a missing or damaged segment.
  package static let gapCode = "gap"

  package let store: any BackupStore
  /// The backups, oldest first.
  private let backups: [(name: String, backup: BackupName)]
  /// The segments, in the order of their last entries.
  private let pieces: [ArchiveSegment]
  /// The last entry that was stored; nil if nothing tells.
  private let end: UInt64?
  private let folder: String

  /// Lists a place.
  ///
  /// - Throws: ``BackupError`` unless it has backups of exactly one cluster.
  package init(at place: BackupLocation) throws(BackupError) {
    try self.init(in: try place.open(), at: "\(place)/")
  }

  /// Lists a store. In errors, the prefix comes before the directories of clusters.
  ///
  /// - Parameter id: The cluster to take, if the store may have several.
  package init(in store: any BackupStore, at prefix: String = "", of id: String = "") throws(BackupError) {
    let names = try store.names(below: id)
    backups = try BackupName.ofOneCluster(in: names, at: prefix)
    let cluster = backups[0].name.split(separator: "/").dropLast().joined()
    let folder = cluster.isEmpty ? "" : cluster + "/"
    // The end comes from an earlier list than the segments, which could otherwise lack one that was stored in between.
    let earlier = ArchiveListing(names, in: folder)
    let text = earlier.hasOldEnd ? try store.content(of: folder + ArchiveEndMarker.oldName) : []
    let oldEnd = ArchiveSegment(folder + String(decoding: text, as: UTF8.self), in: folder)?.last
    let listing = ArchiveListing(try store.names(below: cluster), in: folder)
    end = [earlier.end, oldEnd].compactMap { $0 }.max() ?? listing.end
    pieces = listing.pieces
    (self.store, self.folder) = (store, folder)
  }

  /// The last entry that is known to have been stored; 0 if there is none.
  package var lastIndex: UInt64 { end ?? 0 }

  /// Whether a segment or an end marker is there.
  package var hasSegments: Bool { end != nil || !pieces.isEmpty }

  package var newestBackupName: String { backups[backups.count - 1].name }

  /// Stores an end marker for an archive that has none yet, so that a backup without one beside it shows a loss.
  ///
  /// - Parameter index: The entry that the first segment will follow, which then deletes this marker, or an earlier one.
  package static func markBeginning(after index: UInt64, in cluster: String, of store: any BackupStore)
    throws(BackupError)
  {
    let marker = ArchiveEndMarker(folder: cluster + "/", last: index)
    func end() throws(BackupError) -> UInt64? {
      ArchiveListing(try store.names(below: cluster), in: marker.folder).end
    }
    guard try end() == nil else { return }
    try store.putOnce(ArchiveSegment.mark, as: marker.description)
    // If the first segment has come in between, this marker would hide its loss.
    if try end() ?? 0 > index { try store.delete(marker.description) }
  }

  /// Returns the newest backup whose last command satisfies a condition, which must also hold for all earlier ones.
  package func newestBackup(where isEarly: (_ revision: UInt64, _ time: UInt64) -> Bool) throws(BackupError)
    -> BackupPosition?
  {
    for (name, backup) in backups.reversed() where isEarly(backup.index, backup.seconds * 1_000) {
      let position = try BackupPosition(of: name, in: store)
      if isEarly(position.revision, position.time) { return position }
    }
    return nil
  }

  /// Returns the oldest backup that isn't in an archive storage class.
  package func oldestBackup() throws(BackupError) -> BackupPosition {
    for (name, _) in backups.dropLast() {
      if let position = try BackupPosition.unlessCold(of: name, in: store) { return position }
    }
    return try BackupPosition(of: backups[backups.count - 1].name, in: store)
  }

  /// Returns the oldest backup beyond an entry that a segment continues.
  package func continuedBackup(after index: UInt64) throws(BackupError) -> BackupPosition? {
    for (name, _) in backups {
      guard let position = try BackupPosition.unlessCold(of: name, in: store) else { continue }
      if position.index > index, !pieces(after: position.index).isEmpty { return position }
    }
    return nil
  }

  private func pieces(after index: UInt64) -> [ArchiveSegment] {
    pieces.filter { $0.first - 1 <= index && index < $0.last }
  }

  /// Returns some entries that directly follow an index; none only at the end of the log archive.
  ///
  /// - Throws: ``BackupError``, with ``gapCode`` if those entries are missing or damaged.
  package func entries(after index: UInt64, of cluster: ClusterID) throws(BackupError) -> [Entry<Bytes>] {
    let candidates = pieces(after: index)
    for piece in candidates.reversed() {
      guard let entries = piece.entries(in: try store.content(of: piece.description), of: cluster) else {
        continue
      }
      try checkOverlaps(with: piece, entries, of: cluster)
      return Array(entries.drop { $0.id.index.rawValue <= index })
    }
    func gap(_ text: String) -> BackupError { BackupError(text, code: Self.gapCode) }
    if let piece = candidates.last { throw gap("\(piece) is damaged") }
    let next = pieces.filter { $0.last > index }.map(\.first).min()
    if let last = next.map({ $0 - 1 }) ?? end, last > index {
      let missing = ArchiveSegment(folder: folder, first: index + 1, last: last)
      throw gap("the entries \(missing.first) to \(last) are missing (\(missing))")
    }
    if end == nil, let last = pieces.last?.last {
      let marker = ArchiveEndMarker(folder: folder, last: last)
      throw gap("the log archive's end marker \(marker) is missing, so later segments may be lost")
    }
    return []
  }

  /// Checks that other segments agree with one. Counter-example to trusting names: a copy of the nodes' disks runs under
  /// the same cluster ID, and a restore joins two histories into a state that never existed.
  private func checkOverlaps(with piece: ArchiveSegment, _ entries: [Entry<Bytes>], of cluster: ClusterID)
    throws(BackupError)
  {
    for other in pieces where other != piece && other.first <= piece.last && piece.first <= other.last {
      let others = other.entries(in: try store.content(of: other.description), of: cluster) ?? []
      let start = max(piece.first, other.first)
      let pairs = zip(
        entries.dropFirst(Int(start - piece.first)), others.dropFirst(Int(clamping: start - other.first)))
      guard pairs.allSatisfy({ $0.0.id == $0.1.id && $0.0.content == $0.1.content }) else {
        throw BackupError(
          "\(piece) and \(other) differ, so two clusters have written there", code: Self.gapCode)
      }
    }
  }
}
