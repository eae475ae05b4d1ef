import RaftCore
import RaftRDB

/// Works out the data that the commands of an append-only file leave. Only the keys that they name are in memory.
///
/// The cluster gets the result, not the commands. Counter-examples: a FLUSHALL in the file removes the cluster's own
/// keys, and a repeated import counts each INCR twice.
final class InMemoryAOFReplay {
  private let machine = FrozenClockMachine()
  /// The hash values of the keys that commands name; nil if a command may use any key.
  private var named: Set<Int>? = []
  private var databases = Set(ImportTarget.databases(nil))
  private var flushed = Set<UInt64>()
  /// The keys whose values are unknown, with the reason.
  private var failures: [RDBKey: String] = [:]
  private var loading: (key: RDBKey, commands: RDBToCommandConverter)?

  /// Takes each command for a first time.
  func plan(_ change: SourceRedisCommand) throws(RDBError) {
    databases.insert(change.database)
    // Early versions log scripts instead of their effects. SORT can read any key through a pattern.
    if ["eval", "evalsha", "sort"].contains(change.name) { named = nil }
    for key in try keys(of: change) { named?.insert(key.hashValue) }
  }

  /// Takes each part of the base, after the plan.
  func load(_ event: RDBEvent, pendingIDs: [RDBKey: [RDBStreamID]]) throws {
    switch event {
    case .library(let code):
      try apply(SourceRedisCommand([Bytes](command: "FUNCTION LOAD") + [code], in: 0))
    case .key(let key, let kind, let expiry):
      databases.insert(key.database)
      guard replaces(key) else { return }
      let commands = RDBToCommandConverter(
        key: key.name, kind, expiry: expiry, pendingIDs: pendingIDs[key] ?? [], now: 0
      ) {
        [self] in
        if let failure = try machine.run(SourceRedisCommand($0, in: key.database)) {
          failures[key] = failure
        }
      }
      loading = (key, commands)
    case .item(.skipped(let reason)): if let key = loading.take()?.key { failures[key] = reason }
    case .item(let item): try loading?.commands.take(item)
    case .end:
      try loading?.commands.finish()
      loading = nil
    }
  }

  /// Takes each command for a second time, after the base.
  func apply(_ change: SourceRedisCommand) throws(RDBError) {
    // Search indexes aren't imported, and their names aren't keys.
    guard !change.name.hasPrefix("ft.") else { return }
    let keys = try keys(of: change)
    if change.isFlush {
      let emptied = change.name == "flushall" ? databases : [change.database]
      flushed.formUnion(emptied)
      failures = failures.filter { !emptied.contains($0.key.database) }
    }
    let failure = try machine.run(change)
    if let failure, keys.isEmpty { throw Self.refusal(of: change, failure) }
    guard failure != nil || !failures.isEmpty else { return }
    let inherited = change.replacesKeys ? nil : keys.compactMap { failures[$0] }.first
    let reason = inherited ?? failure.map { "\(change.title) can't be replayed: \($0)" }
    let storesFirst = change.name.hasSuffix("store") || ["bitop", "pfmerge"].contains(change.name)
    let written: ArraySlice<RDBKey> =
      storesFirst ? keys.prefix(1) : change.name == "copy" ? keys.suffix(1) : keys[...]
    for key in written { failures[key] = reason }
  }

  /// Whether a key of the base is out of date.
  func replaces(_ key: RDBKey) -> Bool {
    named?.contains(key.hashValue) != false || flushed.contains(key.database)
  }

  /// Passes on all libraries, and the keys that replace those of the base.
  func read(_ take: (RDBEvent) throws -> Void) throws {
    for library in try machine.libraries() { try take(.library(library.code)) }
    for database in databases.sorted() { try machine.read(database, where: { failures[$0] == nil }, take) }
    for (key, reason) in failures {
      for event in [RDBEvent.key(key, .module, expiry: nil), .item(.skipped(reason)), .end] {
        try take(event)
      }
    }
  }

  private func keys(of change: SourceRedisCommand) throws(RDBError) -> [RDBKey] {
    if let keys = change.keys { return keys }
    // The commands of modules have a dot in their names, and start with their key.
    guard change.name.contains("."), change.words.count > 1 else {
      throw Self.refusal(of: change, "raftnode doesn't support it")
    }
    return [RDBKey(change.words[1], in: change.database)]
  }

  private static func refusal(of change: SourceRedisCommand, _ reason: String) -> RDBError {
    .unsupported(
      "\(change.title) can't be replayed: \(reason). Run BGREWRITEAOF, or import the running server")
  }
}
