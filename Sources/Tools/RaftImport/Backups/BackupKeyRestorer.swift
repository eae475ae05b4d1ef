import RaftCore
import RaftKVClient
import RaftOperator
import RaftProcess
import RaftReplica
import RaftText

/// Writes saved keys to a running cluster where they differ. Each key changes atomically, and one that the cluster
/// refuses keeps its current value. An undo watches its keys from before it compares them until it has written them.
final class BackupKeyRestorer {
  /// A key on its way. After an interruption, those that aren't settled are compared again.
  private final class Item {
    let key: KeyStateToRestore
    var action = RestoreTally.Action.replace
    /// Whether a write was sent whose outcome is unknown.
    var isSent = false
    var isSettled = false
    /// Whether the value must be built with many commands.
    var needsDraft: Bool

    init(_ key: KeyStateToRestore) {
      self.key = key
      needsDraft = key.value.map { $0.isDivisible && $0.dump.count > BackupKeyRestorer.bytesMax } ?? false
    }
  }

  /// The size of a batch, and of the largest collection that is one command.
  private static let bytesMax = 1 << 20

  private let target: ImportTarget
  private let clock: ClusterTimeOffset
  private let assembler: StagedValueWriter
  private let line = ProgressLine()
  private var tally: RestoreTally
  private var batch: [Item] = []
  private var batchBytes = 0
  /// Whether the user is the owner of a namespace other than `default`; nil until that matters.
  private var ownsAnotherNamespace: Bool?

  init(_ target: ImportTarget, _ tally: RestoreTally, clock: ClusterTimeOffset) {
    self.clock = clock
    (self.target, self.tally, assembler) = (target, tally, StagedValueWriter(target))
    target.announce = { [line] in line.warn("connecting again, because \($0)") }
  }

  func add(_ key: KeyStateToRestore) throws {
    guard var key = key.sparingLeases else { return tally.countLease() }
    // Counter-example to comparing it first: the accident increments a counter, and a client decrements it.
    guard !key.isUncertain else { return tally.count(key, as: .leftAlone) }
    if key.value?.expiry ?? .max <= clock.now {
      tally.note(.expired, key)
      // Counter-example to removing it without a condition: a client has renewed that session since.
      guard key.trace?.version ?? 0 > 0 || key.earlier != nil else { return }
      key.value = nil
    }
    batch.append(Item(key))
    batchBytes += 8 * key.name.count + (key.value?.dump.count ?? 0)
    if batch.count >= 500 || batchBytes >= Self.bytesMax { try send() }
  }

  /// Writes the keys that were added. Returns those that an undo hasn't given their former values.
  func settleAll() throws -> [KeyStateToRestore.NamespaceAndKey] {
    try send()
    return tally.unrestored
  }

  func finish() throws -> RestoreTally {
    try send()
    line.end()
    return tally
  }

  private func settle(_ item: Item, as outcome: RestoreTally.Outcome) {
    item.isSettled = true
    target.noteProgress()
    tally.count(item.key, as: outcome)
    guard case .refused(let reason) = outcome else { return }
    line.warn("not imported: \(item.key.name.legibleWord) in \(item.key.namespace.legibleWord): \(reason)")
  }

  private func send() throws {
    while let namespace = batch.first?.key.namespace {
      try target.repeating {
        let items = batch.filter { !$0.isSettled && $0.key.namespace == namespace }
        guard NumberedDatabases.namespace(named: namespace, among: target.databaseCount) == namespace else {
          return try items.forEach(put)
        }
        if let reason = try select(namespace) {
          for item in items { settle(item, as: .refused(reason)) }
          return
        }
        try assembler.removeDraft()
        try restore(items.filter { !$0.needsDraft })
        for item in items where !item.isSettled { try restore([item]) }
      }
      batch.removeAll { $0.isSettled }
    }
    batchBytes = 0
    line.tell("\(tally.changed) of \(tally.changed + tally.unchanged) keys differ so far")
  }

  /// Selects a namespace, and returns the reason if that fails.
  private func select(_ namespace: Bytes) throws -> String? {
    // Counter-example to trusting SELECT: for an owner, `default` names its own namespace, which would get another one's keys.
    if namespace == NumberedDatabases.first {
      if ownsAnotherNamespace == nil { ownsAnotherNamespace = try askWhetherOwnerOfAnother() }
      if ownsAnotherNamespace == true {
        return "the user owns another namespace; choose that with --namespace"
      }
    }
    return try target.ask([[Bytes("SELECT".utf8), namespace]])[0].failure
  }

  private func askWhetherOwnerOfAnother() throws -> Bool {
    // Only an owner has no database 1, and the list of namespaces then has just its own.
    guard try target.ask([[Bytes](command: "SELECT 1")])[0].failure?.hasPrefix("ERR DB index") == true else {
      return false
    }
    let rows = try target.ask(json: [.usage])[0]["data"]?["namespaces"]?.elements ?? []
    return !rows.contains { $0["name"]?.bytes == NumberedDatabases.first }
  }

  // MARK: - Comparing

  /// Settles a key unless it has to be written.
  ///
  /// - Parameter isUntouched: Whether the key, if it exists, is as the accident has left it.
  private func judge(_ item: Item, exists: Bool, isEqual: Bool, isUntouched: Bool) {
    guard !isEqual else { return settle(item, as: item.isSent ? .changed(item.action) : .equal) }
    if let trace = item.key.trace {
      let mayBeAbsent = trace.version == 0 || trace.expiry ?? .max <= clock.now
      guard item.key.later == nil, exists ? isUntouched && item.key.origin == nil : mayBeAbsent else {
        return settle(item, as: .leftAlone)
      }
    }
    item.action = item.key.value == nil ? .remove : exists ? .replace : .create
    if tally.isDryRun { settle(item, as: .changed(item.action)) }
  }

  private func compare(_ items: [Item]) throws {
    let names = (tally.isUndo ? ["WATCH"] : []) + ["DUMP", "PEXPIRETIME"]
    let start = tally.isUndo ? [[Bytes("UNWATCH".utf8)]] : []
    let found = try target.ask(
      start + names.flatMap { name in items.map { [Bytes(name.utf8), $0.key.name] } })
    let versions = try versions(of: items)
    for (place, item) in items.enumerated() {
      let own = stride(from: start.count + place, to: found.count, by: items.count).map { found[$0] }
      let (dump, expiry, key) = (own[own.count - 2], own[own.count - 1], item.key)
      if tally.isUndo, let reason = own[0].failure ?? expiry.failure ?? versions[place]?.refusal {
        settle(item, as: .refused(reason))
        continue
      }
      let isEqual =
        key.value.map {
          dump.content.map(DumpCommands.comparable) == DumpCommands.comparable($0.dump)
            && expiry.unsigned == $0.expiry
        } ?? (dump == .null)
      let version = versions[place].map { $0["data"]?.elements?.first?["version"]?.integer(UInt64.self) ?? 0 }
      let isUntouched = key.trace.map {
        $0.version > 0 && $0.version == version ?? $0.version && $0.matches(dump: dump.content)
      }
      judge(item, exists: dump != .null, isEqual: isEqual, isUntouched: isUntouched ?? false)
    }
  }

  /// Returns scans that begin with the keys whose versions matter, by position. Counter-example to comparing values: a
  /// script clears all flags, a user then clears their own, and the undo sets it again.
  private func versions(of items: [Item]) throws -> [Int: NodeReply] {
    let places = items.indices.filter { items[$0].key.trace?.version ?? 0 > 0 }
    guard !places.isEmpty, let namespace = String(validating: items[0].key.namespace, as: UTF8.self) else {
      return [:]
    }
    let requests = places.map { place in
      // Unlike a `get`, this takes any key and any type.
      var request = NodeRequest(
        "scan", [("namespace", namespace), ("cursor", items[place].key.name.hexadecimalText)])
      request.add("limit", 1)
      request.add("values", false)
      request.add("version", true)
      return request
    }
    return Dictionary(uniqueKeysWithValues: zip(places, try target.ask(json: requests)))
  }

  // MARK: - Writing

  /// Settles keys, or finds that they need a draft. A key that is known to need one must come alone.
  private func restore(_ all: [Item]) throws {
    guard !all.isEmpty else { return }
    try compare(all)
    let items = all.filter { !$0.isSettled }
    guard let first = items.first else { return }
    let result = try write(items)
    guard !first.isSettled else { return }
    for item in items { item.isSent = false }
    guard case .array(let replies) = result, replies.count == items.count else {
      // Any of the watched keys may be the cause, and must not hold up the others.
      guard all.count == 1 else {
        try restore(Array(items[..<(items.count / 2)]))
        return try restore(Array(items[(items.count / 2)...]))
      }
      return result.failure == nil ? settle(first, as: .leftAlone) : take(result, for: first)
    }
    for (item, reply) in zip(items, replies) { take(reply, for: item) }
  }

  private func take(_ reply: Reply, for item: Item) {
    guard let reason = reply.failure else { return settle(item, as: .changed(item.action)) }
    guard !item.needsDraft, item.key.value?.isDivisible == true else {
      return settle(item, as: .refused(reason))
    }
    item.needsDraft = true
  }

  /// Returns a reply like that of EXEC: one for each key, an error for all, or null if a watched key has changed.
  private func write(_ items: [Item]) throws -> Reply {
    func commit(_ commands: [[Bytes]]) throws -> Reply {
      for item in items { item.isSent = true }
      guard tally.isUndo else { return .array(try target.ask(commands)) }
      // Counter-example to one pipeline: the user may not run MULTI, and the writes run without their condition.
      try target.ask([[Bytes("MULTI".utf8)]])[0].granted("MULTI")
      let replies = try target.ask(commands + [[Bytes("EXEC".utf8)]])
      return replies.first { $0.failure != nil } ?? replies[commands.count]
    }
    if items[0].needsDraft, let value = items[0].key.value {
      do {
        return try assembler.withDraft(of: value) { (draft: Bytes) throws -> Reply in
          // Absent keys share the traces of removals, so a long watch fails if clients set and remove many other keys.
          if tally.isUndo, items[0].action == .create { try compare(items) }
          guard !items[0].isSettled else { return Reply.null }
          return try commit([[Bytes("RENAME".utf8), draft, value.name]])
        }
      } catch let refusal as StagedValueWriter.Refusal {
        return .error(refusal.reason)
      }
    }
    let options = [Bytes](command: "REPLACE ABSTTL")
    return try commit(
      items.map { item in
        guard let value = item.key.value else { return [Bytes("DEL".utf8), item.key.name] }
        return [Bytes("RESTORE".utf8), value.name, Bytes("\(value.expiry ?? 0)".utf8), value.dump] + options
      })
  }

  /// Settles a key of a namespace that only JSON can name. SELECT takes `1001` for the number of a database.
  private func put(_ item: Item) throws {
    let (key, value) = (item.key, item.key.value?.json)
    guard value?.isEmpty != true, let name = String(validating: key.name, as: UTF8.self) else {
      return settle(
        item,
        as: .refused(
          "its namespace can only be restored over the JSON protocol, but the key or value is not text"))
    }
    let fields: [(name: StaticString, text: String?)] = [
      ("key", name), ("namespace", String(decoding: key.namespace, as: UTF8.self)),
    ]
    var (read, write) = (NodeRequest("get", fields), NodeRequest(value == nil ? "delete" : "put", fields))
    read.add("ttl", true)
    read.add("version", true)
    let found = try target.ask(json: [read])[0]
    guard let data = found["data"], let version = data["version"]?.integer(UInt64.self) else {
      return settle(item, as: .refused(found.refusal ?? "the node's reply has no version"))
    }
    // JSON takes only the time that is left, so an expiry comes back a little late.
    let left = key.value?.expiry.map { Double($0 - min($0 - 1, clock.now)) / 1_000 }
    let hasExpiry = abs((data["ttl"]?.digits.flatMap { Double($0) } ?? -1) - (left ?? -1)) < 1
    let isEqual =
      value.map { version > 0 && data["value"]?.hasText($0) == true && hasExpiry } ?? (version == 0)
    judge(item, exists: version > 0, isEqual: isEqual, isUntouched: version == key.trace?.version)
    guard !item.isSettled else { return }
    if let value { write.add("value", json: value) }
    if let left { write.add("ttl", json: Bytes("\(left)".utf8)) }
    if tally.isUndo { write.add("if_version", version) }
    item.isSent = true
    let reply = try target.ask(json: [write])[0]
    guard reply["error"]?["code"]?.string != "condition_failed" else { return settle(item, as: .leftAlone) }
    settle(item, as: reply.refusal.map { .refused($0) } ?? .changed(item.action))
  }
}
