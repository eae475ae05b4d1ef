import Foundation
import RaftCRocksDB
import RaftCore
import RaftTestSupport
import Testing

@testable import RaftStore

@Suite("The table files of a database")
struct TableFileTests {
  private let folder: TestDirectory
  private var path: String { folder.path + "/database" }

  init() throws { folder = try TestDirectory() }

  private func tables(in path: String) throws -> [URL] {
    try FileManager.default.contentsOfDirectory(atPath: path).filter { $0.hasSuffix(".sst") }.sorted()
      .map { URL(filePath: "\(path)/\($0)") }
  }

  private func openToRead(cacheBytes: Int) throws -> RocksDatabase {
    var options = RocksDatabase.Options(hasLog: false, cacheBytes: cacheBytes, writeBufferBytes: 1 << 20)
    options.isReadOnly = true
    return try RocksDatabase(at: path, options)
  }

  /// Returns the first byte of each value in a range, by the number of its key.
  private func scan(_ database: RocksDatabase, _ range: Range<Int>) throws -> [Int: UInt8] {
    var found: [Int: UInt8] = [:]
    try database.scan(from: Layout.key(range.lowerBound), to: Layout.key(range.upperBound), upTo: 1) {
      #expect(found.updateValue($1.bytes[0], forKey: Int($0[0]) << 8 | Int($0[1])) == nil)
      return true
    }
    return found
  }

  private func withFlippedBit(at offset: Int, of file: URL, _ body: () throws -> Void) throws {
    let sound = try Data(contentsOf: file)
    var damaged = sound
    damaged[offset] ^= 4
    try damaged.write(to: file)
    try body()
    try sound.write(to: file)
  }

  @Test(
    "a scan of sound files visits each pair once, whatever fits into the cache",
    arguments: [1, 64 << 10, 8 << 20])
  func sound(cacheBytes: Int) throws {
    let expected = try Layout.write(to: path, seed: 1)
    let database = try openToRead(cacheBytes: cacheBytes)
    #expect(try scan(database, 0..<Layout.keys) == expected)
    #expect(try scan(database, 100..<333) == expected.filter { (100..<333).contains($0.key) })
    try database.readAllBlocks()
  }

  @Test("a scan doesn't load a value that no cache holds again for each key before it", .linux(for: "/proc"))
  func longValue() throws {
    func bytesRead() throws -> Int {
      let counts = try FileHandle(forReadingAtPath: "/proc/thread-self/io")?.readToEnd() ?? Data()
      return try #require(
        String(decoding: counts, as: UTF8.self).firstMatch(of: /rchar: (\d+)/).flatMap { Int($0.1) })
    }
    let expected = try Layout.write(to: path, seed: 1, longValueBytes: 1 << 20)
    let database = try openToRead(cacheBytes: 64 << 10)
    let before = try bytesRead()
    #expect(try scan(database, 0..<Layout.keys + 1) == expected)
    #expect(try bytesRead() - before < 20 << 20)
  }

  @Test("a skim doesn't load a long value again after each removed range")
  func skimmedRanges() throws {
    _ = try Layout.write(to: path, seed: 1, longValueBytes: 1 << 20)
    let state = MachineState(try openToRead(cacheBytes: 16 << 20), generation: 1)
    for byte in UInt8(0)..<100 { state.delete(from: [byte, 1], to: [byte, 2]) }
    let reads = RocksThreadReadCounter()
    let before = reads.bytes
    state.skim(from: [], to: nil, upTo: 1) { _, _ in true }
    let megabytes = (reads.bytes - before) >> 20
    #expect((1...3).contains(megabytes))
  }

  @Test(
    "with a bit flipped in any block, a scan is right or fails, and a check fails", .tags(.slow),
    arguments: 1...3)
  func damaged(seed: UInt64) throws {
    let expected = try Layout.write(to: path, seed: seed)
    var random = RandomSource(seed: seed)
    let files = try tables(in: path)
    #expect(files.count > 6)
    for file in files {
      // The data comes first, and takes more than half of a file.
      let dataBytes = try Data(contentsOf: file).count / 2
      for offset in [10] + Array(stride(from: 5_000, to: dataBytes, by: 4_000)) {
        try withFlippedBit(at: offset, of: file) {
          let database = try openToRead(cacheBytes: [1, 64 << 10, 8 << 20][offset / 4_000 % 3])
          let lower = Int.random(in: 0..<Layout.keys, using: &random)
          for range in [0..<Layout.keys, lower..<lower + 100] {
            guard let found = try? scan(database, range) else { continue }
            let isRight = found == expected.filter { range.contains($0.key) }
            #expect(isRight, "\(range), with byte \(offset) of \(file.lastPathComponent) damaged")
          }
          #expect(throws: StoreError.self) { try database.readAllBlocks() }
        }
      }
    }
  }

  @Test("a skim finds the pairs of sound files, and removes none that damage hides", arguments: 1...3)
  func skimmed(seed: UInt64) throws {
    // The keys of a state machine start with 1.
    let expected = try Layout.write(to: path, seed: seed).keys.filter { $0 >> 8 == 1 }.map {
      [UInt8($0 & 255)]
    }
    .sorted { $0[0] < $1[0] }
    func skim(removing removed: [Bytes]) throws -> (found: [Bytes], lost: [Bytes]) {
      let state = MachineState(try openToRead(cacheBytes: 1 << 20), generation: 1)
      for key in removed { state.delete(key) }
      var found: [Bytes] = []
      state.skim(from: [], to: nil, upTo: 1) { key, _ in
        found.append(key)
        return true
      }
      return (
        found, expected.filter { BorrowedStateKey.KeyOwnerPrefix.machine.withKey($0, state.recent.hides) }
      )
    }
    #expect(try skim(removing: [expected[0]]).found == Array(expected[1...]))
    // Two neighboring gaps together have enough tombstones for a range.
    let absent: [Bytes] = expected.flatMap { key in (UInt8(0)..<20).map { key + [$0] } }
    for file in try tables(in: path) {
      try withFlippedBit(at: 10, of: file) { try #require(try skim(removing: absent).lost == []) }
    }
  }

  private func writeCompacted(keys: Int, valueBytes: Int) throws -> RocksDatabase {
    let database = try RocksDatabase(
      at: path, .init(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 1 << 20))
    var batch = WriteBatch()
    for number in 0..<keys { batch.put(Bytes(repeating: 1, count: valueBytes), for: Layout.key(number)) }
    try database.apply(batch)
    rocksdb_compact_range(database.handle, nil, 0, nil, 0)
    return database
  }

  @Test("a part of an index serves one or two thousand keys")
  func parts() throws {
    let database = try writeCompacted(keys: 8_000, valueBytes: 300)
    let text = try #require(rocksdb_property_value(database.handle, "rocksdb.aggregated-table-properties"))
    defer { withExtendedLifetime(database) { free(text) } }
    let parts = String(cString: text).firstMatch(of: /index partitions=(\d+)/).flatMap { Int($0.1) }
    #expect((4...8).contains(try #require(parts)))
  }

  @Test("blocks that are read once leave the filters in the cache, even if those take most of it")
  func filtersStay() throws {
    _ = try writeCompacted(keys: 60_000, valueBytes: 8)
    let database = try openToRead(cacheBytes: 128 << 10)
    func bytesRead(for keys: [Bytes]) throws -> UInt64 {
      let reads = RocksThreadReadCounter()
      let before = reads.bytes
      for key in keys { _ = try database.get(key) }
      return reads.bytes - before
    }
    // Only a filter is read for these, unless it errs.
    let absent = stride(from: 0, to: 60_000, by: 1_500).map { Layout.key($0) + [0] }
    _ = try bytesRead(for: absent)
    #expect(try bytesRead(for: stride(from: 0, to: 20_000, by: 250).map(Layout.key)) > 64 << 10)
    #expect(try bytesRead(for: absent) < 8 << 10)
  }

  @Test("a check also finds a flipped bit in the filter or the index, which come in parts")
  func damagedFilter() throws {
    // The library reads the filters of the first level anyway.
    _ = try writeCompacted(keys: 8_000, valueBytes: 0)
    let file = try #require(tables(in: path).first)
    // The filter has ten bits for each key. The footer has no checksum.
    let end = try Data(contentsOf: file).count - 64
    for offset in stride(from: end - 12_000, to: end, by: 1_000) {
      try withFlippedBit(at: offset, of: file) {
        #expect(throws: StoreError.self) { try openToRead(cacheBytes: 1 << 20).readAllBlocks() }
      }
    }
  }

  @Test("a damaged state fails its check and isn't sent to another node; the error says how to replace it")
  func damagedState() throws {
    let volume = folder.path + "/volume"
    do { _ = try Volume.open(.withDatabases(volume)) }
    _ = try Layout.write(to: volume + "/data-1", seed: 4)
    #expect(
      try OfflineVolumeChecker.report(on: volume) { _ in nil }.defects.allSatisfy { !$0.what.contains("sst") }
    )
    let files = try tables(in: volume + "/data-1")
    for file in files {
      try withFlippedBit(at: 10, of: file) {
        let defects = try OfflineVolumeChecker.report(on: volume) { _ in nil }.defects
        #expect(defects.count { $0.what.contains(file.lastPathComponent) } == 1)
      }
    }
    try withFlippedBit(at: 10, of: files[1]) {
      var store = try Volume.open(VolumeOptions(path: volume), keepsState: true)
      let state = try #require(try store.openState())
      let error = #expect(throws: StoreError.self) { try state.copyFiles()?.takeFingerprint { false } }
      #expect(error?.description.contains("member replace") == true)
    }
  }

  @Test("we write format 5 with XXH3 checksums and Snappy, which RocksDB 7.8 reads")
  func format() throws {
    let database = try RocksDatabase(
      at: path, .init(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 1 << 20))
    var batch = WriteBatch()
    batch.put(Bytes(repeating: 7, count: 100_000), for: [1])
    try database.apply(batch)
    try database.flush()
    let file = Bytes(try Data(contentsOf: try #require(try tables(in: path).first)))
    // The footer has the type of checksum, 40 bytes of positions, the format and a magic number.
    let footer = Bytes(file.suffix(53))
    #expect(footer[0] == 4)
    #expect(footer[41...] == [5, 0, 0, 0, 0xF7, 0xCF, 0xF4, 0x85, 0xB7, 0x41, 0xE2, 0x88])
    #expect(file.count < 10_000)
    #expect(file.firstRange(of: Bytes("Snappy".utf8)) != nil)
  }

  @Test("a check ignores the folder lost+found of a mount point, which only root may read")
  func mountPoint() throws {
    do { _ = try Volume.open(VolumeOptions(path: path)) }
    try #require(mkdir(path + "/lost+found", 0) == 0)
    defer { rmdir(path + "/lost+found") }
    let report = try OfflineVolumeChecker.report(on: path) { _ in nil }
    #expect(report.defects == [])
    #expect(report.files.map(\.name) == [".", "consensus", "snapshots"])
  }
}

/// Writes a database whose last level has many small files. It has the library write them directly, because
/// our own files have 64 MiB. Removed ranges cover data in their own file and in older ones.
private struct Layout {
  static let keys = 600

  private let handle: OpaquePointer
  private let writing: OpaquePointer
  private var random: RandomSource
  private var firstBytes: [Int: UInt8] = [:]
  private var fault: UnsafeMutablePointer<CChar>?

  static func key(_ number: Int) -> Bytes { [UInt8(number >> 8), UInt8(number & 0xFF)] }

  /// Returns the first byte of each value, by the number of its key.
  static func write(to path: String, seed: UInt64, longValueBytes: Int? = nil) throws -> [Int: UInt8] {
    let (options, writing) = (rocksdb_options_create(), try #require(rocksdb_writeoptions_create()))
    defer { rocksdb_options_destroy(options) }
    defer { rocksdb_writeoptions_destroy(writing) }
    rocksdb_options_set_create_if_missing(options, 1)
    rocksdb_options_set_disable_auto_compactions(options, 1)
    rocksdb_options_set_compression(options, Int32(rocksdb_no_compression))
    rocksdb_options_set_target_file_size_base(options, 40_000)
    var fault: UnsafeMutablePointer<CChar>?
    let handle = try #require(rocksdb_open(options, path, &fault))
    defer { rocksdb_close(handle) }
    var layout = Layout(handle: handle, writing: writing, random: RandomSource(seed: seed))
    layout.fill()
    if let longValueBytes {
      // A seek in this file lands in the first block, and then moves on to that of the long value.
      layout.put(0, 4, count: 20_000)
      layout.put(keys, 4, count: longValueBytes)
      layout.flush()
    }
    try #require(layout.fault == nil)
    return layout.firstBytes
  }

  private mutating func fill() {
    for number in 0..<Self.keys { put(number, 0) }
    flush()
    // While a snapshot exists, a compaction keeps removed data.
    let snapshot = rocksdb_create_snapshot(handle)
    change(to: 1)
    rocksdb_compact_range(handle, nil, 0, nil, 0)
    rocksdb_release_snapshot(handle, snapshot)
    change(to: 2)
    change(to: 3)
  }

  private mutating func change(to version: UInt8) {
    let batch = rocksdb_writebatch_create()
    defer { rocksdb_writebatch_destroy(batch) }
    for _ in 0..<4 {
      let lower = Int.random(in: 0..<Self.keys, using: &random)
      let upper = lower + Int.random(in: 1..<30, using: &random)
      rocksdb_writebatch_delete_range(batch, Self.text(lower), 2, Self.text(upper), 2)
      for number in lower..<upper { firstBytes[number] = nil }
    }
    rocksdb_write(handle, writing, batch, &fault)
    for _ in 0..<60 { put(Int.random(in: 0..<Self.keys, using: &random), version) }
    flush()
  }

  private mutating func put(_ number: Int, _ version: UInt8, count: Int = 500) {
    let value = [CChar](repeating: CChar(version), count: count)
    rocksdb_put(handle, writing, Self.text(number), 2, value, value.count, &fault)
    firstBytes[number] = version
  }

  private mutating func flush() {
    let options = rocksdb_flushoptions_create()
    defer { rocksdb_flushoptions_destroy(options) }
    rocksdb_flush(handle, options, &fault)
  }

  private static func text(_ number: Int) -> [CChar] { key(number).map { CChar(truncatingIfNeeded: $0) } }
}
