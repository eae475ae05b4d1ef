import RaftCore

/// A location for backups, which is a bucket or a directory. Every call blocks, so use it on a separate thread.
package protocol BackupStore: AnyObject {
  /// Writes a small object.
  func put(_ content: UnsafeRawBufferPointer, as name: String) throws(BackupError)
  /// Begins an object that is written in parts. It becomes visible once it is complete.
  func begin(_ name: String) throws(BackupError) -> any BackupObjectWriter
  /// Returns the size of an object in bytes, or nil if it does not exist.
  func length(of name: String) throws(BackupError) -> UInt64?
  /// Returns the names of all objects below a directory. If `folder` is empty, returns all names in the
  /// location.
  func names(below folder: String) throws(BackupError) -> [String]
  /// Returns only those that sort after a name.
  func names(below folder: String, after start: String) throws(BackupError) -> [String]
  /// Deletes an object if it exists.
  func delete(_ name: String) throws(BackupError)
  /// Reads an object chunk by chunk. `take` also receives the size of the object, if that is known.
  func read(_ name: String, _ take: (Bytes, _ total: UInt64?) throws(BackupError) -> Void) throws(BackupError)
  /// Removes leftovers from unfinished runs if they are older than a day.
  ///
  /// - Parameters:
  ///   - folder: The cluster's directory.
  ///   - now: Seconds since 1970.
  func removeRemains(in folder: String, at now: UInt64) throws(BackupError)
}

extension BackupStore {
  package func names(below folder: String, after start: String) throws(BackupError) -> [String] {
    try names(below: folder).filter { $0 > start }
  }

  func content(of name: String) throws(BackupError) -> Bytes {
    var content = Bytes()
    try read(name) { bytes, _ throws(BackupError) in content += bytes }
    return content
  }

  /// Returns whether an object that is about to be written exists. A refusal counts as no, because only the reply to
  /// the write names its reason.
  func alreadyHas(_ name: String) throws(BackupError) -> Bool {
    do throws(BackupError) { return try length(of: name) != nil } catch {
      if error.isPassing { throw error }
      return false
    }
  }

  /// Writes a small object, unless it is there with that content.
  ///
  /// Counter-example to looking only before: the reply to the write is lost, and a bucket that forbids overwriting
  /// refuses the repeated request.
  func putOnce(_ content: Bytes, as name: String) throws(BackupError) {
    if try alreadyHas(name), (try? self.content(of: name)) == content { return }
    do throws(BackupError) {
      try content.withRawBytes { bytes throws(BackupError) in try put(bytes, as: name) }
    } catch {
      guard !error.isPassing, (try? self.content(of: name)) == content else { throw error }
    }
  }
}

/// An object that is being written.
package protocol BackupObjectWriter: AnyObject {
  /// Appends a part. All parts except the last have the same length of at least 5 MiB.
  func add(_ part: UnsafeRawBufferPointer) throws(BackupError)
  /// Makes the complete object visible.
  func complete() throws(BackupError)
  /// Removes all parts. Errors are ignored, because any leftover parts are removed a day later.
  func abandon()
}

extension BackupLocation {
  /// Returns the backups in the location, oldest first, with their names relative to it.
  package func backups() throws(BackupError) -> [(name: String, backup: BackupName)] {
    BackupName.listed(in: try open().names(below: ""))
  }

  /// Returns the same list, if it has backups of exactly one cluster.
  package func backupsOfOneCluster() throws(BackupError) -> [(name: String, backup: BackupName)] {
    try BackupName.ofOneCluster(in: try open().names(below: ""), at: "\(self)/")
  }

  /// Opens the location.
  ///
  /// - Throws: ``BackupError`` if settings are missing or invalid.
  package func open(_ settings: S3Settings = .ofProcess) throws(BackupError) -> any BackupStore {
    switch self {
    case .bucket(let bucket, let prefix): try S3BackupStore(bucket, prefix: prefix, settings)
    case .folder(let path): DirectoryBackupStore(path)
    }
  }
}
