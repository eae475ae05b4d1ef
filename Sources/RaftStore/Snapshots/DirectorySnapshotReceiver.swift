import RaftCore
import RaftSystem

/// Receives a snapshot that consists of the files of a database, and writes each file as its bytes arrive.
///
/// `@unchecked Sendable` because only one thread uses it at a time.
final class DirectorySnapshotReceiver: @unchecked Sendable {
  private let path: String
  private let owner: VolumeDirectory
  /// The announced number of bytes.
  private let bytes: UInt64
  /// The part of the file list that has arrived, until the list is complete.
  private var pendingList: Bytes = []
  private var list: SnapshotFileList?
  /// The file being written, and the number of its bytes still to come.
  private var position = 0
  private var left: UInt64 = 0
  private var file: SequentialFileWriter?
  /// Complete files that are not synced yet. While more data is arriving, nothing waits for the device.
  private var written: [SequentialFileWriter] = []
  private var isTaken = false

  /// Whether a snapshot that begins with these bytes consists of files.
  static func isMeant(by bytes: Bytes) -> Bool { bytes.first == SnapshotFileList.mark }

  init(at path: String, of owner: VolumeDirectory, bytes: UInt64) throws(StoreError) {
    self.path = path
    self.owner = owner
    self.bytes = bytes
    guard mkdir(path, 0o700) == 0 else {
      throw .failed("the directory \(path) cannot be created: \(systemReason())")
    }
  }

  deinit {
    // If part of it remains, the next start removes it.
    if !isTaken { try? VolumeDirectory.removeDirectory(path) }
  }

  /// Adds the next chunk.
  ///
  /// - Returns: False if the chunk is not a valid file list, or lists other files than announced.
  /// - Throws: ``StoreError``. The node must then stop.
  func add(_ piece: Bytes) throws(StoreError) -> Bool {
    var rest = piece[...]
    if list == nil {
      pendingList += piece
      guard let (list, count) = readList() else { return pendingList.count < bytes && isListPossible }
      guard list.files.reduce(UInt64(count), { $0 &+ min($1.bytes, bytes) }) == bytes,
        Set(list.files.map(\.name)).count == list.files.count
      else { return false }
      self.list = list
      rest = pendingList[count...]
      pendingList = []
      try beginFile()
    }
    while let file {
      let count = Int(min(UInt64(rest.count), left))
      try file.append(rest.prefix(count))
      rest = rest.dropFirst(count)
      left -= UInt64(count)
      guard left == 0 else { break }
      written.append(file)
      position += 1
      try beginFile()
    }
    return rest.isEmpty
  }

  /// Whether the list is still within the maximum length.
  private var isListPossible: Bool { pendingList.count <= 64 << 20 }

  private func readList() -> (list: SnapshotFileList, count: Int)? {
    var reader = ByteReader(pendingList)
    guard let list = try? SnapshotFileList(from: &reader) else { return nil }
    return (list, pendingList.count - reader.remaining)
  }

  private func beginFile() throws(StoreError) {
    file = nil
    guard let list, position < list.files.count else { return }
    file = try SequentialFileWriter("\(path)/\(list.files[position].name)")
    left = list.files[position].bytes
  }

  /// Returns the received snapshot, durably stored, if it is complete and undamaged.
  func finish(fingerprint: UInt64) throws(StoreError) -> SnapshotFolder? {
    guard let list, position == list.files.count, !isTaken else { return nil }
    for file in written { try file.sync() }
    written = []
    try VolumeDirectory.syncDirectory(path)
    isTaken = true
    return SnapshotFolder(list, at: path, of: owner, verified: fingerprint)
  }
}

/// A snapshot that a store is receiving. It is either a stream of values, stored as chunks of a generation,
/// or the files of a database.
struct SnapshotReceiveState: Sendable {
  var progress: SnapshotReceiveProgress
  let room: SnapshotRoom
  var generation: UInt64 = 0
  var files: DirectorySnapshotReceiver?
  /// The directory, once all files have arrived.
  var folder: SnapshotFolder?
}
