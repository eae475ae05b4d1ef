import RaftCore
import RaftOperator
import RaftProcess
import RaftRDB
import RaftStore

/// The keys and libraries in an RDB file, an append-only file, or an `appendonlydir`. Creating it reads and checks all
/// of them, so that a damaged file changes nothing.
final class RedisDataFiles {
  /// Receives the number of bytes read from a file.
  typealias Progress = (UInt64) throws -> Void

  /// The maximum number of pending entries in a file, which take 16 bytes of memory each.
  private static let pendingMax = 4_000_000

  private(set) var keys = 0
  /// The IDs of the pending entries of streams, in ascending order.
  private(set) var pendingIDs: [RDBKey: [RDBStreamID]] = [:]
  private(set) var notes = RDBFileReader.Metadata()
  /// Whether the file is known to hold only a part of its server's history.
  private(set) var isPartial = false
  /// The messages for the operator about the file.
  private(set) var warnings: [String] = []

  /// The only database whose keys count; nil for all.
  private let database: UInt64?
  private var base: InputFile?
  private var baseBytes: UInt64 = 0
  private var replay: InMemoryAOFReplay?
  /// Whether the commands end within one.
  private var isCutOff = false

  convenience init(path: String, database: UInt64? = nil, _ line: ProgressLine) throws {
    let parts = try AppendOnlyDirectory.parts(at: path)
    let files = try (parts ?? [path]).map(InputFile.open)
    // A new directory has empty files.
    let filled = try files.filter { try parts == nil || $0.name.hasSuffix(".rdb") || !$0.read(0).isEmpty }
    try self.init(filled, database: database) {
      line.tell("checking \(path): \($0 >> 20) MiB")
    }
    isPartial = parts == nil && (notes.isBase && replay == nil || AppendOnlyDirectory.isPart(path))
    if isPartial {
      warnings.append(
        "\(path) is only one part of an appendonlydir, so keys may be old or "
          + "missing; import the whole directory with --flush"
      )
    }
    // A crash cuts a file only within its last command, but a pipe may have lost any number of them.
    if path == "-", isCutOff {
      isPartial = true
      warnings.append(StandardInput.adviceOnEarlyEnd)
    }
  }

  /// - Parameter files: A base or commands, and then further commands.
  init(_ files: [InputFile], database: UInt64? = nil, progress: @escaping Progress) throws {
    self.database = database
    guard let first = files.first else { return }
    let start = try first.read(0)
    if start.first.map("*#".utf8.contains) != true {
      if let mistake = Self.mistake(in: start) { throw first.refusal(mistake) }
      base = first
      // The commands that follow may move any stream into the chosen database.
      try survey(first, progress, database: nil)
    }
    let logs = try files.enumerated().compactMap { try AOFFile($1, from: $0 == 0 ? baseBytes : 0) }
    guard !logs.isEmpty else {
      if database != nil { try survey(first, progress, database: database) }
      return
    }
    do { replay = try replayed(logs, progress) } catch let error as RDBError {
      throw logs[0].file.refusal("\(error)")
    }
    try survey(first, progress, database: database)
  }

  /// Returns advice for a file that may hold the right data in the wrong form.
  private static func mistake(in start: Bytes) -> String? {
    if start.starts(with: "RAFTSNAP".utf8) { return "a snapshot of raftnode must be an unpacked file" }
    let isTar = start.dropFirst(257).starts(with: "ustar".utf8) && start[90..<100].allSatisfy { $0 == 0 }
    return isTar ? "it is a tar archive; unpack it, and name the RDB file or the appendonlydir" : nil
  }

  /// Passes on all parts of the data, in the same order each time.
  func read(progress: @escaping Progress, _ take: @escaping (RDBEvent) throws -> Void) throws {
    try read(database, progress, take)
  }

  private func read(
    _ database: UInt64?, _ progress: @escaping Progress, _ take: @escaping (RDBEvent) throws -> Void
  ) throws {
    guard let database else { return try readAll(progress, take) }
    var isChosen = false
    try readAll(progress) { event in
      if case .library = event { return try take(event) }
      if case .key(let key, _, _) = event { isChosen = key.database == database }
      if isChosen { try take(event) }
    }
  }

  private func readAll(_ progress: @escaping Progress, _ take: @escaping (RDBEvent) throws -> Void) throws {
    guard let replay else { return try readBase(progress, take) }
    var isCurrent = false
    try readBase(progress) { event in
      if case .library = event { return }
      if case .key(let key, _, _) = event { isCurrent = !replay.replaces(key) }
      if isCurrent { try take(event) }
    }
    try replay.read(take)
  }

  private func readBase(_ progress: @escaping Progress, _ take: @escaping (RDBEvent) throws -> Void) throws {
    guard let base else { return }
    var offset: UInt64 = 0
    let input = RDBInput {
      try progress(offset)
      let piece = try base.read(offset)
      offset += UInt64(piece.count)
      return piece
    }
    defer { baseBytes = input.offset }
    notes = try RDBFileReader.read(input, mayContinue: true, take)
  }

  private func survey(_ file: InputFile, _ progress: @escaping Progress, database: UInt64?) throws {
    var (key, pending) = (RDBKey?.none, 0)
    (keys, pendingIDs) = (0, [:])
    do {
      try read(database, progress) { [self] event in
        if case .key(let next, _, _) = event { (key, keys) = (next, keys + 1) }
        if case .end = event { key = nil }
        guard case .item(let item) = event, let id = item.neededEntry, let key else { return }
        pendingIDs[key, default: []].append(id)
        pending += 1
        guard pending > Self.pendingMax else { return }
        throw RDBError.unsupported("its streams have more than \(Self.pendingMax) pending entries")
      }
    } catch let error as RDBError {
      throw file.refusal("\(error) (at byte \(baseBytes)\(key.map { ", in the key \($0.title)" } ?? ""))")
    }
    pendingIDs = pendingIDs.mapValues { $0.sorted() }
  }

  private func replayed(_ files: [AOFFile], _ tell: @escaping Progress) throws -> InMemoryAOFReplay {
    let progress: Progress = { offset in
      try tell(offset)
      try ImportMemoryLimit.checkRoom()
    }
    let replay = InMemoryAOFReplay()
    var logs = files
    for index in logs.indices {
      try logs[index].read(progress: progress) { try replay.plan($0) }
      guard logs[index].cutBytes > 0 else { continue }
      // As in Redis, only the last file may end early. Without any whole command, it may be anything.
      guard index == logs.count - 1, base != nil || logs[0].end > 0 else {
        throw logs[index].file.refusal("it is truncated")
      }
      isCutOff = true
      warnings.append(
        "\(logs[index].file.name) ends with an incomplete command or transaction, which is left out: "
          + "\(logs[index].cutBytes) bytes from byte \(logs[index].end)")
    }
    try readBase(progress) { [pendingIDs] in try replay.load($0, pendingIDs: pendingIDs) }
    for index in logs.indices { try logs[index].read(progress: progress) { try replay.apply($0) } }
    return replay
  }
}
