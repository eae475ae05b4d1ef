import RaftCore
import RaftText

/// A location for backups, which is a bucket or a folder. Every call blocks, so use it on a separate thread.
package protocol BackupStore: AnyObject {
  /// Writes a small object.
  func put(_ content: UnsafeRawBufferPointer, as name: String) throws(BackupError)
  /// Begins an object that is written in parts. It becomes visible once it is complete.
  func begin(_ name: String) throws(BackupError) -> any ObjectDraft
  /// Returns the size of an object in bytes, or nil if it does not exist.
  func length(of name: String) throws(BackupError) -> UInt64?
  /// Returns the names of all objects below a folder. If `folder` is empty, returns all names in the
  /// location.
  func names(below folder: String) throws(BackupError) -> [String]
  /// Deletes an object if it exists.
  func delete(_ name: String) throws(BackupError)
  /// Reads an object piece by piece. `take` also receives the size of the object, if that is known.
  func read(_ name: String, _ take: (Bytes, _ total: UInt64?) throws(BackupError) -> Void) throws(BackupError)
  /// Removes leftovers from unfinished runs if they are older than a day.
  ///
  /// - Parameters:
  ///   - folder: The cluster's folder.
  ///   - now: Seconds since 1970.
  func removeRemains(in folder: String, at now: UInt64) throws(BackupError)
}

/// An object that is being written.
package protocol ObjectDraft: AnyObject {
  /// Appends a part. All parts except the last have the same length of at least 5 MiB.
  func add(_ part: UnsafeRawBufferPointer) throws(BackupError)
  /// Makes the complete object visible.
  func complete() throws(BackupError)
  /// Removes all parts. Errors are ignored, because any leftover parts are removed a day later.
  func abandon()
}

extension BackupAddress {
  /// Returns the backups in the location, oldest first, with their names relative to it.
  package func backups() throws(BackupError) -> [(name: String, backup: BackupName)] {
    let found = try open().names(below: "").compactMap { name in
      // If the location is the folder of a cluster, names do not include that folder.
      (BackupName(name) ?? BackupName("c/\(name)")).map { (name: name, backup: $0) }
    }
    return found.sorted { BackupName.isOlder($0.backup, $1.backup) }
  }

  /// Returns the same list, if it has backups of exactly one cluster.
  package func backupsOfOneCluster() throws(BackupError) -> [(name: String, backup: BackupName)] {
    let found = try backups()
    guard !found.isEmpty else { throw BackupError("there is no backup") }
    let clusters = Dictionary(grouping: found.map(\.backup), by: \.cluster).values.compactMap(\.last)
    guard clusters.count == 1 else {
      let lines = clusters.sorted(by: BackupName.isOlder).map {
        "\n  \(self)/\($0.cluster)  last backup \(CalendarTime(seconds: $0.seconds).text())"
      }
      throw BackupError("there are backups of several clusters; name one of them:" + lines.joined())
    }
    return found
  }

  /// Opens the location.
  ///
  /// - Throws: ``BackupError`` if settings are missing or invalid.
  package func open(_ settings: StorageSettings = .ofProcess) throws(BackupError) -> any BackupStore {
    switch self {
    case .bucket(let bucket, let prefix): try BucketStore(bucket, prefix: prefix, settings)
    case .folder(let path): FolderStore(path)
    }
  }
}
