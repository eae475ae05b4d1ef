import RaftCore
import RaftKVClient
import RaftKVExport
import RaftKVMachine
import RaftRDB

/// Writes the keys and functions of an owner's namespace as a file that Redis loads.
///
/// It reads them with the owner's own commands, so it has the owner's permissions, limits and turns. A snapshot would make a node
/// copy the data of all teams. So the file is of one moment only if one command can read all keys.
///
/// `@unchecked Sendable`: one task uses it, while its creator waits.
final class OwnerExport: @unchecked Sendable {
  private(set) var policy: RDBExportPolicy
  private(set) var libraries = 0
  /// The number of keys that the owner's commands can't read.
  private var refusals = 0
  /// The reason why the keys had to be read one after another; nil if one command has read them.
  private(set) var obstacleToOneRead: String?

  /// Returns the name, the expiry and the dump of each key.
  private static let script = """
    local keys = redis.call('KEYS', '*')
    for index, key in ipairs(keys) do
      keys[index] = {key, redis.call('PEXPIRETIME', key), redis.call('DUMP', key)}
    end
    return keys
    """

  /// The number of values that are read at a time.
  private static let batchCount = 32

  private let omit: (RDBKey, String) -> Void
  private let output: (Bytes) throws -> Void

  init(
    _ policy: RDBExportPolicy, omit: @escaping (RDBKey, String) -> Void,
    output: @escaping (Bytes) throws -> Void
  ) {
    (self.policy, self.omit, self.output) = (policy, omit, output)
  }

  var omissions: Int { policy.omissions + refusals }

  func run(on store: KeyValueStore) async throws {
    var failure: (any Error)?
    let writer = RDBWriter { [output] piece in
      do { if failure == nil { try output(piece) } } catch { failure = error }
    }
    for library in Self.items(try await store.command(["FUNCTION", "LIST", "WITHCODE"])) {
      guard case .bulk(let code)? = Self.items(library).last else { throw NodeError.unreadable("the node") }
      writer.write(library: code)
      libraries += 1
    }
    writer.select(database: 0)
    func take(_ entries: [Entry]) throws {
      for entry in entries { try write(entry, to: writer) }
      if let failure { throw failure }
    }
    if let entries = try await readAtOnce(from: store) {
      try take(entries)
    } else {
      try await Self.readInTurn(from: store, take)
    }
    RDBExportPolicy.finish(writer, lackingKeys: omissions)
    if let failure { throw failure }
  }

  /// Returns nil if the owner's limits or permissions don't allow that, or the cluster has no time for so long a read.
  private func readAtOnce(from store: KeyValueStore) async throws -> [Entry]? {
    let reply: Reply
    do throws(KeyValueError) { reply = try await store.command(["EVAL_RO", Self.script, "0"]) } catch {
      guard [.forbidden, .commandFailed, .tooLarge].contains(error.code) || error.code.isTemporary else {
        throw error
      }
      obstacleToOneRead = error.message
      return nil
    }
    return try Self.items(reply).map { row throws -> Entry in
      let parts = Self.items(row)
      guard parts.count == 3, case .bulk(let name) = parts[0], case .integer(let time) = parts[1] else {
        throw NodeError.unreadable("the node")
      }
      guard case .bulk(let dump) = parts[2] else { return Entry(name: name) }
      return Entry(name: name, expiry: UInt64(exactly: time), dump: dump)
    }
  }

  private static func readInTurn(from store: KeyValueStore, _ take: ([Entry]) throws -> Void) async throws {
    var cursor = "0"
    var last: Bytes?
    repeat {
      let page = Self.items(try await store.command(["SCAN", cursor, "COUNT", "1000"]))
      guard page.count == 2, case .bulk(let next) = page[0] else { throw NodeError.unreadable("the node") }
      cursor = String(decoding: next, as: UTF8.self)
      var names = Self.newNames(in: Self.items(page[1]), after: &last)[...]
      while !names.isEmpty {
        try take(try await Self.read(Array(names.prefix(Self.batchCount)), from: store))
        names = names.dropFirst(Self.batchCount)
      }
    } while cursor != "0"
  }

  /// Returns the names in a page that no earlier page had, because Redis refuses a file that has a key twice. SCAN returns
  /// keys in byte order, and repeats some only by going back, so the greatest name so far is enough to tell.
  static func newNames(in page: [Reply], after last: inout Bytes?) -> [Bytes] {
    var names: [Bytes] = []
    for case .bulk(let name) in page where last?.lexicographicallyPrecedes(name) ?? true {
      names.append(name)
      last = name
    }
    return names
  }

  private struct Entry: Sendable {
    let name: Bytes
    var expiry: UInt64?
    /// Nil if the key has gone meanwhile, or can't be read.
    var dump: Bytes?
    var refusal: String?
  }

  private static func read(_ names: [Bytes], from store: KeyValueStore) async throws -> [Entry] {
    try await withThrowingTaskGroup(of: Entry.self) { group in
      for name in names { group.addTask { try await read(key: name, from: store) } }
      var entries: [Entry] = []
      for try await entry in group { entries.append(entry) }
      return entries.sorted { $0.name.lexicographicallyPrecedes($1.name) }
    }
  }

  private static func read(key name: Bytes, from store: KeyValueStore) async throws -> Entry {
    do throws(KeyValueError) {
      // The time comes first. Otherwise, a key that expires in between would seem to have a value, and no expiry.
      guard case .integer(let time) = try await store.command(bytes: [Bytes("PEXPIRETIME".utf8), name]),
        time != -2,
        case .bulk(let dump) = try await store.command(bytes: [Bytes("DUMP".utf8), name])
      else { return Entry(name: name) }
      return Entry(name: name, expiry: UInt64(exactly: time), dump: dump)
    } catch {
      guard [.forbidden, .commandFailed, .tooLarge].contains(error.code) || error.code.isTemporary else {
        throw error
      }
      return Entry(name: name, refusal: error.message)
    }
  }

  private func write(_ entry: Entry, to writer: RDBWriter) throws {
    func leaveOut(_ reason: String) { omit(RDBKey(entry.name, in: 0), reason) }
    if let refusal = entry.refusal {
      refusals += 1
      return leaveOut(refusal)
    }
    guard let bytes = entry.dump else { return }
    let (fields, dump) = (ExpiringHashDump.items(of: bytes), RDBDump(bytes))
    let content = fields == nil ? Self.content(of: dump) : .expiringHash
    let form = policy.admit(content, omit: leaveOut)
    if let fields {
      writer.begin(.hash, key: entry.name, expiry: entry.expiry)
      writer.write(length: UInt64(fields.count))
      for case .field(let field, let value, _) in fields {
        writer.write(field)
        writer.write(value)
      }
      return
    }
    guard form != .omitted, let dump else { return }
    if form == .whole, dump.kind != .string {
      writer.write(dump: bytes, key: entry.name, expiry: entry.expiry)
    } else if content == .newerStream {
      writer.begin(.stream, key: entry.name, expiry: entry.expiry)
      try RDBStreamValueWriter.copy(dump, to: writer)
    } else {
      var text = Bytes()
      let mark = try dump.read { item in
        if case .string(let content) = item { text = content }
        if case .document(let content) = item { text = content }
      }
      if content == .document || mark == RDBValueEncoder.jsonMark { writer.noteJSON() }
      writer.begin(.string, key: entry.name, expiry: entry.expiry)
      writer.write(text)
    }
  }

  private static func content(of dump: RDBDump?) -> RDBExportPolicy.Content {
    guard let dump, let kind = dump.kind else { return .bloomFilter }
    return kind == .module ? .document : dump.isWholeStream ? .newerStream : .ordinary
  }

  private static func items(_ reply: Reply) -> [Reply] {
    switch reply {
    case .array(let items): items
    case .map(let pairs): pairs.flatMap { [$0.key, $0.value] }
    default: []
    }
  }
}
