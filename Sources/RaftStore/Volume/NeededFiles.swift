import RaftSystem
import Synchronization

/// The files that the next start of a node must find in its directory.
///
/// Writes and syncs of an open file succeed after it has lost its name. Without a look at the paths, a node whose directory was
/// removed would acknowledge writes that end with its process.
///
/// Whoever removes or replaces such a file calls ``forget(_:)`` first, so each loss is the work of another program.
package final class NeededFiles: Sendable {
  private struct File {
    var descriptor: Int32?
  }

  private struct Database {
    let directory: File
    let listFiles: @Sendable () -> [String]
  }

  /// The node's directory.
  let volume: String
  private let files: Mutex<[String: File]>
  /// They have their own lock, so that the log never waits for the listing of a large database.
  private let databases = Mutex<[String: Database]>([:])

  init(in volume: String) {
    self.volume = volume
    files = Mutex([volume: File()])
  }

  /// Requires that a path exists. With a descriptor, it must lead to that very file, because a copy gets no further writes.
  func add(_ path: String, openAs descriptor: Int32? = nil) {
    files.withLock { $0[path] = File(descriptor: descriptor) }
  }

  /// Records that a file takes no more writes, so that a copy is as good.
  func willClose(_ descriptor: Int32, of path: String) {
    files.withLock { if $0[path]?.descriptor == descriptor { $0[path] = File() } }
  }

  func forget(_ path: String) { files.withLock { $0[path] = nil } }

  /// Requires a directory whose files come and go.
  ///
  /// - Parameter listFiles: Returns the names that are needed at the moment. A name that has left the list never returns.
  func addDatabase(_ path: String, listFiles: @escaping @Sendable () -> [String]) {
    let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    let database = Database(
      directory: File(descriptor: descriptor < 0 ? nil : descriptor), listFiles: listFiles)
    databases.withLock { $0[path] = database }
  }

  /// Returns once the database's `listFiles` runs no more.
  func forgetDatabase(_ path: String) {
    let database = databases.withLock { $0.removeValue(forKey: path) }
    if let descriptor = database?.directory.descriptor { close(descriptor) }
  }

  /// Returns the error that ends the node if a path has lost its file. The result means nothing once the store is closed.
  package func findLoss() -> StoreError? {
    // The least path is the directory, if that is lost too.
    let lost =
      files.withLock { $0.filter { Self.isLost($0.key, $0.value) }.keys.min() }
      ?? databases.withLock { $0.compactMap { Self.firstLoss(in: $0.key, $0.value) }.min() }
    return lost.map {
      .failed(
        "\($0) was removed, renamed, replaced or unmounted while the node ran, so a restart would not find what it "
          + "writes. Put it back, or replace this member")
    }
  }

  private static func firstLoss(in path: String, _ database: Database) -> String? {
    if isLost(path, database.directory) { return path }
    let needed = database.listFiles()
    let present = Set(FileSystemCalls.names(in: path) ?? [])
    // A compaction may have removed a file since the first list.
    let name = needed.first {
      !present.contains($0) && isLost("\(path)/\($0)", File()) && database.listFiles().contains($0)
    }
    return name.map { "\(path)/\($0)" }
  }

  private static func isLost(_ path: String, _ file: File) -> Bool {
    var (named, opened) = (stat(), stat())
    // Other errors may pass, and say nothing about the file.
    guard stat(path, &named) == 0 else { return errno == ENOENT || errno == ENOTDIR || errno == ESTALE }
    // Counter-example to remembering the numbers: an overlay file system changes them when it copies a file up.
    guard let descriptor = file.descriptor, fstat(descriptor, &opened) == 0 else { return false }
    return named.st_dev != opened.st_dev || named.st_ino != opened.st_ino
  }
}
