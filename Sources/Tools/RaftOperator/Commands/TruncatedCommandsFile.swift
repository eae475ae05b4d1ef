import RaftCore
import RaftKVClient
import RaftServer
import RaftStore
import RaftText

/// The file in which `raftnode recover --before` and `raftnode site rejoin` save what the cluster has lost, with a JSON object on each line.
struct TruncatedCommandsFile {
  /// Returns the entries between two indexes, as far as the log still has them.
  typealias EarlierEntries = (_ after: LogIndex, _ before: LogIndex) throws -> [Entry<Bytes>]

  /// An operation as its node has sent it, which is the same in each attempt.
  private struct Attempt: Hashable {
    let node: NodeID?
    let stamp: SessionStamp
    let bytes: Bytes?

    init(_ operation: WriteBatchReader.DecodedWriteOperation, from node: NodeID?) {
      var command = operation.command
      (self.node, stamp, bytes) = (node, operation.stamp, try? command.readRaw(command.remaining))
    }
  }

  private var assembler = LargeCommandAssembler()
  private let earlierEntries: EarlierEntries
  private var keptCounts: [Attempt: Int] = [:]

  /// - Parameters:
  ///   - kept: Entries of another log that have run. Each of their operations cancels an equal one.
  ///   - earlierEntries: Finds the first parts of a large command, which may be before the first lost entry.
  init(kept: [Entry<Bytes>] = [], earlierEntries: @escaping EarlierEntries = { _, _ in [] }) {
    self.earlierEntries = earlierEntries
    for var batch in kept.compactMap(Self.batch) {
      while let operation = try? batch.next() {
        keptCounts[Attempt(operation, from: batch.origin), default: 0] += 1
      }
    }
  }

  private mutating func cancels(_ operation: WriteBatchReader.DecodedWriteOperation, from node: NodeID?)
    -> Bool
  {
    guard !keptCounts.isEmpty, case let attempt = Attempt(operation, from: node),
      let count = keptCounts[attempt]
    else { return false }
    keptCounts[attempt] = count > 1 ? count - 1 : nil
    return true
  }

  /// Writes the file durably. If the node has ended while it decoded the command, nothing is decoded here.
  static func save(_ cut: CrashingCommandLogSplit, as path: String) throws {
    var file = Self()
    let lines = try cut.removed.map {
      line(of: $0, cut.mark.wasDecoded ? try file.commands(in: $0) : []) + "\n"
    }
    try PrivateFile.replace(path, with: lines.joined())
  }

  /// Returns the line of the next entry; nil if it has only the cluster's housekeeping. A large command is on the line of its last part.
  mutating func line(ofWritesIn entry: Entry<Bytes>) throws -> String? {
    let commands = try commands(in: entry).filter {
      $0["is_housekeeping"] == nil && $0["part_of_large_command"] == nil
    }
    return commands.isEmpty ? nil : Self.line(of: entry, commands)
  }

  private static func line(of entry: Entry<Bytes>, _ commands: [JSONValue]) -> String {
    var fields: [String: any JSONConvertible] = [
      "index": entry.id.index.rawValue, "term": entry.id.term.rawValue, "commands": commands,
      "entry": entry.encoded().base64Text,
    ]
    if let batch = batch(in: entry) { fields["time"] = CalendarTime.text(milliseconds: batch.time) }
    return JSONLine.text(fields)
  }

  private static func batch(in entry: Entry<Bytes>) -> WriteBatchReader? {
    guard case .payload(let payload) = entry.content else { return nil }
    return try? WriteBatchReader(payload)
  }

  private mutating func commands(in entry: Entry<Bytes>) throws -> [JSONValue] {
    guard var batch = Self.batch(in: entry) else { return [] }
    var commands: [JSONValue] = []
    while var operation = try? batch.next() {
      let isKept = cancels(operation, from: batch.origin)
      var bytes: Bytes?
      if operation.kind == .command || operation.kind == .keyedCommand {
        bytes = try? operation.command.readRaw(operation.command.remaining)
      } else if let part = Self.part(in: operation) {
        bytes = try Self.add(entry, to: &assembler) ?? (part.isLast ? command(endingIn: entry) : nil)
        if bytes == nil, !isKept {
          commands.append(
            JSONValue(
              part.isLast
                ? ["bytes": part.total, "is_incomplete": true]
                : ["part_of_large_command": part.content.remaining]))
        }
      }
      guard !isKept, var bytes else { continue }
      if operation.kind.isKeyed { bytes = Bytes(bytes.dropFirst(OperationKind.keyStampBytes)) }
      var fields = Self.fields(ofCommand: bytes)
      if operation.kind.isKeyed || operation.stamp != .none { fields["is_retriable"] = true }
      commands.append(JSONValue(fields))
    }
    return commands
  }

  // MARK: - Large commands

  private static func part(in operation: WriteBatchReader.DecodedWriteOperation) -> LargeCommandPart? {
    operation.kind == .part || operation.kind == .keyedPart ? try? LargeCommandPart(operation.command) : nil
  }

  /// Returns the command that the part in an entry completes. A part has its entry to itself.
  private static func add(_ entry: Entry<Bytes>, to assembler: inout LargeCommandAssembler) -> Bytes? {
    guard var batch = batch(in: entry), let node = batch.origin, let part = (try? batch.next()).flatMap(part)
    else { return nil }
    return (try? assembler.add(part, from: node, at: batch.time, in: nil)).map { Bytes($0.joined()) }
  }

  /// Looks ever further back for the other parts of a command.
  private func command(endingIn last: Entry<Bytes>) throws -> Bytes? {
    var (entries, distance) = ([last], 64 as UInt64)
    while let end = entries.first?.id.index,
      case let more = try earlierEntries(LogIndex(end.rawValue - min(distance, end.rawValue)), end),
      let first = more.first
    {
      // The first entry marks how far the search has got. Of the others, only parts take up memory.
      entries = [first] + more.dropFirst().filter(Self.hasPart) + entries
      var assembler = LargeCommandAssembler()
      for entry in entries.dropLast() { _ = Self.add(entry, to: &assembler) }
      if let command = Self.add(last, to: &assembler) { return command }
      distance = min(2 * distance, 4_096)
    }
    return nil
  }

  private static func hasPart(_ entry: Entry<Bytes>) -> Bool {
    var batch = batch(in: entry)
    return (try? batch?.next()).flatMap(part) != nil
  }

  // MARK: - Words

  /// Returns the words of a command, and the encoding of one that has none.
  private static func fields(ofCommand bytes: Bytes) -> [String: any JSONConvertible] {
    var command = try? KeyValueCommand(decoding: bytes)
    var fields: [String: any JSONConvertible] = [:]
    if case .by(let login, let inner) = command {
      (command, fields["user"]) = (inner, JSONValue(name: login.user))
    }
    func call(_ words: [Bytes], in namespace: Bytes) -> JSONValue {
      JSONValue(["namespace": JSONValue(name: namespace), "words": words.map { JSONValue(name: $0) }])
    }
    switch command {
    case .run(let calls, _):
      let single = calls.flatMap { PackedCallBatch($0).map { Array($0.calls) } ?? [$0] }
      let (words, settings) = (single.compactMap(\.inWords), single.flatMap(\.settingChangesInWords))
      fields["calls"] = words.map { call($0.words, in: $0.namespace) }
      if !settings.isEmpty { fields["settings"] = settings }
      if words.isEmpty, settings.isEmpty { fields["is_housekeeping"] = true }
    case .put(let namespace, let key, let value):
      fields["calls"] = [call([Bytes("put".utf8), key, value], in: namespace)]
    case .delete(let namespace, let key):
      fields["calls"] = [call([Bytes("delete".utf8), key], in: namespace)]
    case .change(let changes):
      fields["calls"] = changes.map { change in
        switch change.action {
        case .put(let value, _): call([Bytes("put".utf8), change.key, value], in: change.namespace)
        case .delete: call([Bytes("delete".utf8), change.key], in: change.namespace)
        case .edit(let path, let value, let merges):
          call([Bytes((merges ? "merge" : "put_path").utf8), change.key, path, value], in: change.namespace)
        case .add(let number):
          call([Bytes("incr".utf8), change.key, Bytes("\(number)".utf8)], in: change.namespace)
        }
      }
    case .users(let changes):
      fields["encoded"] = JSONValue(name: bytes)
      fields["users"] = changes.map {
        JSONValue(["name": JSONValue(name: $0.name), "removed": $0.user == nil])
      }
    case .backup(.schedule(let schedule)):
      (fields["encoded"], fields["backup_schedule"]) = (JSONValue(name: bytes), schedule?.place ?? "off")
    case .tick, .backup: (fields["encoded"], fields["is_housekeeping"]) = (JSONValue(name: bytes), true)
    default: fields["encoded"] = JSONValue(name: bytes)
    }
    return fields
  }
}
