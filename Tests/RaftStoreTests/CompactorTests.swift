import Foundation
import RaftCRocksDB
import RaftCore
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftStore

@Suite("Flushes and compactions", .realTime)
struct CompactorTests {
  /// A disk of 200 MiB.
  private final class Disk: Sendable {
    /// The function that returns its free bytes.
    let free = Mutex<@Sendable () -> UInt64>({ 200 << 20 })
  }

  private let folder: TestDirectory
  private let disk: Disk
  private let database: RocksDatabase
  private let state: MachineState

  init() throws {
    let disk = Disk()
    var settings = RocksDatabase.Options(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 256 << 10)
    settings.bufferBytesPerFile = 32 << 10
    settings.space = { _ in (free: disk.free.withLock { $0() }, total: 200 << 20) }
    self.disk = disk
    folder = try TestDirectory()
    database = try RocksDatabase(at: folder.path + "/database", settings)
    state = MachineState(database, generation: 1)
  }

  private func flush(_ value: UInt8) throws {
    state.put([value], for: [1])
    try state.flush(state.seal())
    state.didFlush()
  }

  static func setCompactions(of database: RocksDatabase, paused: Bool) {
    var fault: UnsafeMutablePointer<CChar>?
    "disable_auto_compactions".withCString { name in
      "\(paused)".withCString { rocksdb_set_options(database.handle, 1, [name], [$0], &fault) }
    }
    #expect(fault == nil)
  }

  @Test("a flush waits for compactions that are due only if the disk is short", arguments: [false, true])
  func lagging(isShort: Bool) throws {
    Self.setCompactions(of: database, paused: true)
    for value in UInt8(1)...8 {
      state.put([value], for: [1])
      try state.flush()
    }
    let looks = Atomic(0)
    let free: @Sendable () -> UInt64 = { [weak database] in
      if looks.add(1, ordering: .relaxed).newValue == 3, let database {
        Self.setCompactions(of: database, paused: false)
      }
      return isShort ? 1 << 20 : 100 << 20
    }
    disk.free.withLock { $0 = free }
    state.put([9], for: [1])
    try state.flush(state.leftover())
    #expect(database.compactor.files.newFiles == (isShort ? 1 : 9))
  }

  @Test("files reserve no space, and a small disk has a small level above the last")
  func options() throws {
    let names = try FileManager.default.contentsOfDirectory(atPath: database.path)
    let name = try #require(names.filter { $0.hasPrefix("OPTIONS-") }.max())
    let text = try String(contentsOfFile: "\(database.path)/\(name)", encoding: .utf8)
    #expect(text.contains("allow_fallocate=false"))
    #expect(text.contains("disable_auto_compactions=false"))
    #expect(text.contains("max_bytes_for_level_base=\((200 << 20) / 16)"))
  }

  @Test("a tiny database merges its second new file")
  func tiny() throws {
    try flush(1)
    #expect(database.compactor.files.newFiles == 1)
    try flush(2)
    try eventually("the files are merged", within: 20, holds: { database.compactor.files.newFiles == 0 })
    #expect(MachineState(database, generation: 1).get([1]) == [2])
  }

  @Test("a few megabytes are merged early only if a third of them are new", arguments: [1, 10])
  func shortLived(lastingValues: UInt8) throws {
    var random = RandomSource(seed: 1)
    let noise: Bytes = (0..<600_000).map { _ in UInt8(random.next() >> 56) }
    for key in 1...lastingValues { state.put(noise, for: [key + 1]) }
    try flush(0)
    database.compactor.files.compact(nil)
    for value in UInt8(1)...3 {
      state.put(noise, for: [2])
      try flush(value)
      try eventually("the compactor rests", within: 20, holds: { !database.compactor.isBusy })
    }
    #expect(database.compactor.files.newFiles == (lastingValues == 1 ? 0 : 3))
  }
}
