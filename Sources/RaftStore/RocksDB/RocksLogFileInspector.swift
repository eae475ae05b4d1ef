import RaftChecksum
import RaftCore
import RaftSystem

/// Examines the files of a database that does not open. It finds the damaged file, and whether the damage is
/// only the end of a write that a power failure interrupted.
///
/// If a log ends in the middle of a record, RocksDB assumes an interrupted write and drops the record. But a
/// file system may have extended the file before writing the bytes, so that it ends in zeros. Synced data
/// never looks like that.
///
/// A log is divided into blocks of 32 KiB. Each record has a checksum (4 bytes), a length (2), a type (1) and
/// its content. No record crosses a block boundary, so long ones are split into parts with types of their
/// own.
struct RocksLogFileInspector {
  private static let blockBytes = 32 << 10
  private static let headerBytes = 7
  /// The last eight bytes of every table file.
  private static let tableEnding: UInt64 = 0x88e2_41b7_85f4_cff7

  private let folder: String
  private let names: [String]

  init(in folder: String) throws(StoreError) {
    self.folder = folder
    names = try VolumeDirectory.names(in: folder)
  }

  /// A description of a required file that is missing, or nil if none is known to be missing.
  var missing: String? {
    // If the node ended while it was creating the database, there is no data yet.
    let isMade = !isEmpty && names.contains { $0.hasPrefix("MANIFEST-") }
    return isMade && !names.contains("CURRENT") ? "\(folder)/CURRENT" : nil
  }

  /// Whether none of the files holds data.
  var isEmpty: Bool { !names.contains { $0.hasSuffix(".sst") || $0.hasSuffix(".log") } }

  /// The name of the file that lists the tables.
  var manifest: String { newest { $0.hasPrefix("MANIFEST-") } ?? "MANIFEST-*" }

  private func newest(_ isMeant: (String) -> Bool) -> String? {
    names.filter(isMeant).max { ($0.count, $0) < ($1.count, $1) }
  }

  /// A description of the files that decide where the data ends, for a database that ends too early.
  var ending: String {
    // RocksDB records nowhere which logs it has, so a missing one has no known name.
    guard let log = newest({ $0.hasSuffix(".log") }) else { return "the file \(folder)/*.log is missing" }
    return
      "\(folder)/\(log) or \(manifest) has been truncated or replaced by an old copy, or a later log is missing"
  }

  /// Returns the first log with a damaged record, and the offset of that record.
  func firstDamage() throws(StoreError) -> (file: String, offset: Int, isTorn: Bool)? {
    let logs = names.filter { $0.hasSuffix(".log") }
    for name in logs {
      let content = try Self.contents(of: "\(folder)/\(name)")
      guard let damage = Self.firstDamage(in: content) else { continue }
      // Only the newest log can have been in use when the power failed.
      return ("\(folder)/\(name)", damage.offset, damage.endsInZeros && name == logs.last)
    }
    return nil
  }

  /// Opens a database. If that fails because of damage, adds the name of a table file that has lost its end.
  /// RocksDB names only the manifest if just a few bytes are missing.
  static func openDatabase(
    at folder: String, _ options: RocksDatabase.Options, holding volume: VolumeDirectory? = nil,
    _ copies: TemporarySnapshotDirectories? = nil
  ) throws(StoreError) -> RocksDatabase {
    do throws(StoreError) {
      return try RocksDatabase(at: folder, options, holding: volume, copies)
    } catch {
      guard case .corrupt(let reason) = error, reason.contains("MANIFEST-"), !reason.contains(".sst"),
        let table = try? VolumeDirectory.names(in: folder).first(where: { isCutTable("\(folder)/\($0)") })
      else { throw error }
      throw .corrupt("\(folder)/\(table) has been truncated, or was never finished; \(reason)")
    }
  }

  private static func isCutTable(_ file: String) -> Bool {
    guard file.hasSuffix(".sst") else { return false }
    let descriptor = open(file, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return false }
    defer { close(descriptor) }
    var ending: UInt64 = 0
    let count = pread(descriptor, &ending, 8, max(0, lseek(descriptor, 0, SEEK_END) - 8))
    return count >= 0 && UInt64(littleEndian: ending) != tableEnding
  }

  /// Truncates a log before an incompletely written record.
  static func cut(_ file: String, at offset: Int) throws(StoreError) {
    let descriptor = open(file, O_WRONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw .file(file, cannotBe: "opened") }
    defer { close(descriptor) }
    guard ftruncate(descriptor, off_t(offset)) == 0, PlatformFileOperations.sync(descriptor) == 0 else {
      throw .file(file, cannotBe: "cut")
    }
  }

  static func firstDamage(in log: Bytes) -> (offset: Int, endsInZeros: Bool)? {
    let written = (log.lastIndex { $0 != 0 } ?? -1) + 1
    var offset = 0
    while offset < log.count {
      let left = blockBytes - offset % blockBytes
      guard left >= headerBytes else {
        offset += left
        continue
      }
      // The header is incomplete or was never written.
      if offset + headerBytes > log.count || offset >= written { return nil }
      let length = Int(log[offset + 4]) | Int(log[offset + 5]) << 8
      let end = offset + headerBytes + length
      if end > log.count, length <= left - headerBytes { return nil }
      guard length <= left - headerBytes, isSound(log, offset, end) else { return (offset, written < end) }
      offset = end
    }
    return nil
  }

  private static func isSound(_ log: Bytes, _ offset: Int, _ end: Int) -> Bool {
    var stored: UInt32 = 0
    for byte in 0..<4 { stored |= UInt32(log[offset + byte]) << UInt32(8 * byte) }
    let checksum = FastChecksum.crc32c(log, in: (offset + 6)..<end)
    // RocksDB stores checksums rotated and offset, because the checksummed bytes can themselves contain
    // checksums.
    return stored == (checksum >> 15 | checksum << 17) &+ 0xa282_ead8
  }

  private static func contents(of file: String) throws(StoreError) -> Bytes {
    guard let content = FileSystemCalls.contents(of: file) else { throw .file(file, cannotBe: "read") }
    return content
  }
}
