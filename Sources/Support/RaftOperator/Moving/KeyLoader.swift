import RaftCore
import RaftProcess
import RaftRDB
import RaftStore

/// Writes the keys of a file or of dumps to a node. Each replaces a key of the same name, so loading can be repeated.
final class KeyLoader {
  /// Reads a file from an offset. It returns no bytes at the end.
  typealias Source = (_ offset: UInt64) throws -> Bytes

  /// The findings of the first reading of a file.
  struct Survey {
    var keys = 0
    /// The IDs of the pending entries of streams, in ascending order.
    var pendingIDs: [RDBKey: [RDBStreamID]] = [:]
  }

  /// The maximum number of pending entries in a file, which take 16 bytes of memory each.
  private static let pendingMax = 4_000_000

  let target: ImportTarget
  /// Receives the expiry time of each key that has one.
  var expires: (RDBKey, UInt64) -> Void = { _, _ in }
  private(set) var (keys, expired, libraries, failedLibraries) = (0, 0, 0, 0)
  /// The hash values of the keys that the node lacks. The keys themselves might not fit into memory.
  private(set) var missing = Set<Int>()

  private let line: ProgressLine
  /// The keys whose refusal was just reported, and which may exist in part.
  private var broken: [RDBKey] = []
  /// The keys that get another try, and were already named.
  private var named = Set<RDBKey>()
  private var current: (key: RDBKey, commands: RDBCommands)?
  /// The items of the current key, as long as it may be sent as a dump.
  private var packer: RDBPacker?
  private var (expiry, mayExist) = (UInt64?.none, false)
  private var now = Timestamp.now.sinceEpoch

  init(_ target: ImportTarget, _ line: ProgressLine) {
    (self.target, self.line) = (target, line)
    target.refused = { [weak self] in self?.report($0, $1) }
  }

  var isComplete: Bool { missing.isEmpty && failedLibraries == 0 }

  /// Reads a whole file, and checks it.
  ///
  /// - Parameter progress: Receives the number of bytes read.
  static func survey(_ name: String, _ source: @escaping Source, progress: @escaping (UInt64) throws -> Void)
    throws -> Survey
  {
    var (survey, key, pending) = (Survey(), RDBKey([], in: 0), 0)
    let input = input(source, progress)
    do {
      try RDBFile.read(input) { event in
        if case .key(let next, _, _) = event { (key, survey.keys) = (next, survey.keys + 1) }
        guard case .item(.pending(let id, _, _)) = event else { return }
        survey.pendingIDs[key, default: []].append(id)
        pending += 1
        guard pending > pendingMax else { return }
        throw RDBError.unsupported("its streams have more than \(pendingMax) pending entries")
      }
    } catch let error as RDBError {
      throw VolumeRefusal.unfit(
        "\(name) can't be imported: \(error) (at byte \(input.offset)). Nothing was written")
    }
    survey.pendingIDs = survey.pendingIDs.mapValues { $0.sorted() }
    return survey
  }

  private static func input(_ source: @escaping Source, _ progress: @escaping (UInt64) throws -> Void)
    -> RDBInput
  {
    var offset: UInt64 = 0
    return RDBInput {
      try progress(offset)
      let piece = try source(offset)
      offset += UInt64(piece.count)
      return piece
    }
  }

  /// Loads a file that has passed its survey.
  func load(_ source: @escaping Source, _ survey: Survey) throws {
    var seen = 0
    let input = Self.input(source) { [self] offset in
      now = Timestamp.now.sinceEpoch
      line.tell("importing: \(seen) of \(survey.keys) keys, \(offset >> 20) MiB")
      try target.meanwhile()
    }
    try RDBFile.read(input) { [self] event in
      switch event {
      case .library(let text): try load(library: text)
      case .key(let key, let kind, let expiry):
        seen += 1
        if broken.count >= 1_000 { try settle() }
        let pendingIDs = kind == .stream ? survey.pendingIDs[key] ?? [] : []
        try begin(
          key, kind, expiry: expiry, pendingIDs, mayExist: try !target.state(of: key.database).wasEmpty)
      case .item(let item): try take(item)
      case .end: try end()
      }
    }
    try settle()
  }

  /// Replaces a key with the value of a dump, or removes it if there is none. Call ``settle()`` afterwards.
  func replace(_ key: RDBKey, with dump: Bytes?, expiry: UInt64?) throws {
    now = Timestamp.now.sinceEpoch
    if let refusal = try target.state(of: key.database).refusal { return report(key, refusal) }
    if missing.remove(key.hashValue) != nil { named.insert(key) }
    try target.send([Self.delete, key.name], for: key)
    guard let dump else { return }
    do {
      guard let first = RDBDump(dump), let second = RDBDump(dump) else {
        throw RDBError.damaged("its checksum is wrong")
      }
      var pendingIDs: [RDBStreamID] = []
      try first.read { if case .pending(let id, _, _) = $0 { pendingIDs.append(id) } }
      try begin(
        key, first.kind ?? .module, expiry: expiry, pendingIDs.sorted(), mayExist: false, isOfFile: false)
      try second.read(take)
      try end()
    } catch let error as RDBError {
      report(key, "\(error)")
    }
  }

  /// Waits for all answers, and removes the keys that were refused. A part of a collection would pass for the whole.
  func settle() throws {
    try target.drain()
    for (key, dump, expiry) in target.takeRefusedDumps() {
      keys -= 1
      try replace(key, with: dump, expiry: expiry)
    }
    try target.drain()
    for key in exchange(&broken, with: []) where try target.state(of: key.database).refusal == nil {
      try target.send([Self.delete, key.name], for: key)
    }
    try target.drain()
    named = []
  }

  /// Notes that the source has no keys any more.
  func forgetMissing() { missing = [] }

  private static let delete = Bytes("DEL".utf8)

  private func begin(
    _ key: RDBKey, _ kind: RDBKind, expiry: UInt64?, _ pendingIDs: [RDBStreamID], mayExist: Bool,
    isOfFile: Bool = true
  ) throws {
    if let expiry { expires(key, expiry) }
    guard expiry ?? .max > now else {
      expired += 1
      return
    }
    keys += 1
    if let refusal = try target.state(of: key.database).refusal { return report(key, refusal) }
    if isOfFile { try target.beginKey() }
    (self.expiry, self.mayExist) = (expiry, mayExist && kind != .string)
    packer = isOfFile && target.takesDumps ? RDBPacker(kind) : nil
    let commands = RDBCommands(key: key.name, kind, expiry: expiry, pendingIDs: pendingIDs, now: now) {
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

  private func take(_ item: RDBItem) throws {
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

  private func load(library text: Bytes) throws {
    let answer = try target.run([(0, [Bytes](command: "FUNCTION LOAD REPLACE") + [text])])
    guard let failure = answer.first?.failure else {
      libraries += 1
      return
    }
    report(library: text, failure)
  }

  func report(library text: Bytes, _ failure: String) {
    failedLibraries += 1
    line.end()
    let start = RDBKey(Bytes(text.prefix { $0 != 0x0A }), in: 0).quoted
    StandardError.write("raftnode: not imported: the library \(start): \(failure)")
  }

  private func report(_ key: RDBKey, _ reason: String) {
    guard missing.insert(key.hashValue).inserted else { return }
    broken.append(key)
    guard !named.contains(key) else { return }
    line.end()
    StandardError.write("raftnode: not imported: \(key.quoted) in database \(key.database): \(reason)")
  }
}
