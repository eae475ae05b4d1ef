import RaftCore
import RaftJSON
import RaftKVMachine
import RaftText
import Testing

@testable import RaftOperator
@testable import RaftReplica

@Suite("The list of lost writes")
struct LostWritesTests {
  private static func command(_ words: String...) -> Bytes {
    KeyValueCommand.run([
      KeyValueCall(namespace: Bytes("default".utf8), arguments: words.map { Bytes($0.utf8) })
    ]).encoded()
  }

  private static func entry(
    _ index: UInt64, term: UInt64 = 1, kind: OperationKind = .command, _ body: Bytes
  ) -> Entry<Bytes> {
    var writer = ByteWriter(capacity: 64)
    writer.beginBatch()
    writer.writeOperation(kind, .none) { $0.writeRaw(body) }
    writer.bytes.nameBatch(BatchOriginID(node: NodeID(1), run: 1), number: index)
    return Entry(
      id: EntryID(term: Term(term), index: LogIndex(index)), content: .payload(writer.bytes),
      bytes: UInt32(writer.count))
  }

  private static func part(_ index: UInt64, _ range: Range<Int>, of command: Bytes) -> Entry<Bytes> {
    var writer = ByteWriter(capacity: 64)
    LargeCommandPart.writeHead(of: 7, total: command.count, offset: range.lowerBound, into: &writer)
    writer.writeRaw(command[range])
    return entry(index, kind: .part, writer.bytes)
  }

  /// Returns the commands on the list, from logs that answer with two entries at a time.
  private func list(old: [Entry<Bytes>], shared: UInt64, new: [Entry<Bytes>] = []) throws -> [JSONValue] {
    let lost = try LostWrites(at: ["old"], survivor: new.isEmpty ? nil : "new") {
      address, after, includesShared in
      let (log, end) = address == "old" ? (old, shared) : (new, new[new.count - 1].id.index.rawValue)
      let page = log.filter { $0.id.index.rawValue > max(after, includesShared ? 0 : end) }.prefix(2)
      let last = log[log.count - 1].id
      return JSONValue([
        "shared": end, "last": last.index.rawValue, "last_term": last.term.rawValue,
        "entries": page.map { $0.encoded().base64Text },
      ])
    }
    var commands: [JSONValue] = []
    try lost?.forEachLine {
      commands += JSONDocument(Bytes($0.utf8)).flatMap { JSONValue($0)?["commands"]?.elements } ?? []
    }
    return commands
  }

  private func words(_ command: JSONValue) -> [String]? {
    command["calls"]?.elements?.first?["words"].flatMap([String].init(json:))
  }

  @Test("a large command has its words although its first part isn't lost, and is marked if that is gone")
  func largeCommand() throws {
    let large = Self.command("SET", "key", "value")
    let between = (2...199).map { Self.entry($0, Self.command("INCR", "count")) }
    let log = [Self.part(1, 0..<9, of: large)] + between + [Self.part(200, 9..<large.count, of: large)]
    #expect(try list(old: log, shared: 199).map(words) == [["SET", "key", "value"]])
    #expect(try list(old: Array(log.dropFirst()), shared: 199).map { $0["is_incomplete"]?.bool } == [true])
  }

  @Test("no list is made while the new cluster doesn't answer")
  func silentSurvivor() {
    let entry = Self.entry(2, Self.command("INCR", "count")).encoded().base64Text
    let page = JSONValue(["shared": 1, "last": 2, "last_term": 1, "entries": [entry]])
    #expect(throws: NodeError.self) {
      try LostWrites(at: ["old"], survivor: "new") { address, _, _ in address == "old" ? page : nil }
    }
  }

  @Test("a write that the new cluster has from a deposed leader is left out once")
  func sentTwice() throws {
    let (first, increment) = (Self.entry(1, Self.command("SET", "a", "1")), Self.command("INCR", "count"))
    let old = [first, Self.entry(2, term: 2, increment), Self.entry(3, term: 2, increment)]
    #expect(try list(old: old, shared: 1).count == 2)
    #expect(
      try list(old: old, shared: 1, new: [first, Self.entry(2, increment)]).map(words) == [["INCR", "count"]])
  }
}
