import RaftCore
import RaftKVClient
import RaftKVMachine
import RaftRDB

/// Writes the keys and functions of an owner's namespace as a file that Redis loads.
///
/// It reads them with the owner's own commands, so it has the owner's permissions, limits and turns. A snapshot would make a node
/// copy the data of all teams.
///
/// `@unchecked Sendable`: one task uses it, while its creator waits.
final class OwnerExport: @unchecked Sendable {
  private(set) var keys = 0
  private(set) var documents = 0
  private(set) var libraries = 0
  private(set) var omissions = 0

  /// The number of values that are read at a time.
  private static let batchCount = 32

  private let hasDocuments: Bool
  private let hasWholeStreams: Bool
  private let omit: (RDBKey, String) -> Void
  private let output: (Bytes) throws -> Void

  init(
    hasDocuments: Bool, hasWholeStreams: Bool, omit: @escaping (RDBKey, String) -> Void,
    output: @escaping (Bytes) throws -> Void
  ) {
    (self.hasDocuments, self.hasWholeStreams, self.omit, self.output) = (
      hasDocuments, hasWholeStreams, omit, output
    )
  }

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
    // SCAN may name a key twice, and Redis refuses a file that does.
    var (cursor, seen) = ("0", Set<Bytes>())
    repeat {
      let page = Self.items(try await store.command(["SCAN", cursor, "COUNT", "1000"]))
      guard page.count == 2, case .bulk(let next) = page[0] else { throw NodeError.unreadable("the node") }
      cursor = String(decoding: next, as: UTF8.self)
      var names = Self.items(page[1]).compactMap { reply -> Bytes? in
        if case .bulk(let name) = reply, seen.insert(name).inserted { name } else { nil }
      }[...]
      while !names.isEmpty {
        for entry in try await Self.read(Array(names.prefix(Self.batchCount)), from: store) {
          try write(entry, to: writer)
        }
        if let failure { throw failure }
        names = names.dropFirst(Self.batchCount)
      }
    } while cursor != "0"
    if omissions > 0 {
      writer.write(note: "%left-out", "\(omissions) keys, whole or in part; raftnode export names them")
    }
    writer.finishFile()
    if let failure { throw failure }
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
      guard error.code == .forbidden || error.code == .commandFailed else { throw error }
      return Entry(name: name, refusal: error.message)
    }
  }

  private func write(_ entry: Entry, to writer: RDBWriter) throws {
    func leaveOut(_ reason: String) {
      omissions += 1
      omit(RDBKey(entry.name, in: 0), reason)
    }
    if let refusal = entry.refusal { return leaveOut(refusal) }
    guard let bytes = entry.dump else { return }
    if let fields = ExpiringHashDump.items(of: bytes) {
      leaveOut("only the expiry times of its fields are missing")
      writer.begin(.hash, key: entry.name, expiry: entry.expiry)
      writer.write(length: UInt64(fields.count))
      for case .field(let field, let value, _) in fields {
        writer.write(field)
        writer.write(value)
      }
    } else {
      guard let dump = RDBDump(bytes), let kind = dump.kind else { return leaveOut("it is a Bloom filter") }
      if kind == .string || kind == .module && !hasDocuments {
        writer.begin(.string, key: entry.name, expiry: entry.expiry)
        try dump.read { item in
          if case .string(let text) = item { writer.write(text) }
          if case .document(let text) = item { writer.write(text) }
        }
      } else if dump.isWholeStream, !hasWholeStreams {
        leaveOut(RDBStreamValueWriter.omission)
        writer.begin(.stream, key: entry.name, expiry: entry.expiry)
        try RDBStreamValueWriter.copy(dump, to: writer)
      } else {
        writer.write(dump: bytes, key: entry.name, expiry: entry.expiry)
        if kind == .module { documents += 1 }
      }
    }
    keys += 1
  }

  private static func items(_ reply: Reply) -> [Reply] {
    switch reply {
    case .array(let items): items
    case .map(let pairs): pairs.flatMap { [$0.key, $0.value] }
    default: []
    }
  }
}
