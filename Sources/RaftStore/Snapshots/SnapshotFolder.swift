import RaftCore
import RaftSystem
import Synchronization

/// A state as the files of its database. Taking or installing such a snapshot copies no data.
///
/// In byte form, the snapshot is a `SnapshotFileList` followed by the content of each file. The files are
/// deleted along with this object.
///
/// `@unchecked Sendable` because the only thing that changes is the open file, which the lock guards.
public final class SnapshotFolder: @unchecked Sendable {
  /// The directory, which this object owns.
  let path: String
  private let files: SnapshotFileList
  private let head: Bytes
  /// The offset of each file in the snapshot.
  private let starts: [UInt64]
  /// The file that was read last. It stays open because chunks are read in order.
  private let opened = Mutex<ReadOnlyOpenFile?>(nil)
  private let owner: VolumeDirectory

  /// The size of the snapshot in bytes.
  public let bytes: UInt64
  /// The ``SnapshotFingerprint`` of the bytes.
  public private(set) var fingerprint: UInt64 = 0

  /// Takes ownership of a directory whose files do not change.
  init(_ files: SnapshotFileList, at path: String, of owner: VolumeDirectory) {
    self.path = path
    self.files = files
    self.owner = owner
    let head = files.encoded()
    self.head = head
    var next = UInt64(head.count)
    var starts: [UInt64] = []
    for file in files.files {
      starts.append(next)
      next += file.bytes
    }
    self.starts = starts
    bytes = next
  }

  /// Takes ownership of a received directory whose bytes match their fingerprint.
  convenience init(
    _ files: SnapshotFileList, at path: String, of owner: VolumeDirectory, verified fingerprint: UInt64
  ) {
    self.init(files, at: path, of: owner)
    self.fingerprint = fingerprint
  }

  deinit {
    // If part of it remains, the next start removes it.
    try? VolumeDirectory.removeDirectory(path)
  }

  /// Returns the state in the files, for reading.
  ///
  /// - Throws: ``StoreError``.
  package func state() throws(StoreError) -> MachineState { MachineState(try database(), generation: 0) }

  private func database() throws(StoreError) -> RocksDatabase {
    var options = RocksDatabase.Options(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 1 << 20)
    options.isReadOnly = true
    return try RocksDatabase(at: path, options, holding: self)
  }

  /// Verifies all files, and computes the fingerprint. Otherwise, the fingerprint would vouch for damaged
  /// files, and the receiver would inherit the damage.
  ///
  /// - Parameter isBroken: Checked repeatedly. Returns whether to end with an error because the node is
  ///   stopping.
  /// - Throws: ``StoreError``.
  package func takeFingerprint(unless isBroken: () -> Bool) throws(StoreError) {
    try database().readAllBlocks(unless: isBroken)
    var running = SnapshotFingerprint()
    var offset: UInt64 = 0
    while offset < bytes {
      guard !isBroken() else { throw .failed("the node is stopping") }
      let piece = try read(at: offset, Int(min(bytes - offset, 1 << 20)))
      running.add(piece)
      offset += UInt64(piece.count)
    }
    fingerprint = running.value
  }

  /// Returns the bytes `[offset, offset + count)`, which must exist.
  ///
  /// - Throws: ``StoreError``.
  func read(at offset: UInt64, _ count: Int) throws(StoreError) -> Bytes {
    var piece: Bytes = []
    var offset = offset
    let end = min(offset + UInt64(count), bytes)
    if offset < UInt64(head.count) {
      piece.reserveCapacity(count)
      piece += head[Int(offset)..<Int(min(end, UInt64(head.count)))]
      offset += UInt64(piece.count)
    }
    var position = (starts.firstIndex { $0 > offset } ?? starts.count) - 1
    while offset < end, position < starts.count {
      let file = files.files[position]
      let within = offset - starts[position]
      let wanted = min(end - offset, file.bytes - within)
      if wanted > 0 { try append(Int(wanted), of: file.name, from: within, to: &piece) }
      offset += wanted
      position += 1
    }
    return piece
  }

  private func append(
    _ count: Int, of name: String, from offset: UInt64, to piece: inout Bytes
  ) throws(StoreError) {
    let result = opened.withLock { opened -> Result<Bytes, StoreError> in
      do throws(StoreError) {
        if opened?.name != name { opened = try ReadOnlyOpenFile(name, in: path) }
        return .success(try opened?.read(from: offset, count) ?? [])
      } catch {
        return .failure(error)
      }
    }
    let content = try result.get()
    if piece.isEmpty { piece = content } else { piece += content }
  }

  /// Creates a new directory with the files, which may then be changed. Files that a database never changes are
  /// shared.
  ///
  /// - Throws: ``StoreError``.
  func share(as target: String) throws(StoreError) {
    guard mkdir(target, 0o700) == 0 else {
      throw .failed("the directory \(target) cannot be created: \(systemReason())")
    }
    for file in files.files {
      let (source, copy) = ("\(path)/\(file.name)", "\(target)/\(file.name)")
      if file.name.hasSuffix(".sst") {
        guard link(source, copy) == 0 else { throw .file(copy, cannotBe: "created") }
      } else {
        let content = try ReadOnlyOpenFile(file.name, in: path).read(from: 0, Int(file.bytes))
        let written = try SequentialFileWriter(copy)
        try written.append(content[...])
        try written.sync()
      }
    }
    try VolumeDirectory.syncDirectory(target)
  }
}

/// The files that make up a snapshot, in order.
struct SnapshotFileList: Hashable, Sendable, ByteCodable {
  /// The first byte of such a snapshot. A snapshot that is a stream of values begins with a different one.
  static let mark: UInt8 = 0xF1
  private static let format: UInt8 = 1
  /// The maximum number of files. A database of a terabyte has fewer.
  private static let countMax = 1 << 20

  struct File: Hashable, Sendable {
    var name: String
    var bytes: UInt64
  }

  var files: [File]

  init(files: [File]) { self.files = files }

  /// Lists the files in a directory.
  init(of path: String) throws(StoreError) {
    files = []
    for name in try VolumeDirectory.names(in: path) {
      files.append(File(name: name, bytes: try ReadOnlyOpenFile(name, in: path).size()))
    }
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(Self.mark)
    writer.write(Self.format)
    writer.write(UInt32(files.count))
    for file in files {
      writer.write(file.name)
      writer.write(file.bytes)
    }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    guard try reader.readUInt8() == Self.mark else {
      throw MalformedBytes("the snapshot's file list is invalid", offset: 0)
    }
    let format = try reader.readUInt8()
    guard format == Self.format else {
      throw MalformedBytes(
        "snapshot manifest has format \(format); this version reads \(Self.format)", offset: 1)
    }
    let count = try reader.readUInt32()
    guard count <= Self.countMax else { throw MalformedBytes("\(count) files", offset: 2) }
    files = []
    for _ in 0..<count {
      let name = try reader.readString()
      guard Self.isName(name) else {
        throw MalformedBytes("invalid file name: '\(name.prefix(64))'", offset: 6)
      }
      files.append(File(name: name, bytes: try reader.readUInt64()))
    }
  }

  /// Whether a name received from another node stays within its directory.
  private static func isName(_ name: String) -> Bool {
    (1...128).contains(name.utf8.count) && !name.hasPrefix(".")
      && name.utf8.allSatisfy {
        (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
          || (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0)
          || (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0)
          || [UInt8(ascii: "."), UInt8(ascii: "-"), UInt8(ascii: "_")].contains($0)
      }
  }
}

/// A file that is open for reading.
package final class ReadOnlyOpenFile {
  let name: String
  private let path: String
  private let descriptor: Int32

  package init(_ name: String, in folder: String) throws(StoreError) {
    self.name = name
    path = "\(folder)/\(name)"
    descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw .file(path, cannotBe: "opened") }
  }

  deinit { close(descriptor) }

  package func size() throws(StoreError) -> UInt64 {
    var status = stat()
    guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
      throw .failed("\(path) is not a readable file")
    }
    return UInt64(status.st_size)
  }

  package func read(from offset: UInt64, _ count: Int) throws(StoreError) -> Bytes {
    guard let bytes = FileSystemCalls.read(count, at: offset, from: descriptor) else {
      throw .file(path, cannotBe: "read")
    }
    guard bytes.count == count else { throw .failed("the file \(path) cannot be read: it ends too early") }
    return bytes
  }
}
