import RaftCore
import RaftJSON
import RaftKVClient
import RaftKVExport
import RaftKVMachine
import RaftRDB
import RaftText

/// Writes the keys and functions of an owner's namespace, as of one moment, as a file that Redis loads.
///
/// It reads them with an `ExportQuery`, so it has the owner's permissions, limits and turns. A snapshot would make a node copy the
/// data of all teams.
final class OwnerExport {
  /// The pages of one attempt. They wait in a file, because a later page may replace a key of an earlier one.
  private struct Pages {
    let file: ScratchFile
    var sizes: [Int] = []
    /// For each key that has changed meanwhile, the number of the page with its last state.
    var latest: [Bytes: Int] = [:]
    var libraries: [Bytes] = []
  }

  private static let attemptsMax = 3

  private(set) var policy: RDBExportPolicy
  private(set) var libraries = 0
  /// The number of keys that the owner's commands can't read.
  private var refusals = 0

  private let omit: (RDBKey, String) -> Void
  private let output: (Bytes) throws -> Void

  init(
    _ policy: RDBExportPolicy, omit: @escaping (RDBKey, String) -> Void,
    output: @escaping (Bytes) throws -> Void
  ) {
    (self.policy, self.omit, self.output) = (policy, omit, output)
  }

  var omissions: Int { policy.omissions + refusals }

  /// Writes nothing before it has all pages.
  func run(at node: NodeConnectionOptions, on line: ProgressLine) throws {
    for _ in 0..<Self.attemptsMax {
      // After a failover, the earlier pages may have writes that the new cluster lacks.
      let cluster = try node.ask(.status)["cluster"]?.string
      guard let pages = try Self.read(from: node, line), try node.ask(.status)["cluster"]?.string == cluster
      else { continue }
      return try write(pages)
    }
    throw NodeError.notInTime(
      "nothing was exported: in \(Self.attemptsMax) attempts, the keys changed faster than the namespace's limits allow to read them, "
        + "or were flushed. Try again when there are fewer writes, or ask an admin for the export")
  }

  /// Returns nil if the export must start over.
  private static func read(from node: NodeConnectionOptions, _ line: ProgressLine) throws -> Pages? {
    var pages = Pages(file: try ScratchFile())
    var cursor: String?
    repeat {
      guard let reply = try reply(after: cursor, from: node) else { return nil }
      guard let bytes = reply["page"]?.bytes.flatMap({ Bytes(base64: $0) }),
        let page = try? ExportPage(decoding: bytes)
      else { throw NodeError.unreadable(node.ip) }
      for entry in page.entries where entry.isChange { pages.latest[entry.name] = pages.sizes.count }
      try pages.file.append(bytes[...])
      pages.sizes.append(bytes.count)
      (pages.libraries, cursor) = (page.libraries, reply["cursor"]?.string)
      line.tell("receiving the data: \(pages.file.bytes >> 20) MiB")
    } while cursor != nil
    return pages
  }

  private static func reply(after cursor: String?, from node: NodeConnectionOptions) throws(NodeError)
    -> NodeReply?
  {
    do throws(NodeError) { return try node.ask(NodeRequest("export", [("cursor", cursor)])) } catch {
      guard case .refused(let failure) = error else { throw error }
      if failure.code == "compacted" { return nil }
      guard failure.code == "unknown_type" else { throw error }
      throw .senseless(
        "an owner's export needs a node of version 0.11 or later; use the raftnode that the nodes run")
    }
  }

  private func write(_ pages: Pages) throws {
    var failure: (any Error)?
    let writer = RDBWriter { [output] piece in
      do { if failure == nil { try output(piece) } } catch { failure = error }
    }
    for code in pages.libraries { writer.write(library: code) }
    libraries = pages.libraries.count
    writer.select(database: 0)
    var offset: UInt64 = 0
    for (number, size) in pages.sizes.enumerated() {
      for entry in try ExportPage(decoding: pages.file.read(size, at: offset)).entries
      where (pages.latest[entry.name] ?? number) == number {
        try write(entry, to: writer)
      }
      offset += UInt64(size)
      if let failure { throw failure }
    }
    RDBExportPolicy.finish(writer, lackingKeys: omissions)
    if let failure { throw failure }
  }

  private func write(_ entry: ExportPage.Entry, to writer: RDBWriter) throws {
    func leaveOut(_ reason: String) { omit(RDBKey(entry.name, in: 0), reason) }
    guard entry.refusal.isEmpty else {
      refusals += 1
      return leaveOut(entry.refusal)
    }
    guard !entry.dump.isEmpty else { return }
    let (bytes, expiry) = (entry.dump, entry.expiry == 0 ? nil : entry.expiry)
    let (fields, dump) = (ExpiringHashDump.items(of: bytes), RDBDump(bytes))
    let content = fields == nil ? Self.content(of: dump) : .expiringHash
    let form = policy.admit(content, omit: leaveOut)
    if let fields {
      writer.begin(.hash, key: entry.name, expiry: expiry)
      writer.write(length: UInt64(fields.count))
      for case .field(let field, let value, _) in fields {
        writer.write(field)
        writer.write(value)
      }
      return
    }
    guard form != .omitted, let dump else { return }
    if form == .whole, dump.kind != .string {
      writer.write(dump: bytes, key: entry.name, expiry: expiry)
    } else if content == .newerStream {
      writer.begin(.stream, key: entry.name, expiry: expiry)
      try RDBStreamValueWriter.copy(dump, to: writer)
    } else {
      var text = Bytes()
      let mark = try dump.read { item in
        if case .string(let content) = item { text = content }
        if case .document(let content) = item { text = content }
      }
      if content == .document || mark == RDBValueEncoder.jsonMark { writer.noteJSON() }
      writer.begin(.string, key: entry.name, expiry: expiry)
      writer.write(text)
    }
  }

  private static func content(of dump: RDBDump?) -> RDBExportPolicy.Content {
    guard let dump, let kind = dump.kind else { return .bloomFilter }
    return kind == .module ? .document : dump.isWholeStream ? .newerStream : .ordinary
  }
}
