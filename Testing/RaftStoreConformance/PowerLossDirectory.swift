import RaftCore
import RaftStore

/// A directory in memory that knows what a power failure could leave of it: any version of each unsynced sector
/// and length, and any of the unsynced changes to names. The tests of the log and the simulator share it.
///
/// `@unchecked Sendable` because both use it on one thread.
package final class PowerLossDirectory: SegmentDirectory, @unchecked Sendable {
  /// A step that changes a file or the directory.
  package enum Change: Equatable {
    case create, rename, syncFile, syncNames
    case write(isGrowing: Bool)
    case remove(String)
  }

  package final class File: WritableSegmentFile, @unchecked Sendable {
    /// The bytes that a process reads.
    package fileprivate(set) var live: Bytes
    fileprivate var durable: Bytes
    fileprivate var unsynced: [(offset: Int, bytes: ArraySlice<UInt8>)] = []
    private unowned let folder: PowerLossDirectory

    init(_ bytes: Bytes, in folder: PowerLossDirectory) {
      (live, durable, self.folder) = (bytes, bytes, folder)
    }

    package func write(_ bytes: ArraySlice<UInt8>, at offset: Int) throws(StoreError) {
      var written = bytes.prefix(bytes.count / 2)
      defer {
        Self.put(written, at: offset, into: &live)
        unsynced.append((offset, written))
      }
      try folder.willChange(.write(isGrowing: offset + bytes.count > live.count))
      written = bytes
    }

    package func sync() throws(StoreError) {
      // As on Linux, a sync that fails leaves the bytes in the cache, and no later sync writes the missing ones.
      defer { unsynced.removeAll(keepingCapacity: true) }
      do {
        try folder.willChange(.syncFile)
      } catch {
        durable = remains(&folder.random)
        throw error
      }
      for (offset, bytes) in unsynced { Self.put(bytes, at: offset, into: &durable) }
    }

    /// Flips a bit in the part of the file that is durable and isn't its zeros. Returns whether there is one.
    package func flipBit(_ random: inout RandomSource) -> Bool {
      guard let last = durable.lastIndex(where: { $0 != 0 }) else { return false }
      let bit = Int.random(in: 0..<(8 * (last + 1)), using: &random)
      durable[bit / 8] ^= 1 << UInt8(bit % 8)
      live[bit / 8] ^= 1 << UInt8(bit % 8)
      return true
    }

    fileprivate func remains(_ random: inout RandomSource) -> Bytes {
      var (left, cached) = (durable, durable)
      let (quarters, size) = (random.next() % 5, FrameBodyChecksum.sectorBytes)
      for (offset, bytes) in unsynced where !bytes.isEmpty {
        Self.put(bytes, at: offset, into: &cached)
        for start in stride(from: offset / size * size, to: offset + bytes.count, by: size)
        where random.next() % 4 < quarters {
          Self.put(cached[start..<min(cached.count, start + size)], at: start, into: &left)
        }
      }
      if random.next() % 2 == 0 { Self.put([], at: cached.count, into: &left) }
      return left
    }

    private static func put(_ bytes: ArraySlice<UInt8>, at offset: Int, into file: inout Bytes) {
      if offset > file.count { file += Bytes(repeating: 0, count: offset - file.count) }
      file.replaceSubrange(offset..<min(file.count, offset + bytes.count), with: bytes)
    }
  }

  package let path = "folder"
  package private(set) var files: [String: File] = [:]
  private var durableFiles: [String: File] = [:]
  private var random: RandomSource
  /// Runs before each change. It may throw, which makes the change fail. A write that fails leaves its first half.
  package var beforeChange: (Change) throws -> Void = { _ in }

  /// Creates a directory whose contents are durable. The seed decides salts, and what a failed sync leaves.
  package init(_ contents: [String: Bytes] = [:], seed: UInt64 = 1) {
    random = RandomSource(seed: seed)
    files = contents.mapValues { File($0, in: self) }
    durableFiles = files
  }

  /// Returns a directory that a power failure could leave now.
  package func remains(_ random: inout RandomSource) -> PowerLossDirectory {
    var left: [String: Bytes] = [:]
    for name in Set(files.keys).union(durableFiles.keys).sorted() {
      left[name] = (random.next() % 2 == 0 ? files : durableFiles)[name]?.remains(&random)
    }
    return PowerLossDirectory(left, seed: self.random.next())
  }

  private func willChange(_ change: Change) throws(StoreError) {
    do { try beforeChange(change) } catch { throw .failed("\(error)") }
  }

  package func drawSalt() -> UInt32 { UInt32.random(in: 1 ... .max, using: &random) }

  package func names() -> [String] { files.keys.sorted() }

  package func read(_ name: String, _ range: Range<Int>) throws(StoreError) -> Bytes {
    guard let bytes = files[name]?.live else { throw .failed("\(name) does not exist") }
    return Bytes(bytes[range.clamped(to: bytes.indices)])
  }

  package func open(_ name: String, isNew: Bool) throws(StoreError) -> any WritableSegmentFile {
    guard (files[name] == nil) == isNew else { throw .failed("\(name) cannot be opened") }
    if let file = files[name] { return file }
    try willChange(.create)
    let file = File([], in: self)
    files[name] = file
    return file
  }

  package func rename(_ name: String, to new: String) throws(StoreError) {
    try willChange(.rename)
    files[new] = files.removeValue(forKey: name)
  }

  package func remove(_ name: String) throws(StoreError) {
    try willChange(.remove(name))
    files[name] = nil
  }

  package func sync() throws(StoreError) {
    try willChange(.syncNames)
    durableFiles = files
  }
}
