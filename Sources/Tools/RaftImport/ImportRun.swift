import RaftCore
import RaftKVClient
import RaftOperator
import RaftProcess
import RaftRDB
import RaftReplica
import RaftTransport

/// One import of Redis's data, or one comparison with it. Each way returns whether the cluster has all of that data.
struct ImportRun {
  private let command: ImportCommand
  private let line: ProgressLine
  private let target: ImportTarget
  private let loader: ImportKeyWriter

  init(_ command: ImportCommand, _ line: ProgressLine) throws {
    (self.command, self.line) = (command, line)
    target = try ImportTarget(command.node, database: try command.chosenDatabase(), into: command.into)
    target.announce = { line.warn("waiting: \($0)") }
    target.hasPrivateFunctions = command.privateFunctions
    // A missing permission or feature level must show before --flush removes anything.
    if command.privateFunctions { _ = try target.repeating { [target] in try target.functions.all() } }
    loader = ImportKeyWriter(target, line)
  }

  func take(_ data: RedisDataFiles) throws -> Bool {
    defer { for warning in data.warnings { line.warn(warning) } }
    if command.compare { return try compare { try $0.compare(data) } && !data.isPartial }
    let isShard = data.notes.isShard
    let gap = try permitted(
      isShard && !command.oneShard ? "the file is from one shard of a Redis Cluster" : nil)
    let isLoaded = try load([data], databases: nil, isCluster: isShard, isOneShard: isShard)
    if let gap { line.warn(gap) }
    return isLoaded && gap == nil && !data.isPartial
  }

  /// Returns the warning for a source that may be only one shard.
  ///
  /// Counter-example to going on with --flush: one shard replaces a complete copy.
  private func permitted(_ gap: String?) throws(UsageError) -> String? {
    guard let gap else { return nil }
    let text = "\(gap). To import each shard by itself, add --one-shard"
    guard !command.flush else { throw UsageError("\(text). Nothing was written") }
    return text
  }

  func take(_ server: RedisSourceURL) throws -> Bool {
    let source = try ImportSourceShards(
      server, ImportSourceRetrier(seconds: command.node.patience, announce: target.announce), line)
    if let chosen = target.chosen, let count = source.databaseCount, chosen >= count {
      throw UsageError("the source has no database \(chosen); its last one is \(count - 1)")
    }
    // Applications' URLs end with /0 by default, so that may not be the operator's choice.
    if target.chosen == 0, command.database == nil, command.into == nil,
      (try? source.probes[0].keyCounts(ofAll: true))?.contains(where: { $0.database != 0 }) == true
    {
      line.warn("the source has keys in other databases too; to import all, leave out /0")
    }
    do {
      guard command.follow || command.compare else { return try copy(source) }
      try source.addOtherShards()
      return command.follow ? try follow(source) : try compare { try $0.compare(source) }
    } catch is ImportSourceQueryClient.Redirection {
      throw NodeError.notInTime(
        "\(ImportSourceShards.slotsMove); run the command again when they have arrived. `redis-cli --cluster fix` ends a move that is stuck"
      )
    }
  }

  private func compare(_ body: (OneTimeImportVerifier) throws -> Void) throws -> Bool {
    let comparison = OneTimeImportVerifier(target, line)
    try body(comparison)
    line.end()
    ImportCommand.say(
      command.node.json
        ? JSONLine.text(["compared": comparison.keys, "differences": comparison.differences])
        : "compared: \(TextFormatting.count(comparison.keys, "key")); differences: \(comparison.differences)")
    return comparison.differences == 0
  }

  private func copy(_ source: ImportSourceShards) throws -> Bool {
    let gap = command.oneShard ? nil : try addOtherShards(to: source)
    let files = try source.probes.map {
      try RedisReplicationStream($0.source, source.patience).receiveFile(line, .data)
    }
    try source.checkSlots()
    let isLoaded = try load(
      try files.map(check), databases: nil, isCluster: source.isCluster,
      isOneShard: gap != nil || command.oneShard)
    if let gap { line.warn(gap) }
    return isLoaded && gap == nil
  }

  /// Returns why only the given server is copied, although it may have other shards.
  private func addOtherShards(to source: ImportSourceShards) throws -> String? {
    guard source.probes[0].mode != nil else {
      return try permitted(
        "the source refuses INFO and HELLO, so it may be only one shard of a Redis Cluster")
    }
    guard try !source.isCluster || source.mayListShards() else {
      return try permitted(
        "the source is one shard of a Redis Cluster, and the others need INFO and CLUSTER NODES")
    }
    // Counter-example to going on with --flush: one shard is down, and another one replaces a complete copy.
    do { try source.addOtherShards() } catch let error as NodeError where !command.flush {
      return "only one shard of the Redis Cluster is imported: \(error)"
    }
    return nil
  }

  private func follow(_ source: ImportSourceShards) throws -> Bool {
    for probe in source.probes { try probe.checkPermissions() }
    // The comparison removes all keys that only the cluster has.
    target.needsEmptyDatabases = !command.flush
    var databases = Array(ImportTarget.databases(source.databaseCount))
    for probe in source.probes { databases += try probe.keyCounts().map { $0.database } }
    for database in databases { _ = try target.repeating { try target.state(of: database) } }
    target.needsEmptyDatabases = true
    try target.repeating {
      let scans = try target.usableDatabases(source.databaseCount).map { ($0, [Bytes](command: "SCAN 0")) }
      for answer in try target.run(scans) { try answer.granted("SCAN in the cluster") }
    }
    let following = ImportCutoverMonitor(
      source, try loadAndKeepFeeds(source), loader, line, isJSON: command.node.json)
    return try following.run() && loader.isComplete
  }

  /// Returns the feed of each shard, with the database of its first changes.
  private func loadAndKeepFeeds(_ source: ImportSourceShards) throws -> [(RedisReplicationStream, UInt64)] {
    target.meanwhile = source.receiveChanges
    let shards = try source.probes.map { probe in
      let feed = try RedisReplicationStream(probe.source, source.patience)
      let file = try feed.receiveFile(line, .dataAndChanges, meanwhile: target.meanwhile)
      probe.feed = feed
      return (feed: feed, data: try check(file))
    }
    _ = try load(shards.map(\.data), databases: source.databaseCount, isCluster: source.isCluster)
    return shards.map { ($0.feed, $0.data.notes.streamDatabase) }
  }

  private func check(_ file: InputFile) throws -> RedisDataFiles {
    try RedisDataFiles([file], database: target.chosen) { offset in
      line.tell("checking \(file.name): \(offset >> 20) MiB")
      try target.meanwhile()
    }
  }

  private func load(
    _ shards: [RedisDataFiles], databases count: UInt64?, isCluster: Bool, isOneShard: Bool = false
  ) throws -> Bool {
    let comparison = OneTimeImportVerifier(target, line)
    if let chosen = target.chosen, shards.allSatisfy({ $0.keys == 0 }) {
      line.warn("the source has no keys in database \(chosen)")
    }
    if command.flush { try target.repeating { try flush(databases: count) } }
    do {
      for data in shards { try loader.load(data) }
      // A node that was given up may have run its last commands late.
      for data in shards where target.wasInterrupted && !command.follow {
        try comparison.compare(data, except: loader.lacks)
      }
    } catch {
      line.warn("the import is incomplete; run it again\(command.follow ? " with --flush" : "")")
      throw error
    }
    line.end()
    let (keys, libraries) = (
      loader.keys - loader.missingCount - comparison.differences, loader.libraries.count
    )
    let failures = loader.failureCount + comparison.differences
    var fields: [String: any JSONConvertible] = [
      "keys": keys, "libraries": libraries, "expired": loader.expired, "not_imported": failures,
    ]
    if isCluster { fields["one_shard"] = isOneShard }
    ImportCommand.say(
      command.node.json
        ? JSONLine.text(fields)
        : "imported: \(TextFormatting.count(keys, "key")), \(TextFormatting.count(libraries, "library", "libraries")); already expired: \(loader.expired); not imported: \(failures)"
    )
    if !command.node.json, !isCluster { try adviseOnMode() }
    return failures == 0
  }

  private func flush(databases count: UInt64?) throws {
    for database in try target.usableDatabases(count) {
      guard let failure = try target.run([(database, [Bytes](command: "FLUSHDB"))])[0].failure else {
        continue
      }
      let advice = failure.hasPrefix("NOPERM") ? ". The user of the cluster needs +flushdb" : ""
      throw NodeError.notInTime("database \(database) can't be flushed: \(failure)\(advice)")
    }
  }

  private func adviseOnMode() throws {
    // For a user who is confined to another database, the questions would fail a complete import.
    let database = target.firstDatabase
    guard try target.repeating({ try target.state(of: database) }).refusal == nil else { return }
    // Only in the mode `mixed` do both commands succeed.
    let questions: [DatabaseCommand] = ["CLUSTER MYID", "SENTINEL MYID"].map {
      (database, [Bytes](command: $0))
    }
    guard try target.repeating({ try target.run(questions) }).allSatisfy({ $0.failure == nil }) else {
      return
    }
    line.warn(
      "if the source is a single Redis, run `raftnode config set redis-mode standalone --ip \(command.node.ip)`; "
        + "otherwise, some programs take the nodes for a Redis Cluster, and use different key names. "
        + "The setting holds for all namespaces, and turns off SENTINEL on the main port")
  }
}
