import RaftCore
import RaftSystem

/// A file that exists while a node acknowledges writes without syncing them. It holds the machine's boot id.
/// If the file is found after another boot, the machine has failed in the meantime, and the end of the log
/// may be lost.
///
/// If only the process dies, nothing is lost, because the system still writes the data it was given.
package final class UnsyncedWritesMarkerFile: Sendable {
  private let folder: String
  private let isSynced: Bool
  private let boot: String

  private var path: String { "\(folder)/UNSYNCED" }

  /// Checks a node's directory for the file.
  ///
  /// - Parameters:
  ///   - folder: The directory.
  ///   - isSynced: Whether the node now syncs writes before it acknowledges them.
  ///   - boot: The machine's boot id.
  /// - Throws: ``StoreError`` if the file cannot be read or written.
  init(in folder: String, isSynced: Bool, boot: String = presentBoot()) throws(StoreError) {
    (self.folder, self.isSynced, self.boot) = (folder, isSynced, boot)
    // Counter-example to taking it for absent: it belongs to the node's former user, and the loss goes unnoticed.
    let path = self.path
    guard Self.text(of: path) != nil || errno == ENOENT else { throw .file(path, cannotBe: "read") }
    if !hasLostWrites { try renew() }
  }

  /// Whether the end of the log may be lost.
  var hasLostWrites: Bool {
    guard let found = Self.text(of: path) else { return false }
    return found != boot
  }

  /// Records that the log is complete, because it has caught up or was never in danger.
  func renew() throws(StoreError) {
    guard !isSynced else { return try remove() }
    guard Self.text(of: path) != boot else { return }
    let descriptor = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw .file(path, cannotBe: "written") }
    defer { RaftSystem.close(descriptor) }
    let bytes = Bytes(boot.utf8)
    guard write(descriptor, bytes, bytes.count) == bytes.count, PlatformFileOperations.sync(descriptor) == 0
    else {
      throw .file(path, cannotBe: "written")
    }
    try VolumeDirectory.syncDirectory(folder)
  }

  /// Records that everything is synced and no more writes follow.
  func close() throws(StoreError) {
    if !hasLostWrites { try remove() }
  }

  private func remove() throws(StoreError) {
    guard unlink(path) == 0 else {
      if errno == ENOENT { return }
      throw .file(path, cannotBe: "removed")
    }
    try VolumeDirectory.syncDirectory(folder)
  }

  /// Returns the system's id for the current boot of the machine, or a new one if the system hides it.
  ///
  /// Counter-example to a fixed text for an unknown boot: it is the same after a power loss.
  static func presentBoot(_ id: String? = SystemBootIdentity.id) -> String {
    id.flatMap { $0.isEmpty ? nil : $0 } ?? "unknown \(UInt64.random(in: 0 ... .max))"
  }

  private static func text(of path: String) -> String? {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return nil }
    defer { RaftSystem.close(descriptor) }
    return String(decoding: FileSystemCalls.read(64, from: descriptor) ?? [], as: UTF8.self)
  }
}
