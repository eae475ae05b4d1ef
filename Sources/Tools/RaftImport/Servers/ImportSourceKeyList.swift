import RaftCore
import RaftKVClient
import RaftKVExport
import RaftRDB

/// The names of a source's keys, and its libraries, from a new copy of its data. A user who may be a replica can get
/// this without a right to SCAN or FUNCTION LIST.
struct ImportSourceKeyList {
  private static let (pageCount, pageBytes) = (1_000, 1 << 20)

  private(set) var libraries: [RedisFunctionLibrary] = []
  private let names: ScratchFile
  /// The runs of names that are left.
  private var pages: [(database: UInt64, offset: UInt64, bytes: Int)] = []

  init(_ file: InputFile, databases: [UInt64], meanwhile: @escaping () throws -> Void) throws {
    let names = try ScratchFile()
    var (libraries, pages) = (libraries, pages)
    var (page, count, database) = (ByteWriter(), 0, UInt64(0))
    func endPage() throws {
      if count > 0 { pages.append((database, names.bytes, page.count)) }
      try names.append(page.bytes[...])
      (page, count) = (ByteWriter(), 0)
    }
    let progress: RedisDataFiles.Progress = { _ in try meanwhile() }
    try RedisDataFiles([file], progress: progress).read(progress: progress) { event in
      if case .library(let code) = event { libraries.append(RedisFunctionLibrary(code: code)) }
      guard case .key(let key, _, _) = event, databases.contains(key.database) else { return }
      if key.database != database || count == Self.pageCount || page.count >= Self.pageBytes { try endPage() }
      page.write(key.name)
      (count, database) = (count + 1, key.database)
    }
    try endPage()
    (self.names, self.libraries, self.pages) = (names, libraries, pages)
  }

  var isDone: Bool { pages.isEmpty }

  /// Returns some of the keys that it hasn't returned yet.
  mutating func nextKeys() throws -> [RDBKey] {
    guard let page = pages.popLast() else { return [] }
    var (keys, rest) = ([RDBKey](), ByteReader(try names.read(page.bytes, at: page.offset)))
    while rest.remaining > 0 { keys.append(RDBKey(try rest.readBytes(), in: page.database)) }
    return keys
  }

  mutating func dropDatabases(where isDropped: (UInt64) -> Bool) {
    pages.removeAll { isDropped($0.database) }
  }
}
