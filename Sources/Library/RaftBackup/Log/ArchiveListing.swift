import RaftText

/// An object whose name tells how far the log is stored: `CLUSTER/LAST.end.log`. Without it, the loss of the newest segment
/// would pass for the end of the log.
struct ArchiveEndMarker: CustomStringConvertible {
  /// The single object that version 0.5 overwrites with the name of each new segment.
  static let oldName = "end" + ArchiveSegment.suffix

  let folder: String
  let last: UInt64

  var description: String { "\(folder)\(String(last, digits: 12)).\(Self.oldName)" }
}

extension ArchiveEndMarker {
  init?(_ name: String, in folder: String) {
    guard let last = UInt64(name.dropFirst(folder.count).dropLast(Self.oldName.count + 1)) else { return nil }
    self.init(folder: folder, last: last)
    guard description == name else { return nil }
  }
}

/// The objects in the directory of a cluster, as their names describe them.
struct ArchiveListing {
  /// The cluster's directory with its slash; empty if that directory is the place.
  let folder: String
  /// The backups, oldest first.
  private(set) var backups: [BackupName] = []
  /// The segments, in the order of their last entries.
  private(set) var pieces: [ArchiveSegment] = []
  private(set) var ends: [ArchiveEndMarker] = []
  private(set) var hasOldEnd = false
  /// The latest claim of another cluster to have replaced this one.
  private(set) var lastFailover: FailoverMarker?

  init(_ names: [String], in folder: String) {
    self.folder = folder
    update(from: 0, with: names)
  }

  /// The highest entry that is marked as an end. No segment has replaced a marker that lies apart before all of them, so that
  /// one would hide the loss of the real marker.
  var end: UInt64? {
    guard let last = ends.map(\.last).max() else { return nil }
    return !pieces.isEmpty && pieces.allSatisfy { $0.first - 1 > last } ? nil : last
  }
  var count: Int { backups.count + pieces.count + ends.count }

  /// Lists the backups again, and the log from an entry on.
  mutating func refresh(from index: UInt64, in store: any BackupStore) throws(BackupError) {
    let start = folder + String(index, digits: 12)
    update(from: index, with: try store.names(below: String(folder.dropLast()), after: start))
  }

  private mutating func update(from index: UInt64, with names: [String]) {
    let folder = folder
    backups = names.filter { $0.hasPrefix(folder) }.compactMap { BackupName($0) }.sorted(
      by: BackupName.isOlder)
    pieces = pieces.filter { $0.first < index } + names.compactMap { ArchiveSegment($0, in: folder) }
    pieces.sort { ($0.last, $0.first) < ($1.last, $1.first) }
    ends = ends.filter { $0.last < index } + names.compactMap { ArchiveEndMarker($0, in: folder) }
    lastFailover = FailoverMarker.listed(in: names).max { $0.time < $1.time }
    hasOldEnd = names.contains(folder + ArchiveEndMarker.oldName)
  }

  /// Returns the earliest entry from which segments lead to an entry without a gap.
  func start(ofChainTo index: UInt64, without damaged: Set<String> = []) -> UInt64 {
    var start = index
    for piece in pieces.reversed() where piece.first <= start {
      guard piece.last >= start else { break }
      if damaged.isEmpty || !damaged.contains(piece.description) { start = piece.first - 1 }
    }
    return start
  }
}
