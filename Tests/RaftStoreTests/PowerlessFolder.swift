import RaftCore
import RaftStore

/// A folder in memory that knows what a power failure could leave of it: any version of each unsynced sector
/// and length, and any of the unsynced changes to names.
final class PowerlessFolder: SegmentFolder, @unchecked Sendable {
  final class File: SegmentFile, @unchecked Sendable {
    var live: Bytes
    fileprivate var durable: Bytes
    fileprivate var unsynced: [(offset: Int, bytes: ArraySlice<UInt8>)] = []
    private unowned let folder: PowerlessFolder

    init(_ bytes: Bytes, in folder: PowerlessFolder) { (live, durable, self.folder) = (bytes, bytes, folder) }

    func write(_ bytes: ArraySlice<UInt8>, at offset: Int) throws(StoreError) {
      do {
        try folder.willChange()
      } catch {
        let part = bytes.prefix(bytes.count / 2)
        Self.put(part, at: offset, into: &live)
        unsynced.append((offset, part))
        throw error
      }
      Self.put(bytes, at: offset, into: &live)
      unsynced.append((offset, bytes))
    }

    func sync() throws(StoreError) {
      // As on Linux, a sync that fails leaves the bytes in the cache, and no later sync writes them.
      defer { unsynced = [] }
      try folder.willChange()
      for (offset, bytes) in unsynced { Self.put(bytes, at: offset, into: &durable) }
    }

    fileprivate func remains(_ random: inout RandomSource) -> Bytes {
      var (left, cached) = (durable, durable)
      let quarters = random.next() % 5
      for (offset, bytes) in unsynced where !bytes.isEmpty {
        Self.put(bytes, at: offset, into: &cached)
        for sector in (offset / 512)...((offset + bytes.count - 1) / 512) where random.next() % 4 < quarters {
          Self.put(
            cached[(sector * 512)..<min(cached.count, sector * 512 + 512)], at: sector * 512, into: &left)
        }
      }
      if random.next() % 2 == 0 { Self.put([], at: cached.count, into: &left) }
      return left
    }

    private static func put(_ bytes: ArraySlice<UInt8>, at offset: Int, into file: inout Bytes) {
      file += Bytes(repeating: 0, count: max(0, offset + bytes.count - file.count))
      file.replaceSubrange(offset..<(offset + bytes.count), with: bytes)
    }
  }

  let path = "folder"
  var files: [String: File] = [:]
  private var durableFiles: [String: File] = [:]
  /// Runs before each change. It may throw, which makes the change fail.
  var beforeChange: () throws -> Void = {}

  init(_ contents: [String: Bytes] = [:]) {
    files = contents.mapValues { File($0, in: self) }
    durableFiles = files
  }

  /// Returns a folder that a power failure could leave now.
  func remains(_ random: inout RandomSource) -> PowerlessFolder {
    var left: [String: Bytes] = [:]
    for name in Set(files.keys).union(durableFiles.keys).sorted() {
      left[name] = (random.next() % 2 == 0 ? files : durableFiles)[name]?.remains(&random)
    }
    return PowerlessFolder(left)
  }

  fileprivate func willChange() throws(StoreError) {
    do { try beforeChange() } catch { throw .failed("\(error)") }
  }

  func names() -> [String] { files.keys.sorted() }

  func read(_ name: String, _ range: Range<Int>) throws(StoreError) -> Bytes {
    guard let bytes = files[name]?.live else { throw .failed("\(name) does not exist") }
    return Bytes(bytes[range.clamped(to: bytes.indices)])
  }

  func open(_ name: String, isNew: Bool) throws(StoreError) -> any SegmentFile {
    guard (files[name] == nil) == isNew else { throw .failed("\(name) cannot be opened") }
    if let file = files[name] { return file }
    try willChange()
    let file = File([], in: self)
    files[name] = file
    return file
  }

  func rename(_ name: String, to new: String) throws(StoreError) {
    try willChange()
    files[new] = files.removeValue(forKey: name)
  }

  func remove(_ name: String) throws(StoreError) {
    try willChange()
    files[name] = nil
  }

  func sync() throws(StoreError) {
    try willChange()
    durableFiles = files
  }
}
