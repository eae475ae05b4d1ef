import RaftBackup
import RaftCore
import RaftProcess
import RaftStore
import RaftSystem

/// A snapshot file for a command to read. It is either a local file, or a backup that is downloaded first.
struct FetchedBackup {
  /// The path of the file.
  let file: String
  private let isFetched: Bool

  /// Downloads a backup, if `source` is the address of one.
  ///
  /// - Parameters:
  ///   - source: A file, the address of a backup, or a bucket or folder, for its newest backup.
  ///   - volume: The directory that the command will create. The download is next to it in the meantime,
  ///     or inside it if only that is writable, as at a mount point.
  /// - Throws: ``NodeError`` if the backup doesn't exist, or can't be read.
  init(_ source: String, beside volume: String) throws(NodeError) {
    guard source.contains("://") else {
      (file, isFetched) = (source, false)
      return
    }
    var folder = volume[...]
    while folder.count > 1, folder.hasSuffix("/") { folder.removeLast() }
    let isInside = access("\(folder)", W_OK) == 0 && access("\(folder)/..", W_OK) != 0
    (file, isFetched) = (isInside ? "\(folder)/\(VolumeFolder.download)" : "\(folder).fetched", true)
    do throws(BackupError) {
      let address = try BackupAddress(source)
      let (place, name) =
        if let single = address.splitName { single } else { (address, try Self.newest(in: address)) }
      try Self.fetch(name, from: try place.open(), as: file)
      StandardError.write("raftnode: restoring \(place)/\(name)")
    } catch {
      throw .senseless("\(source): \(error)")
    }
  }

  /// Removes the downloaded file.
  func remove() {
    if isFetched { unlink(file) }
  }

  private static func newest(in place: BackupAddress) throws(BackupError) -> String {
    let found = try place.backups()
    guard let newest = found.last else { throw BackupError("there is no backup") }
    let clusters = Set(found.map(\.backup.cluster)).sorted()
    guard clusters.count == 1 else {
      throw BackupError(
        "there are backups of several clusters; add one of them to the address: /\(clusters.joined(separator: ", /"))"
      )
    }
    return newest.name
  }

  private static func fetch(
    _ name: String, from store: any BackupStore, as file: String
  ) throws(BackupError) {
    let copy = try BackupError.wrapping { () throws(StoreError) in try WrittenFile(draft: file) }
    let line = ProgressLine()
    defer { line.end() }
    var count = 0
    do throws(BackupError) {
      try store.read(name) { bytes throws(BackupError) in
        try BackupError.wrapping { () throws(StoreError) in try copy.append(bytes[...]) }
        count += bytes.count
        line.tell("downloading \(name): \(count) bytes")
      }
    } catch {
      unlink(file)
      throw error
    }
  }
}
