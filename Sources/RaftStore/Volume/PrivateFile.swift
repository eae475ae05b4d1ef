import RaftSystem

/// Files that only their owner can read, in directories that others may write to.
package enum PrivateFile {
  /// Creates a file for writing, and locks it until the descriptor is closed.
  ///
  /// A draft that a killed process left behind is replaced. Any other file with that name causes an error.
  /// Counter-example: in a shared directory, another user makes `backup.partial` a link to a file of this user.
  /// If it were opened without this check, the snapshot would overwrite that file.
  ///
  /// - Throws: ``StoreError/failed(_:)`` with a message that names the file.
  static func openDraft(_ path: String) throws(StoreError) -> Int32 {
    var descriptor = openNew(path)
    if descriptor < 0, errno == EEXIST {
      try removeDraft(path)
      descriptor = openNew(path)
    }
    guard descriptor >= 0 else { throw .file(path, cannotBe: "written") }
    // The file is new, so the lock is free. It is for processes that find the file later.
    flock(descriptor, LOCK_EX | LOCK_NB)
    return descriptor
  }

  private static func openNew(_ path: String) -> Int32 {
    open(path, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0o600)
  }

  private static func removeDraft(_ path: String) throws(StoreError) {
    // On NFS, an exclusive lock needs a descriptor that can write.
    let descriptor = open(path, O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
    guard descriptor >= 0 else { throw failureToOpen(path) }
    defer { close(descriptor) }
    try expectTrusted(descriptor, at: path)
    guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
      throw .failed("the file \(path) is being written by another process")
    }
    guard unlink(path) == 0 || errno == ENOENT else { throw .file(path, cannotBe: "replaced") }
  }

  /// Opens a permanent file for reading and writing, or creates it if it is missing.
  ///
  /// - Throws: ``StoreError/failed(_:)`` with a message that names the file.
  package static func openLasting(_ name: String, in folder: String) throws(StoreError) -> Int32 {
    let path = "\(folder)/\(name)"
    let descriptor = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw failureToOpen(path) }
    do { try expectTrusted(descriptor, at: path) } catch {
      close(descriptor)
      throw error
    }
    return descriptor
  }

  /// Creates a small file durably. Its name must not exist yet.
  package static func create(_ path: String, with text: String) throws(StoreError) {
    let file = try SequentialFileWriter(path)
    do {
      try file.append(ArraySlice(text.utf8))
      try file.sync()
      // Some network drives can't sync a directory.
      try? VolumeDirectory.syncDirectory(folder(of: path))
    } catch {
      unlink(path)
      throw error
    }
  }

  /// Replaces a small file atomically. After a power failure, it holds either the old content or the new.
  ///
  /// - Parameter isOperators: Whether the file is an operator's, and not a node's. It may then be on a drive that can't sync
  ///   directories. Its owner and permissions stay, so that a service can still read what root has replaced.
  ///   Counter-example to always keeping them: in a shared directory, another user creates a
  ///   node's file first, and can then change each later version.
  /// - Throws: ``StoreError/failed(_:)`` with a message that names the file.
  package static func replace(_ path: String, with text: String, isOperators: Bool = false) throws(StoreError)
  {
    let draft = try SequentialFileWriter(draft: "\(path).new")
    do {
      try draft.append(ArraySlice(text.utf8))
      if isOperators { try draft.copyAccess(of: path) }
      try draft.finish(as: path, needsDirectorySync: !isOperators)
    } catch {
      unlink(draft.path)
      throw error
    }
  }

  /// Returns the directory that contains a file.
  package static func folder(of path: String) -> String {
    path.lastIndex(of: "/").map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
  }

  /// Throws unless an open file is a regular one that no stranger has planted.
  ///
  /// Its owner tells that only in a sticky directory such as `/tmp`. In any other, whoever can create a file can also replace
  /// all others. Counter-example to requiring this user: a container restarts under another user ID, on a volume of its group.
  private static func expectTrusted(_ descriptor: Int32, at path: String) throws(StoreError) {
    var (file, directory) = (stat(), stat())
    guard fstat(descriptor, &file) == 0, stat(folder(of: path), &directory) == 0 else {
      throw .file(path, cannotBe: "examined")
    }
    guard file.st_mode & S_IFMT == S_IFREG else { throw refusal(ofLink: path) }
    guard file.st_uid != geteuid(), file.st_uid != directory.st_uid else { return }
    guard file.st_nlink == 1 else { throw refusal(ofLink: path) }
    guard directory.st_mode & S_ISVTX != 0 else { return }
    throw .failed(
      "\(path) belongs to user \(file.st_uid), in a directory that is shared with others. If you trust that user, "
        + "give its files there to user \(geteuid()) with chown; otherwise, choose another directory")
  }

  private static func failureToOpen(_ path: String) -> StoreError {
    errno == ELOOP ? refusal(ofLink: path) : .file(path, cannotBe: "opened")
  }

  private static func refusal(ofLink path: String) -> StoreError {
    .failed(
      "\(path) is a link, or is not a regular file: put the file itself there, or choose another directory")
  }
}
