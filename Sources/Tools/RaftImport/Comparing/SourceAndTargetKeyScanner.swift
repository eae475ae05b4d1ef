import RaftCore
import RaftRDB

/// Lists all keys of the source, and those that only the cluster has. Like SCAN, it may miss a key that is created or
/// removed meanwhile, and may repeat one.
final class SourceAndTargetKeyScanner {
  private struct DatabaseCursor {
    /// The shard of the source; nil for the cluster.
    let shard: Int?
    let database: UInt64
    var cursor = ScanReplyPage.start
  }

  private let sides: SourceAndTargetReader
  private var scans: [DatabaseCursor] = []
  /// The keys of the shards that refuse SCAN.
  private var catalogs: [ImportSourceKeyList] = []
  /// The databases of such shards that wait for ``fetchCatalogs()``.
  private var unlisted: [Int: Set<UInt64>] = [:]
  private(set) var hasFetchedCatalogs = false

  init(_ sides: SourceAndTargetReader) { self.sides = sides }

  var isDone: Bool { scans.isEmpty && catalogs.isEmpty }
  var needsCatalogs: Bool { !unlisted.isEmpty }

  /// Starts with some databases, or starts them again.
  func start(where isWanted: (UInt64) -> Bool = { _ in true }) throws {
    var all: [DatabaseCursor] = []
    for index in catalogs.indices { catalogs[index].dropDatabases(where: isWanted) }
    catalogs.removeAll(where: \.isDone)
    for (shard, probe) in sides.source.probes.enumerated() {
      let databases = try probe.keyCounts().map { $0.database }.filter(isWanted)
      if try databases.isEmpty || probe.allows([Bytes](command: "SCAN 0")) {
        all += databases.map { DatabaseCursor(shard: shard, database: $0) }
      } else {
        unlisted[shard, default: []].formUnion(databases)
      }
    }
    all += try sides.target.usableDatabases(sides.source.databaseCount).map {
      DatabaseCursor(shard: nil, database: $0)
    }
    scans = scans.filter { !isWanted($0.database) } + all.filter { isWanted($0.database) }
  }

  func fetchCatalogs() throws {
    for (shard, databases) in unlisted {
      catalogs.append(try sides.source.catalog(of: shard, databases: Array(databases)))
      unlisted[shard] = nil
    }
    hasFetchedCatalogs = true
  }

  /// Returns the next keys, which may be none. After an error, it continues at the same place.
  func next() throws -> [RDBKey] {
    if !catalogs.isEmpty {
      defer { catalogs.removeAll(where: \.isDone) }
      return try catalogs[0].nextKeys()
    }
    guard let scan = scans.first else { return [] }
    let server: any ImportSourceOrTarget =
      if let shard = scan.shard { sides.source.probes[shard] } else { sides.target }
    let page = try ScanReplyPage(
      try server.run([(scan.database, ScanReplyPage.request(from: scan.cursor))])[0])
    let listed = page.keys(in: scan.database)
    let keys = scan.shard == nil ? try sides.absent(among: listed) : listed
    scans[0].cursor = page.cursor
    if page.cursor == ScanReplyPage.start { scans.removeFirst() }
    return keys
  }
}
