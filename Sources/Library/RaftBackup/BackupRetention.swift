import RaftCore
import RaftText

/// Decides which objects of a cluster are no longer needed, once a backup is complete.
///
/// A schedule promises a number of backups, and thereby a time. Counter-example to counting alone: with three daily
/// backups, a burst of writes forces three more within a minute, and those of the last days are gone.
package struct BackupRetention {
  /// The things that must stay.
  package struct KeptObjects {
    let count: Int
    let seconds: UInt64
    /// The time of the log from which every moment is restorable; nil if the schedule stores no log.
    package var restorableFrom: UInt64?
    /// The backups that outlast the rotation, each with the entries that stay with it.
    package var spared: [(name: String, after: UInt64, through: UInt64)] = []

    package init(keeping count: Int, every seconds: UInt64) {
      (self.count, self.seconds) = (max(count, BackupName.keptMin), seconds)
    }
  }

  /// The number of extra backups that one rotation examines. Earlier rotations have examined the older ones.
  private static var examinedMax: Int { 8 }

  private let store: any BackupStore
  private let newest: BackupName
  private let listing: ArchiveListing

  /// Lists the cluster's directory. Like every other call, it blocks.
  package init(in store: any BackupStore, after newest: BackupName) throws(BackupError) {
    (self.store, self.newest) = (store, newest)
    listing = ArchiveListing(try store.names(below: newest.cluster), in: newest.cluster + "/")
  }

  /// Returns the objects to delete, in order. If the oldest backups are among them, it also returns the time of the log
  /// at the oldest one that stays.
  package func surplus(under promise: KeptObjects) throws(BackupError) -> (
    names: [String], oldestTime: UInt64?
  ) {
    // A slow upload may end after later ones.
    let backups = listing.backups.filter { !BackupName.isOlder(newest, $0) }
    let regular = Self.regular(among: backups, every: promise.seconds).suffix(promise.count)
    guard let first = regular.first else { return ([], nil) }
    var names = backups[..<first].map(\.description)
    let extras = Set(backups.indices.dropLast(promise.count).dropFirst(first)).subtracting(regular).sorted()
    for place in extras.suffix(Self.examinedMax)
    where isRedundant(backups[place], after: backups[place - 1], promise) {
      names.append(backups[place].description)
    }
    names.removeAll { name in promise.spared.contains { $0.name == name } }
    // Only a readable backup tells which segments it needs. Waiting for one in an archive class would keep all segments forever.
    var readable: BackupPosition?
    for place in regular where first > 0 && readable == nil {
      readable = try BackupPosition.unlessCold(of: backups[place].description, in: store)
    }
    guard let oldest = readable else { return (names, nil) }
    let end = listing.end ?? .max
    for piece in listing.pieces where piece.last <= oldest.index && piece.last < end {
      if promise.spared.contains(where: { piece.last > $0.after && piece.first <= $0.through }) { continue }
      names.append(piece.description)
    }
    // That mark no longer moves, so it would hide the loss of the newest segment together with its own mark.
    if listing.hasOldEnd, listing.end != nil {
      names.append(listing.folder + ArchiveEndMarker.oldName)
    }
    return (names + listing.ends.filter { $0.last < end }.map(\.description), oldest.logTime)
  }

  /// Removes the parts of interrupted uploads.
  package func removeRemains() throws(BackupError) {
    try store.removeRemains(in: newest.cluster, at: CalendarTime.now.seconds)
  }

  /// Returns the positions of the oldest backup, and of each that comes a whole interval after the last such one.
  private static func regular(among backups: [BackupName], every seconds: UInt64) -> [Int] {
    var places: [Int] = []
    for (place, backup) in backups.enumerated() {
      // The time goes back when an operator corrects it.
      let distance = places.last.map { backups[$0].seconds.distance(to: backup.seconds).magnitude }
      if distance ?? .max >= seconds { places.append(place) }
    }
    return places
  }

  /// Returns whether no stored entry needs a backup as its start. In doubt, the backup stays until its time is over.
  private func isRedundant(_ backup: BackupName, after former: BackupName, _ promise: KeptObjects) -> Bool {
    guard let own = try? BackupPosition(of: backup.description, in: store),
      let earlier = try? BackupPosition(of: former.description, in: store)
    else { return false }
    let isReached = listing.start(ofChainTo: own.index) <= earlier.index
    // Before that time, a segment may be listed and yet be damaged.
    if let from = promise.restorableFrom { return isReached && own.logTime > from }
    return isReached || listing.start(ofChainTo: own.index &+ 1) > own.index
  }
}
