import RaftCore
import RaftKVMachine
import RaftOperator
import RaftRDB

typealias DatabaseCommand = (database: UInt64, words: [Bytes])

/// Either side of an import: a Redis, or the cluster.
protocol ImportSourceOrTarget: AnyObject {
  /// Whether the server has what came with Redis 7: PEXPIRETIME, functions, and the counters of streams.
  var isModern: Bool { get }
  /// Whether MEMORY USAGE is worth trying. Redis logs each refusal.
  var tellsSizes: Bool { get }

  /// Runs commands in order, and returns their answers.
  func run(_ commands: [DatabaseCommand]) throws -> [Reply]
}

extension ImportSourceOrTarget {
  /// Returns nil if the server refuses to list them.
  func libraries() throws -> [RedisFunctionLibrary]? {
    guard isModern else { return [] }
    let answer = try run([(0, RedisFunctionLibrary.listing)])[0]
    return answer.failure == nil ? RedisFunctionLibrary.all(in: answer) : nil
  }

  /// Returns the approximate sizes of values in bytes; 0 for an absent key.
  func sizes(of keys: [RDBKey]) throws -> [Int] {
    guard tellsSizes else { return keys.map { _ in KeyDigestReader.guessedBytes } }
    // Some providers disable the command.
    return try run(keys.map { $0.command("MEMORY USAGE") }).map {
      $0 == .null ? 0 : $0.unsigned.map { Int(min($0, 1 << 40)) } ?? KeyDigestReader.guessedBytes
    }
  }

  func expiryRequest(for key: RDBKey) -> DatabaseCommand { key.command(isModern ? "PEXPIRETIME" : "PTTL") }

  /// Returns the time in the answer to ``expiryRequest(for:)``.
  func expiry(in answer: Reply, now: UInt64) -> UInt64? {
    answer.unsigned.map { isModern ? $0 : $0 + now }
  }
}

extension RDBKey {
  /// Returns a command in which the key follows the words of `start`.
  func command(_ start: String, _ rest: [Bytes] = []) -> DatabaseCommand {
    (database, [Bytes](command: start) + [name] + rest)
  }
}

/// A library of functions.
struct RedisFunctionLibrary: Hashable {
  static let listing = [Bytes](command: "FUNCTION LIST WITHCODE")

  let name: Bytes
  let code: Bytes

  /// Returns the libraries in the answer to ``listing``.
  static func all(in answer: Reply) -> [RedisFunctionLibrary] {
    answer.items.map {
      RedisFunctionLibrary(name: $0["library_name"].content ?? [], code: $0["library_code"].content ?? [])
    }
  }

  /// Returns the words for a library in messages. Its first line has its name.
  static func title(of code: Bytes) -> String {
    "the library \(RDBKey(Bytes(code.prefix { $0 != 0x0A }), in: 0).quoted)"
  }
}

extension RedisFunctionLibrary {
  /// Takes the name from the first line, which a server has accepted.
  init(code: Bytes) {
    let words = InlineCommandParser.split(code.prefix { $0 != 0x0A }) ?? []
    self.init(name: Bytes(words.last?.dropFirst("name=".count) ?? []), code: code)
  }
}

/// The answer to SCAN, or to one of its relatives.
struct ScanReplyPage {
  /// The cursor at the start, and at the end.
  static let start = Bytes("0".utf8)

  let cursor: Bytes
  let words: [Bytes]

  static func request(from cursor: Bytes) -> [Bytes] {
    [Bytes("SCAN".utf8), cursor] + [Bytes](command: "COUNT 1000")
  }

  init(_ answer: Reply) throws(NodeError) {
    guard try answer.granted("SCAN").items.count == 2, let cursor = answer.items[0].content else {
      throw .notInTime("the answer to SCAN has no cursor")
    }
    (self.cursor, words) = (cursor, answer.items[1].items.compactMap(\.content))
  }

  func keys(in database: UInt64) -> [RDBKey] { words.map { RDBKey($0, in: database) } }
}

/// The answer of a Redis or a node to DUMP.
struct DumpedValue {
  let kind: RDBKind
  private var dump: RDBDump?
  private var items: [RDBValueItem] = []

  /// Returns nil if the format or the type is unknown.
  init?(_ bytes: Bytes) {
    if let items = ExpiringHashDump.items(of: bytes) {
      (kind, self.items) = (.hash, items)
    } else if let text = Self.markedJSON(in: bytes) {
      (kind, items) = (.module, [.document(text)])
    } else if let dump = RDBDump(bytes, isLenient: true), let kind = dump.kind {
      (self.kind, self.dump) = (kind, dump)
    } else {
      return nil
    }
  }

  /// Returns the text of a JSON value that a node has dumped as a string.
  private static func markedJSON(in bytes: Bytes) -> Bytes? {
    guard bytes.dropLast(10).last == RDBValueEncoder.jsonMark, let dump = RDBDump(bytes), dump.kind == .string
    else {
      return nil
    }
    var text: Bytes?
    let mark = try? dump.read { if case .string(let value) = $0 { text = value } }
    return mark == RDBValueEncoder.jsonMark ? text : nil
  }

  /// Passes on the items of the value. Call this once.
  func read(_ take: (RDBValueItem) throws -> Void) throws {
    for item in items { try take(item) }
    do { try dump?.read(take) } catch let error as RDBError { try take(.skipped("\(error)")) }
  }
}
