import RaftBackup
import RaftCore
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem

/// A snapshot file for a command to read. It is a local file, or else a copy of a backup or of standard input.
package struct FetchedBackup {
  /// The path of the file.
  package let file: String
  private let isFetched: Bool

  /// Downloads a backup, if `source` is the address of one.
  ///
  /// - Parameters:
  ///   - source: A file, `-`, the address of a backup, or a bucket or directory, for its newest backup.
  ///   - volume: The directory that the command will create. The download is next to it in the meantime,
  ///     or inside it if only that is writable, as at a mount point. Without one, it is a temporary file.
  /// - Throws: ``NodeError`` if the backup doesn't exist or can't be read, and `StoppedNodeDirectoryError` if it can't be
  ///   stored.
  init(_ source: String, beside volume: String?) throws {
    guard source.contains("://") || source == "-" else {
      (file, isFetched) = (source, false)
      return
    }
    (file, isFetched) = (Self.path(beside: volume), true)
    guard source != "-" else {
      try Self.copyStandardInput(to: file)
      return
    }
    do throws(BackupError) {
      let address = try BackupLocation(source)
      let (place, name) =
        if let single = address.splitName { single } else { (address, try Self.newest(in: address)) }
      let store = try place.open()
      StandardError.write("raftnode: \(volume == nil ? "reading" : "restoring") \(place)/\(name)")
      try Self.fetch(name, from: store, as: file)
    } catch {
      if error.code == Self.localFailure { throw StoppedNodeDirectoryError.failed("\(error)") }
      throw NodeError(error, at: source)
    }
  }

  /// The code of an error of this machine's disk.
  private static let localFailure = "local"

  static func path(beside volume: String?) -> String {
    guard let volume else {
      // `/tmp` is often in memory.
      let folder = Environment.value(of: "TMPDIR") ?? (access("/var/tmp", W_OK) == 0 ? "/var/tmp" : "/tmp")
      return "\(folder)/raftnode-\(String(UInt64.random(in: 0 ... .max), radix: 36)).fetched"
    }
    return RestoredVolumeBuilder.downloadPath(beside: volume)
  }

  /// Removes the downloaded file.
  package func remove() {
    if isFetched { TemporaryFileCleanup.remove(file) }
  }

  /// A snapshot is read several times, which a pipe doesn't allow.
  private static func copyStandardInput(to file: String) throws {
    var piece = try StandardInput.take()
    guard SnapshotFile.begins(piece) else {
      let cause =
        piece.count < 8
        ? ", because it ends after \(TextFormatting.count(piece.count, "byte")). \(StandardInput.adviceOnEarlyEnd)"
        : ""
      throw StoppedNodeDirectoryError.unfit("standard input is not a snapshot file\(cause)")
    }
    TemporaryFileCleanup.add(file)
    do throws(StoreError) {
      let copy = try SequentialFileWriter(draft: file)
      while !piece.isEmpty {
        try copy.append(piece[...])
        guard let next = FileSystemCalls.read(1 << 20, from: STDIN_FILENO) else {
          throw .failed("standard input cannot be read: \(systemReason())")
        }
        piece = next
      }
    } catch {
      TemporaryFileCleanup.remove(file)
      throw StoppedNodeDirectoryError.failed("\(error)")
    }
    // A later error would name the temporary file, and blame the copy.
    guard SnapshotFile.endsEarly(file) else { return }
    TemporaryFileCleanup.remove(file)
    throw StoppedNodeDirectoryError.unfit(
      "standard input is truncated: it ends before the snapshot does. \(StandardInput.adviceOnEarlyEnd)")
  }

  private static func newest(in place: BackupLocation) throws(BackupError) -> String {
    try place.backupsOfOneCluster().last?.name ?? ""
  }

  private static func fetch(
    _ name: String, from store: any BackupStore, as file: String
  ) throws(BackupError) {
    func locally<Value>(_ body: () throws(StoreError) -> Value) throws(BackupError) -> Value {
      do throws(StoreError) { return try body() } catch { throw BackupError("\(error)", code: localFailure) }
    }
    let copy = try locally { () throws(StoreError) in try SequentialFileWriter(draft: file) }
    TemporaryFileCleanup.add(file)
    let line = ProgressLine(isLogged: true)
    defer { line.end() }
    var count: UInt64 = 0
    do throws(BackupError) {
      try store.read(name) { bytes, total throws(BackupError) in
        try locally { () throws(StoreError) in try copy.append(bytes[...]) }
        count += UInt64(bytes.count)
        let share = total.map { " of \($0) bytes (\(count * 100 / max($0, 1))%)" } ?? " bytes"
        line.tell("downloading: \(count)\(share)")
      }
    } catch {
      TemporaryFileCleanup.remove(file)
      throw error
    }
  }
}

extension BackupName {
  /// The start of the backup, in the format of logs.
  package var time: String { Timestamp(seconds: Int(seconds)).text }
}

extension NodeError {
  /// Creates the error for a place of backups. Its status tells a script whether trying again can help.
  init(_ error: BackupError, at place: String) {
    let text = "\(place): \(error)"
    self =
      error.isPassing
      ? .placeUnreachable(text) : [0, 404].contains(error.status) ? .senseless(text) : .placeRefused(text)
  }
}
