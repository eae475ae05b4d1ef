import RaftCore
import RaftStore
import RaftSystem

/// Backups in a directory that all members should share, such as a mounted network drive.
///
/// The directory must exist. Counter-example to creating it: the drive is not mounted, and backups fill the disk
/// that holds the data.
final class DirectoryBackupStore: BackupStore {
  private static let draftSuffix = ".partial"
  private let path: String

  init(_ path: String) { self.path = path }

  private func file(_ name: String) -> String { "\(path)/\(name)" }

  private static func failure(_ action: String, _ path: String) -> BackupError {
    let hint =
      switch errno {
      case ENOENT where action == "read":
        ". It may have been deleted, or not be mounted here. The directory has to exist on every node"
      case ENOENT: ". The directory has to exist on every node"
      case EACCES where action == "read":
        ". This user lacks the permission to read it; give it that permission, or use the user of the nodes"
      case EACCES, EPERM: ". The user of raftnode needs permission to write there"
      case EROFS: ". If raftnode runs as a service, allow the directory by ReadWritePaths in its unit"
      default: ""
      }
    return BackupError("\(path) cannot be \(action): \(systemReason())\(hint)")
  }

  func put(_ content: UnsafeRawBufferPointer, as name: String) throws(BackupError) {
    let draft = try begin(name)
    do throws(BackupError) {
      try draft.add(content)
      try draft.complete()
    } catch {
      draft.abandon()
      throw error
    }
  }

  func begin(_ name: String) throws(BackupError) -> any BackupObjectWriter {
    var folders = name.split(separator: "/").dropLast()[...]
    var current = path
    while let folder = folders.popFirst() {
      current += "/\(folder)"
      guard mkdir(current, 0o700) == 0 || errno == EEXIST else { throw Self.failure("created", current) }
    }
    guard access(current, W_OK) == 0 else { throw Self.failure("written", current) }
    // Two nodes may write the same backup if one was wrongly believed to be down.
    let draft = file(name) + "." + String(UInt64.random(in: 0 ... .max), radix: 36) + Self.draftSuffix
    return TemporaryFileWriter(
      try BackupError.wrapping { () throws(StoreError) in try SequentialFileWriter(draft: draft) },
      for: file(name))
  }

  func length(of name: String) throws(BackupError) -> UInt64? {
    var facts = stat()
    guard stat(file(name), &facts) == 0 else {
      guard errno == ENOENT else { throw Self.failure("read", file(name)) }
      return nil
    }
    return UInt64(max(facts.st_size, 0))
  }

  func names(below folder: String) throws(BackupError) -> [String] {
    let root = try entries(of: path)
    let folders = folder.isEmpty ? root : root.filter { $0 == folder }
    var names: [String] = []
    for folder in folders {
      if [BackupName.suffix, ArchiveSegment.suffix, SplitMarker.suffix].contains(where: folder.hasSuffix) {
        names.append(folder)
      } else if folder.hasPrefix("c") {
        names += try entries(inCluster: folder).map { "\(folder)/\($0)" }
      }
    }
    return names.filter { !$0.hasSuffix(Self.draftSuffix) }.sorted()
  }

  /// Counter-example to skipping a directory that can't be read: it passes for one without backups.
  private func entries(inCluster folder: String) throws(BackupError) -> [String] {
    // IDs are long, so a neighbor such as `cache` is no obstacle.
    let (path, isCluster) = (file(folder), folder.count > 10 && ClusterID(folder) != nil)
    if let names = FileSystemCalls.names(in: path) { return names }
    guard !isCluster || errno == ENOTDIR || errno == ENOENT else { throw Self.failure("read", path) }
    return []
  }

  private func entries(of path: String) throws(BackupError) -> [String] {
    guard let names = FileSystemCalls.names(in: path) else { throw Self.failure("read", path) }
    return names
  }

  func delete(_ name: String) throws(BackupError) {
    guard unlink(file(name)) == 0 || errno == ENOENT else { throw Self.failure("deleted", file(name)) }
  }

  func read(_ name: String, _ take: (Bytes, _ total: UInt64?) throws(BackupError) -> Void) throws(BackupError)
  {
    let descriptor = open(file(name), O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw Self.failure("read", file(name)) }
    defer { close(descriptor) }
    let total = try length(of: name)
    while true {
      guard let bytes = FileSystemCalls.read(1 << 20, from: descriptor) else {
        throw Self.failure("read", file(name))
      }
      guard !bytes.isEmpty else { return }
      try take(bytes, total)
    }
  }

  func removeRemains(in folder: String, at now: UInt64) throws(BackupError) {
    for name in (try? entries(of: file(folder))) ?? [] where name.hasSuffix(Self.draftSuffix) {
      var facts = stat()
      let path = file("\(folder)/\(name)")
      guard stat(path, &facts) == 0, PlatformFileOperations.changedAt(facts) + 86_400 < now else { continue }
      unlink(path)
    }
  }

  /// A file with a temporary name until it is complete.
  private final class TemporaryFileWriter: BackupObjectWriter {
    private let draft: SequentialFileWriter
    private let path: String

    init(_ draft: SequentialFileWriter, for path: String) { (self.draft, self.path) = (draft, path) }

    func add(_ part: UnsafeRawBufferPointer) throws(BackupError) {
      try BackupError.wrapping { () throws(StoreError) in try draft.append(part) }
    }

    func complete() throws(BackupError) {
      try BackupError.wrapping { () throws(StoreError) in
        try draft.finish(as: path, needsDirectorySync: false)
      }
    }

    func abandon() { unlink(draft.path) }
  }
}
