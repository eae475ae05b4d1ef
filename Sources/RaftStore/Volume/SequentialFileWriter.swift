import RaftSystem

/// A new file that is written sequentially.
package final class SequentialFileWriter {
  package let path: String
  private let descriptor: Int32
  /// The number of bytes written, and the number of those already on their way to the device.
  private var bytes: UInt64 = 0
  private var begun: UInt64 = 0

  private static let stepBytes: UInt64 = 4 << 20

  /// Creates a file. Its name must not exist yet.
  init(_ path: String) throws(StoreError) {
    self.path = path
    descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw .file(path, cannotBe: "created") }
  }

  /// Creates a file as ``PrivateFile/openDraft(_:)`` does. It may replace a draft.
  package init(draft path: String) throws(StoreError) {
    self.path = path
    descriptor = try PrivateFile.openDraft(path)
  }

  deinit { close(descriptor) }

  package func append(_ bytes: ArraySlice<UInt8>) throws(StoreError) {
    try note(bytes.count, FileSystemCalls.write(bytes, to: descriptor))
  }

  package func append(_ bytes: UnsafeRawBufferPointer) throws(StoreError) {
    try note(bytes.count, FileSystemCalls.write(bytes, to: descriptor))
  }

  private func note(_ count: Int, _ isWritten: Bool) throws(StoreError) {
    guard isWritten else { throw .file(path, cannotBe: "written") }
    bytes += UInt64(count)
    if bytes - begun >= Self.stepBytes { beginSync() }
  }

  /// Starts writing data to the device, so that little is left when the file is synced. Otherwise, syncs of
  /// other files, which clients are waiting for, would queue up behind a gigabyte. This guarantees nothing,
  /// and may fail.
  private func beginSync() {
    PlatformFileOperations.beginSync(descriptor, from: begun, bytes: bytes - begun)
    begun = bytes
  }

  package func sync() throws(StoreError) {
    guard PlatformFileOperations.sync(descriptor) == 0 else { throw .file(path, cannotBe: "synced") }
  }

  /// Gives the file the owner, the group and the permissions of another one.
  func copyAccess(of other: String) throws(StoreError) {
    var old = stat()
    guard stat(other, &old) == 0 else { throw .file(other, cannotBe: "read") }
    let isCopied =
      fchown(descriptor, old.st_uid, old.st_gid) == 0 && fchmod(descriptor, old.st_mode & 0o777) == 0
    // A user can't give a file to a foreign group. That does no harm if only this user could read the file.
    guard isCopied || old.st_uid == geteuid() && old.st_mode & 0o044 == 0 else {
      throw .file(other, cannotBe: "replaced with the same owner and permissions")
    }
  }

  /// Gives a draft its final name, and makes both the content and the name durable.
  ///
  /// - Parameter needsDirectorySync: Whether to fail if the directory can't be synced, as on some network drives.
  package func finish(as name: String, needsDirectorySync: Bool = true) throws(StoreError) {
    try sync()
    guard rename(path, name) == 0 else { throw .failed("\(path) cannot be renamed: \(systemReason())") }
    do { try VolumeDirectory.syncDirectory(PrivateFile.folder(of: name)) } catch {
      if needsDirectorySync { throw error }
    }
  }
}
