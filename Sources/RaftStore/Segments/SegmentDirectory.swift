import RaftCore
import RaftSystem

/// The directory of a ``SegmentLog``. Tests and the simulator replace it with a `PowerLossDirectory`.
package protocol SegmentDirectory: Sendable {
  /// The path, for messages.
  var path: String { get }

  /// Returns a random number other than zero for a new segment.
  func drawSalt() -> UInt32

  /// Returns the names of all files.
  func names() throws(StoreError) -> [String]

  /// Returns the part of `range` that a file has.
  func read(_ name: String, _ range: Range<Int>) throws(StoreError) -> Bytes

  /// Opens a file for writing. If it `isNew`, it is created, and its name must be unused.
  func open(_ name: String, isNew: Bool) throws(StoreError) -> any WritableSegmentFile

  func rename(_ name: String, to new: String) throws(StoreError)

  func remove(_ name: String) throws(StoreError)

  /// Makes the names durable.
  func sync() throws(StoreError)
}

/// A file that is open for writing.
package protocol WritableSegmentFile: AnyObject, Sendable {
  func write(_ bytes: ArraySlice<UInt8>, at offset: Int) throws(StoreError)

  /// Makes the contents and the length durable.
  func sync() throws(StoreError)
}

/// A directory of the file system.
package struct FileSystemSegmentDirectory: SegmentDirectory {
  package let path: String
  /// The list that follows the changes of the directory; nil if it is only inspected.
  private let neededFiles: NeededFiles?

  package init(path: String, neededFiles: NeededFiles? = nil) {
    (self.path, self.neededFiles) = (path, neededFiles)
  }

  package func drawSalt() -> UInt32 { UInt32.random(in: 1 ... .max) }

  package func names() throws(StoreError) -> [String] { try VolumeDirectory.names(in: path) }

  package func read(_ name: String, _ range: Range<Int>) throws(StoreError) -> Bytes {
    let file = "\(path)/\(name)"
    let descriptor = RaftSystem.open(file, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw .file(file, cannotBe: "read") }
    defer { close(descriptor) }
    var status = stat()
    guard fstat(descriptor, &status) == 0 else { throw .file(file, cannotBe: "read") }
    let wanted = range.clamped(to: 0..<Int(status.st_size))
    guard let bytes = FileSystemCalls.read(wanted.count, at: UInt64(wanted.lowerBound), from: descriptor)
    else {
      throw .file(file, cannotBe: "read")
    }
    return bytes
  }

  package func open(_ name: String, isNew: Bool) throws(StoreError) -> any WritableSegmentFile {
    let file = "\(path)/\(name)"
    let flags = O_WRONLY | O_NOFOLLOW | O_CLOEXEC | (isNew ? O_CREAT | O_EXCL : 0)
    let descriptor = RaftSystem.open(file, flags, 0o600)
    guard descriptor >= 0 else { throw .file(file, cannotBe: isNew ? "created" : "opened") }
    return DiskSegmentFile(descriptor, path: file, among: neededFiles)
  }

  package func rename(_ name: String, to new: String) throws(StoreError) {
    let (from, to) = ("\(path)/\(name)", "\(path)/\(new)")
    for file in [from, to] { neededFiles?.forget(file) }
    guard RaftSystem.rename(from, to) == 0 else { throw .file(from, cannotBe: "renamed") }
    neededFiles?.add(to)
  }

  /// Removes the name at once. Freeing a large snapshot takes a tenth of a second, for which the log must not wait. The
  /// system does that when the last descriptor is closed, so another thread closes one, unless the log may need the space first.
  package func remove(_ name: String) throws(StoreError) {
    let file = "\(path)/\(name)"
    var status = stat()
    let isLarge = lstat(file, &status) == 0 && status.st_size >= 32 << 20
    let canWait = isLarge && PlatformFileOperations.space(at: path)?.free ?? 0 > UInt64(status.st_size)
    let held = canWait ? RaftSystem.open(file, O_RDONLY | O_CLOEXEC) : -1
    defer {
      if held >= 0 { SystemAllocator.releaseLater(DiskSegmentFile(held, path: file), afterMilliseconds: 10) }
    }
    neededFiles?.forget(file)
    guard unlink(file) == 0 || errno == ENOENT else { throw .file(file, cannotBe: "removed") }
  }

  package func sync() throws(StoreError) { try VolumeDirectory.syncDirectory(path) }
}

/// `@unchecked Sendable` because its log uses it from one thread at a time.
private final class DiskSegmentFile: WritableSegmentFile, @unchecked Sendable {
  private let descriptor: Int32
  private let path: String
  private let neededFiles: NeededFiles?
  private var lastSync = SystemClock.milliseconds
  private var unsyncedBytes = 0
  /// The number of short and rare syncs since the last long one.
  private var quietSyncs = 0

  init(_ descriptor: Int32, path: String, among neededFiles: NeededFiles? = nil) {
    (self.descriptor, self.path, self.neededFiles) = (descriptor, path, neededFiles)
    neededFiles?.add(path, openAs: descriptor)
  }

  deinit {
    neededFiles?.willClose(descriptor, of: path)
    close(descriptor)
  }

  func write(_ bytes: ArraySlice<UInt8>, at offset: Int) throws(StoreError) {
    unsyncedBytes += bytes.count
    guard FileSystemCalls.write(bytes, at: UInt64(offset), to: descriptor) else {
      throw .file(path, cannotBe: "written")
    }
  }

  func sync() throws(StoreError) {
    guard PlatformFileOperations.syncData(descriptor) == 0 else { throw .file(path, cannotBe: "synced") }
    preferSmallPages()
  }

  /// Drops the large pages once the writes are short and rare. Counter-example to keeping them: the zeros are in pages of
  /// 64 KiB, so the system counts that much for each entry with the time, and an idle node writes 7.5 MiB in a minute.
  private func preferSmallPages() {
    let (before, bytes) = (
      exchange(&lastSync, with: SystemClock.milliseconds), exchange(&unsyncedBytes, with: 0)
    )
    guard bytes <= 4 << 10 else {
      quietSyncs = 0
      return
    }
    guard lastSync - before > 100 else { return }
    // A read for a peer can bring large pages back, so this is repeated.
    if quietSyncs % 64 == 0 { PlatformFileOperations.dropCache(of: descriptor) }
    quietSyncs += 1
  }
}
