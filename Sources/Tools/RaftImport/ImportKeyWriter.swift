import RaftCore
import RaftOperator
import RaftProcess
import RaftRDB

/// Writes the keys of a file or of dumps to a node. Each replaces a key of the same name, so loading can be repeated.
final class ImportKeyWriter {
  /// The amount of a file after which all answers are awaited. After an interruption, loading continues from there.
  private static let (stageKeys, stageBytes) = (200_000, UInt64(64 << 20))

  let target: ImportTarget
  private(set) var (keys, expired) = (0, 0)
  let libraries: FunctionLibraryImporter

  /// The hash values of the keys that the node lacks, by database. The keys themselves might not fit into memory.
  private var missing: [UInt64: Set<Int>] = [:]
  private let line: ProgressLine
  /// The keys whose refusal was just reported, and which may exist in part.
  private var broken: [RDBKey] = []
  /// The keys that get another try, and were already named.
  private var named = Set<RDBKey>()
  private var current: (key: RDBKey, commands: RDBToCommandConverter)?
  /// The items of the current key, as long as it may be sent as a dump.
  private var packer: RDBDumpBuilder?
  private var (expiry, mayExist) = (UInt64?.none, false)
  private var now = Timestamp.now.sinceEpoch

  init(_ target: ImportTarget, _ line: ProgressLine) {
    (self.target, self.line, libraries) = (target, line, FunctionLibraryImporter(target.functions, line))
    target.refused = { [weak self] in self?.report($0, $1) }
  }

  var isComplete: Bool { failureCount == 0 }
  /// The number of keys and libraries that were named as not imported.
  var failureCount: Int { missingCount + libraries.failureCount }
  var missingCount: Int { missing.values.reduce(0) { $0 + $1.count } }

  func missingCount(in database: UInt64) -> Int { missing[database]?.count ?? 0 }

  /// Whether a key was named as not imported.
  func lacks(_ key: RDBKey) -> Bool { missing[key.database]?.contains(key.hashValue) == true }

  func load(_ data: RedisDataFiles) throws {
    var done = (seen: 0, offset: UInt64(0), keys: keys, expired: expired)
    try target.repeating {
      var (seen, offset) = (0, UInt64(0))
      (keys, expired, current, packer) = (done.keys, done.expired, nil, nil)
      let progress: RedisDataFiles.Progress = { [self] in
        (offset, now) = ($0, Timestamp.now.sinceEpoch)
        line.tell("importing: \(seen) of \(data.keys) keys, \(offset >> 20) MiB")
        try target.meanwhile()
      }
      try data.read(progress: progress) { [self] event in
        switch event {
        case .library(let code): try libraries.load(code)
        case .key(let key, let kind, let expiry):
          seen += 1
          guard seen > done.seen else { return }
          if broken.count >= 1_000 || seen > done.seen + Self.stageKeys
            || offset > done.offset + Self.stageBytes
          {
            try settle()
            done = (seen - 1, offset, keys, expired)
            target.noteProgress()
          }
          let mayExist = try !target.state(of: key.database).wasEmpty || target.wasInterrupted
          try begin(
            key, kind, expiry: expiry, kind == .stream ? data.pendingIDs[key] ?? [] : [], mayExist: mayExist)
        case .item(let item): try take(item)
        case .end: try end()
        }
      }
      try settle()
    }
  }

  /// Replaces a key with the value of a dump, or removes it if there is none. Call ``settle()`` afterwards.
  func replace(_ key: RDBKey, with dump: Bytes?, expiry: UInt64?) throws {
    now = Timestamp.now.sinceEpoch
    if let refusal = try target.state(of: key.database).refusal { return report(key, refusal) }
    if missing[key.database]?.remove(key.hashValue) != nil { named.insert(key) }
    try target.send([Self.delete, key.name], for: key)
    guard let dump else { return }
    guard ImportMemoryLimit.fits(bytes: dump.count) else {
      return report(key, "it is too large for \(ImportMemoryLimit.title)")
    }
    guard let value = DumpedValue(dump) else { return report(key, "its dump has an unknown type or format") }
    var pendingIDs: [RDBStreamID] = []
    if value.kind == .stream {
      try DumpedValue(dump)?.read { if let id = $0.neededEntry { pendingIDs.append(id) } }
    }
    try begin(key, value.kind, expiry: expiry, pendingIDs.sorted(), mayExist: false, isOfFile: false)
    try value.read(take)
    try end()
  }

  /// Waits for all answers, and removes the keys that were refused. A part of a collection would pass for the whole.
  func settle() throws {
    try target.drain()
    for (key, dump, expiry) in target.takeRefusedDumps() {
      keys -= 1
      try replace(key, with: dump, expiry: expiry)
    }
    try target.drain()
    for key in broken where try target.state(of: key.database).refusal == nil {
      try target.send([Self.delete, key.name], for: key)
    }
    try target.drain()
    (named, broken) = ([], [])
  }

  /// Notes that the source has replaced all keys of some databases; nil stands for all.
  func forgetMissing(in databases: [UInt64]?) {
    missing = missing.filter { databases?.contains($0.key) == false }
  }

  private static let delete = Bytes("DEL".utf8)

  private func begin(
    _ key: RDBKey, _ kind: RDBKind, expiry: UInt64?, _ pendingIDs: [RDBStreamID], mayExist: Bool,
    isOfFile: Bool = true
  ) throws {
    (current, packer) = (nil, nil)
    guard expiry ?? .max > now else {
      expired += 1
      return
    }
    keys += 1
    // The key was refused before an interruption.
    guard !lacks(key) else { return }
    if let refusal = try target.state(of: key.database).refusal { return report(key, refusal) }
    if isOfFile { try target.beginKey() }
    (self.expiry, self.mayExist) = (expiry, mayExist && kind != .string)
    packer = isOfFile && target.takesDumps ? RDBDumpBuilder(kind) : nil
    let commands = RDBToCommandConverter(
      key: key.name, kind, expiry: expiry, pendingIDs: pendingIDs, now: now
    ) {
      [target] command in
      try kind == .string && expiry == nil ? target.set(key, to: command[2]) : target.send(command, for: key)
    }
    current = (key, commands)
    if packer == nil { try beginCommands() }
  }

  /// Starts to send the current key as commands, with the items that were held back.
  private func beginCommands() throws {
    if mayExist, let key = current?.key { try target.send([Self.delete, key.name], for: key) }
    for item in packer.take()?.items ?? [] { try take(item) }
  }

  private func take(_ item: RDBValueItem) throws {
    if let isFit = packer?.take(item) { return isFit ? () : try beginCommands() }
    guard case .skipped(let reason) = item else { return try current?.commands.take(item) ?? () }
    if let key = current.take()?.key { report(key, reason) }
  }

  private func end() throws {
    if packer?.items.isEmpty == true { try beginCommands() }
    if let key = current?.key, let dump = packer.take()?.dump {
      try target.restore(key, from: dump, expiry: expiry)
    } else {
      try current?.commands.finish()
    }
    current = nil
  }

  /// Names a key as not imported, but leaves it in the cluster.
  func report(unequal key: RDBKey, _ reason: String) {
    missing[key.database, default: []].insert(key.hashValue)
    if !named.contains(key) { line.warn("not imported: \(key.title): \(reason)") }
  }

  private func report(_ key: RDBKey, _ reason: String) {
    guard !lacks(key) else { return }
    broken.append(key)
    report(unequal: key, reason)
  }
}
