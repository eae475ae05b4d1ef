import RaftSystem

/// A node's directory. This object creates it, marks it, and locks it against other processes.
///
/// `@unchecked Sendable` because nothing in it changes once it is open, and the lock belongs to the open file.
package final class VolumeDirectory: @unchecked Sendable {
  /// The formats, which differ in the files of the consensus store and the data store.
  package enum Format: Int, Sendable {
    /// Both are RocksDB databases. Only earlier versions create this format.
    case database = 1
    /// The log is in segments.
    case segments = 2
    /// The snapshots are in plain files too.
    case files = 3
  }

  /// The name of a backup that is downloaded into the directory in which it will be restored.
  package static let download = "backup.fetched"
  private static let mark = "raftnode volume, format "
  /// The name of the hard link that tests a new volume's file system.
  private static let probe = "LOCK.link"

  let path: String
  let neededFiles: NeededFiles
  /// The open lock file, which holds the lock.
  private let lock: Int32
  /// The format at the time of opening.
  private(set) var format = Format.database

  /// Creates or opens a directory.
  ///
  /// - Parameters:
  ///   - path: The directory.
  ///   - needsLinks: Whether to refuse a new volume on a file system without hard links. An existing volume
  ///     opens anyway, so that its data can be moved.
  ///   - newFormat: The format of a new volume.
  ///   - foreignNames: The files of others that a new volume may have.
  ///   - makeLink: Makes a hard link, and returns 0 or the error number.
  /// - Throws: ``StoreError/failed(_:)`` with a message that names the directory, the problem and a remedy.
  init(
    at path: String, needsLinks: Bool, newFormat: Format = .segments, besides foreignNames: [String] = [],
    makeLink: (String, String) -> Int32 = { link($0, $1) == 0 ? 0 : errno }
  ) throws(StoreError) {
    self.path = path
    neededFiles = NeededFiles(in: path)
    try Self.makeDirectory(path)
    lock = try Self.takeLock(path)
    // If this throws, the lock is released along with this object.
    if let found = try Self.checkMark(path, besides: foreignNames) {
      format = found
    } else {
      if needsLinks { try Self.expectLinks(in: path, makeLink) }
      try Self.writeMark(path, newFormat)
      format = newFormat
    }
    neededFiles.add("\(path)/VOLUME")
    // With another file of that name, a second process could enter the directory.
    neededFiles.add("\(path)/LOCK", openAs: lock)
  }

  /// Locks a directory without changing anything in it.
  ///
  /// - Throws: ``StoppedNodeDirectoryError`` if it is not a volume or is in use.
  init(reading path: String) throws(StoppedNodeDirectoryError) {
    self.path = path
    neededFiles = NeededFiles(in: path)
    _ = try Self.format(reading: path)
    lock = try Self.takeLock(reading: path)
    // A node may have changed the format until the lock was taken.
    format = try Self.format(reading: path)
  }

  private static func format(reading path: String) throws(StoppedNodeDirectoryError) -> Format {
    var status = stat()
    guard stat(path, &status) == 0 else {
      throw .noVolume("the directory \(path) cannot be read: \(systemReason())")
    }
    guard status.st_mode & S_IFMT == S_IFDIR else { throw .noVolume("\(path) is not a directory") }
    let text: String?
    do { text = try contents(of: "\(path)/VOLUME") } catch { throw .noVolume("\(error)") }
    guard let text else {
      throw .noVolume("\(path) has no file VOLUME, so it is not the data directory of a disk-backed node")
    }
    let line = text.prefix { $0 != "\n" }
    guard line.hasPrefix(mark), let number = Int(line.dropFirst(mark.count)) else {
      throw .noVolume("\(path)/VOLUME is invalid, so the format of \(path) is unknown")
    }
    guard let format = Format(rawValue: number) else { throw .noVolume(unknown(number, path)) }
    return format
  }

  private static func unknown(_ format: Int, _ path: String) -> String {
    "\(path) is of format \(format), and this version reads formats 1 to 3"
  }

  private static func takeLock(reading path: String) throws(StoppedNodeDirectoryError) -> Int32 {
    // A volume that was never opened, or was copied without the lock file, is not in use.
    let descriptor = open("\(path)/LOCK", O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else {
      if errno == ENOENT { return open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) }
      throw .noVolume("the file \(path)/LOCK cannot be opened: \(systemReason())")
    }
    // A shared lock excludes a node too. On NFS, an exclusive one needs a descriptor that can write.
    guard flock(descriptor, LOCK_SH | LOCK_NB) == 0 else {
      let owner = owner(in: descriptor)
      close(descriptor)
      throw .inUse("\(path) is in use by \(owner): stop the node first")
    }
    return descriptor
  }

  deinit {
    // Counter-example to only closing it: another thread is starting a program, whose process shares the lock until it
    // has loaded that program.
    flock(lock, LOCK_UN)
    close(lock)
  }

  /// Creates a directory and any missing parents, readable only by this user.
  package static func makeDirectory(_ path: String) throws(StoreError) {
    var prefix = path.hasPrefix("/") ? "" : "."
    for part in path.split(separator: "/") {
      let parent = prefix.isEmpty ? "/" : prefix
      prefix += "/\(part)"
      if mkdir(prefix, 0o700) == 0 {
        try syncDirectory(parent)
      } else if errno != EEXIST {
        throw .failed("the directory \(path) cannot be created: \(systemReason())")
      }
    }
    var status = stat()
    guard stat(path, &status) == 0 else {
      throw .failed("the directory \(path) cannot be used: \(systemReason())")
    }
    guard status.st_mode & S_IFMT == S_IFDIR else { throw .failed("\(path) is not a directory") }
  }

  /// Creates a directory for a database, or tightens the permissions of an existing one, so that only this user
  /// can read it. The library that fills it asks for mode 755.
  static func makePrivateDirectory(_ path: String) throws(StoreError) {
    try makeDirectory(path)
    // This is not permitted in another user's directory, or on file systems without modes. There, permissions
    // are up to the owner.
    guard chmod(path, 0o700) == 0 || errno == EPERM else {
      throw .failed(
        "the permissions of the directory \(path) cannot be restricted to its owner: \(systemReason())")
    }
  }

  static func takeLock(_ path: String) throws(StoreError) -> Int32 {
    let descriptor = try PrivateFile.openLasting("LOCK", in: path)
    guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
      let owner = owner(in: descriptor)
      close(descriptor)
      throw .failed(
        "\(path) is in use by \(owner): each node needs its own data directory; use another one, or stop that process"
      )
    }
    // The process id is only informational. Nothing relies on it.
    let owner = "\(getpid())\n"
    if ftruncate(descriptor, 0) == 0 { _ = pwrite(descriptor, owner, owner.utf8.count, 0) }
    return descriptor
  }

  /// Returns the process that claims to hold the lock.
  private static func owner(in descriptor: Int32) -> String {
    let owner = String(decoding: FileSystemCalls.read(32, from: descriptor) ?? [], as: UTF8.self).prefix {
      $0.isNumber
    }
    return owner.isEmpty ? "another process" : "process \(owner)"
  }

  /// Checks that the file system has hard links. Large writes to a state need them, and so do its snapshots.
  private static func expectLinks(in path: String, _ makeLink: (String, String) -> Int32) throws(StoreError) {
    let name = "\(path)/\(probe)"
    unlink(name)
    let number = makeLink("\(path)/LOCK", name)
    unlink(name)
    // Other errors, such as that of a full disk, say nothing about the file system.
    guard [EPERM, EOPNOTSUPP, ENOSYS].contains(number) else { return }
    throw .failed(
      "the file system of \(path) does not support hard links (\(systemReason(number))), which "
        + "a disk-backed node needs: use a directory on another file system, such as ext4 or XFS")
  }

  /// Returns the format in the mark; nil if the directory is empty.
  private static func checkMark(_ path: String, besides known: [String]) throws(StoreError) -> Format? {
    let file = "\(path)/VOLUME"
    guard let text = try contents(of: file) else {
      if let name = try firstForeignName(in: path, besides: known) {
        guard !isDirectory("\(path)/consensus") else {
          throw .corrupt(
            "\(path) holds the log of a node, but no file VOLUME: put it back, or replace this member")
        }
        throw .failed(
          "\(path) contains '\(name)' but no file VOLUME, so it is not a raftnode data directory; use an empty one"
        )
      }
      return nil
    }
    let line = text.prefix { $0 != "\n" }
    guard line.hasPrefix(mark), let number = Int(line.dropFirst(mark.count)) else {
      throw .corrupt("\(file) is invalid, so the format of \(path) is unknown")
    }
    guard let format = Format(rawValue: number) else { throw .failed(unknown(number, path)) }
    return format
  }

  /// Changes the format atomically and durably.
  func mark(as format: Format) throws(StoreError) { try Self.writeMark(path, format) }

  private static func writeMark(_ path: String, _ format: Format) throws(StoreError) {
    try PrivateFile.replace("\(path)/VOLUME", with: "\(mark)\(format.rawValue)\n")
  }

  private static func contents(of file: String) throws(StoreError) -> String? {
    if let text = FileSystemCalls.text(of: file, upTo: 256) { return text }
    guard errno == ENOENT else { throw .file(file, cannotBe: "read") }
    return nil
  }

  /// Returns the name of an item that a new volume does not have. Files left by an in-memory node do not
  /// count.
  private static func firstForeignName(in path: String, besides known: [String]) throws(StoreError) -> String?
  {
    // What a node keeps when it moves its data aside is no sign of a wrong directory.
    guard access("\(path)/\(RejoinFile.name)", F_OK) != 0 else { return nil }
    return try names(in: path).first { name in
      !["LOCK", "VOLUME.new", "SYNCED", download, probe].contains(name) && !VolumeContents.isIgnored(name)
        && !name.hasPrefix("members-of-") && !known.contains(name)
    }
  }

  /// Returns the names of the items in a directory, sorted.
  package static func names(in path: String) throws(StoreError) -> [String] {
    guard let names = FileSystemCalls.names(in: path) else {
      throw .failed("the directory \(path) cannot be read: \(systemReason())")
    }
    return names.sorted()
  }

  /// Removes a directory that contains only files.
  static func removeDirectory(_ path: String) throws(StoreError) {
    for name in try names(in: path) where unlink("\(path)/\(name)") != 0 {
      throw .failed("the file \(path)/\(name) cannot be removed: \(systemReason())")
    }
    guard rmdir(path) == 0 else {
      throw .failed("the directory \(path) cannot be removed: \(systemReason())")
    }
  }

  /// Removes a file, or a directory with all that it holds, as far as possible.
  package static func removeTree(_ path: String) {
    guard unlink(path) != 0 else { return }
    for name in (try? names(in: path)) ?? [] { removeTree("\(path)/\(name)") }
    rmdir(path)
  }

  /// Makes the names in a directory durable.
  package static func syncDirectory(_ path: String) throws(StoreError) {
    let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { throw .failed("the directory \(path) cannot be opened: \(systemReason())") }
    defer { close(descriptor) }
    guard PlatformFileOperations.sync(descriptor) == 0 else {
      throw .failed("the directory \(path) cannot be synced: \(systemReason())")
    }
  }
}

/// An error from inspecting or changing the directory of a stopped node by hand.
package enum StoppedNodeDirectoryError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The directory is not a volume, or not one of this version.
  case noVolume(String)
  /// A process is using the directory.
  case inUse(String)
  /// The contents do not allow the requested operation.
  case unfit(String)
  /// The environment failed.
  case failed(String)

  package var description: String {
    switch self {
    case .noVolume(let reason), .inUse(let reason), .unfit(let reason), .failed(let reason): reason
    }
  }
}

// Access for inspection only.
extension VolumeDirectory {
  static func isDirectory(_ path: String) -> Bool {
    var status = stat()
    return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
  }

  /// Returns the number and total size of the files in a directory, without subdirectories.
  static func sizes(in path: String) throws(StoreError) -> (count: Int, bytes: UInt64) {
    guard let sizes = FileSystemCalls.sizes(in: path, depth: 0) else {
      throw .failed("the directory \(path) cannot be read: \(systemReason())")
    }
    return sizes
  }

  /// Returns the number of synced writes, if it was recorded.
  static func syncedCount(in path: String) -> UInt64? {
    guard access("\(path)/SYNCED", F_OK) == 0 else { return nil }
    return try? SyncedWriteCountFile(reading: path).value
  }
}
