import RaftCore
import RaftKV
import RaftOperator
import RaftProcess
import RaftRDB
import RaftServer
import RaftText

/// Writes saved keys to a running cluster where they differ. Each key changes atomically, and one that the cluster
/// refuses keeps its current value.
final class KeyRestorer {
  struct Tally {
    var (changed, unchanged, expired, failed) = (0, 0, 0, 0)
    /// The number of keys that differ, in each namespace.
    var namespaces: [(name: Bytes, keys: Int)] = []
    var examples: [(action: String, namespace: Bytes, key: Bytes)] = []
  }

  private struct Refusal: Error { let reason: String }

  /// The size of a batch, and of the largest collection that is one command.
  private static let bytesMax = 1 << 20

  private let node: NodeOptions
  private let link: RedisLink
  private let isDryRun: Bool
  private let line = ProgressLine()
  private var tally = Tally()
  /// The waiting keys, all of one namespace.
  private var batch: [SavedKey] = []
  private var batchBytes = 0
  /// The waiting commands of a value that is being assembled.
  private var queued: [[Bytes]] = []
  private var queuedWords = 0

  init(_ node: NodeOptions, isDryRun: Bool) throws {
    (self.node, self.isDryRun) = (node, isDryRun)
    var finder = try NodeFinder(node)
    link = try finder.connect(count: 1)[0]
  }

  func add(_ key: SavedKey, of machine: KeyValueMachine) throws {
    // Counter-example to sending it with its expiry: that removes the session which a client has renewed since.
    guard key.expiry ?? .max > Timestamp.now.sinceEpoch else {
      tally.expired += 1
      return note("expired", key)
    }
    guard Databases.namespace(named: key.namespace) == key.namespace else {
      return try counting(key) { try put(key, machine.json(of: key)) }
    }
    if batch.count >= 500 || batchBytes >= Self.bytesMax || batch.first?.namespace != key.namespace {
      try send()
    }
    batch.append(key)
    batchBytes += key.dump.count
  }

  func finish() throws -> Tally {
    try send()
    line.end()
    return tally
  }

  private func note(_ action: String, _ key: SavedKey) {
    if action != "expired" {
      if tally.namespaces.last?.name != key.namespace { tally.namespaces.append((key.namespace, 0)) }
      tally.namespaces[tally.namespaces.count - 1].keys += 1
    }
    if tally.examples.count(where: { $0.action == action }) < 5 {
      tally.examples.append((action, key.namespace, key.name))
    }
  }

  /// Counts the result of `write`, which returns whether the key differed.
  private func counting(_ key: SavedKey, _ write: () throws -> Bool) throws {
    do {
      if try write() { tally.changed += 1 } else { tally.unchanged += 1 }
    } catch let refusal as Refusal {
      tally.failed += 1
      let name = "\(key.name.legibleWord) in \(key.namespace.legibleWord)"
      line.warn("not imported: \(name): \(refusal.reason)")
    }
  }

  private func ask(_ commands: [[Bytes]]) throws -> [Reply] {
    let answers = try link.ask(all: commands)
    // These errors are about the cluster, so the following keys would fare no better.
    for failure in answers.compactMap(\.failure)
    where ["TRYAGAIN", "UNKNOWN", "OOM", "NOAUTH"].contains(where: failure.hasPrefix) {
      throw NodeError.notInTime("\(link.address) has stopped the import: \(failure)")
    }
    return answers
  }

  private func insist(_ command: [Bytes]) throws {
    if let reason = try ask([command])[0].failure { throw Refusal(reason: reason) }
  }

  private func send() throws {
    let keys = exchange(&batch, with: [])
    batchBytes = 0
    guard let namespace = keys.first?.namespace else { return }
    if let reason = try ask([[Bytes("SELECT".utf8), namespace]])[0].failure {
      for key in keys { try counting(key) { throw Refusal(reason: reason) } }
      return
    }
    let found = try ask(
      keys.flatMap { [[Bytes("DUMP".utf8), $0.name], [Bytes("PEXPIRETIME".utf8), $0.name]] })
    var whole: [SavedKey] = []
    for (place, key) in keys.enumerated() {
      let (dump, expiry) = (found[2 * place], found[2 * place + 1].unsigned)
      if dump.content == key.dump, expiry == key.expiry {
        tally.unchanged += 1
        continue
      }
      note(dump == .null ? "create" : "replace", key)
      if isDryRun {
        tally.changed += 1
      } else if key.dump.count > Self.bytesMax, key.isDivisible {
        try counting(key) { try assemble(key) }
      } else {
        whole.append(key)
      }
    }
    let options = [Bytes](command: "REPLACE ABSTTL")
    let commands = whole.map {
      [Bytes("RESTORE".utf8), $0.name, Bytes("\($0.expiry ?? 0)".utf8), $0.dump] + options
    }
    for (key, answer) in zip(whole, try ask(commands)) {
      try counting(key) {
        guard let reason = answer.failure else { return true }
        guard key.isDivisible else { throw Refusal(reason: reason) }
        return try assemble(key)
      }
    }
    line.tell("\(tally.changed) of \(tally.changed + tally.unchanged) keys differ so far")
  }

  /// Builds a value with many commands under another name, and renames it. Clients never see a part of it.
  private func assemble(_ key: SavedKey) throws -> Bool {
    // Two imports at once must not fill the same draft.
    let draft = key.name + Bytes(":raftnode-import-\(UInt64.random(in: 0 ... .max))".utf8)
    let removal = [Bytes("DEL".utf8), draft]
    let fields = key.expiringFields
    let kind = fields == nil ? RDBDump(key.dump)?.kind ?? .module : .hash
    var pendingIDs: [RDBStreamID] = []
    if kind == .stream {
      try RDBDump(key.dump)?.read { if case .pending(let id, _, _) = $0 { pendingIDs.append(id) } }
    }
    var commands = RDBCommands(
      key: draft, kind, expiry: key.expiry, pendingIDs: pendingIDs.sorted(), now: Timestamp.now.sinceEpoch
    ) { try self.queue($0) }
    defer { _ = try? ask([removal]) }
    for field in fields ?? [] { try commands.take(field) }
    if fields == nil { try RDBDump(key.dump)?.read { try commands.take($0) } }
    try commands.finish()
    try sendQueued()
    try insist([Bytes("RENAME".utf8), draft, key.name])
    return true
  }

  private func queue(_ command: [Bytes]) throws {
    queued.append(command)
    queuedWords += command.count
    if queuedWords >= 2_000 { try sendQueued() }
  }

  private func sendQueued() throws {
    queuedWords = 0
    if let reason = try ask(exchange(&queued, with: [])).compactMap(\.failure).first {
      throw Refusal(reason: reason)
    }
  }

  /// Writes to a namespace that only JSON can name. SELECT takes `1001` for the number of a database.
  private func put(_ key: SavedKey, _ value: Bytes?) throws -> Bool {
    guard let value, let name = String(validating: key.name, as: UTF8.self) else {
      throw Refusal(reason: "its namespace needs JSON, but it is not text")
    }
    let fields: [(name: StaticString, text: String?)] = [
      ("key", name), ("namespace", String(decoding: key.namespace, as: UTF8.self)),
    ]
    var (read, write) = (NodeRequest("get", fields), NodeRequest("put", fields))
    read.add("ttl", true)
    let found = try node.ask(read)["data"]
    if found?["value"]?.text == value[...], key.expiry == nil, found?["ttl"]?.kind == .null { return false }
    note(found?["value"]?.kind == .null ? "create" : "replace", key)
    write.add("value", json: value)
    if let expiry = key.expiry {
      let left = expiry - min(expiry - 1, Timestamp.now.sinceEpoch)
      write.add("ttl", json: Bytes("\(Double(left) / 1_000)".utf8))
    }
    if !isDryRun { _ = try node.ask(write) }
    return true
  }
}
