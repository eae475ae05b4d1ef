import RaftCore
import RaftTestSupport
import Testing

@testable import RaftKV
@testable import RaftKVClient
@testable import RaftKVMachineSupport

extension KeyValueStore {
  @discardableResult
  func run(_ line: String) async throws -> Reply {
    try await command(line.split(separator: " ").map(String.init))
  }

  fileprivate func awaitBlocked(_ count: Int) async throws {
    while case .verbatim(_, let text) = try await run("INFO clients"),
      !text.split(separator: 0x0A).contains(where: { $0.elementsEqual("blocked_clients:\(count)\r".utf8) })
    {}
  }
}

@Suite("Redis commands through a KeyValueStore", .realTime, .timeLimit(.minutes(2)))
struct StoreCommandTests {
  @Test("commands have their replies and errors", arguments: StoreFace.allCases)
  func replies(face: StoreFace) async throws {
    var options = KeyValueStore.Options.patient
    options.limits.valueBytesMax = 1_024
    try await withStore(face, options: options) { store, _ in
      try await store.command(bytes: [Bytes("SET".utf8), Bytes("b".utf8), [255, 13, 10]])
      let failures: [(String, KeyValueError.Code)] = [
        ("", .invalidArgument), ("subscribe c", .invalidArgument), ("MULTI", .invalidArgument),
        ("CLIENT reply OFF", .invalidArgument), ("NOTHING", .commandFailed), ("GET", .commandFailed),
        ("LPUSH b 1", .wrongType), ("EVAL error() 0", .commandFailed),
        ("SET b " + String(repeating: "x", count: 2_000), .commandFailed),
      ]
      for (line, code) in failures {
        let error = try await expectFailure(code) { try await store.run(line) }
        #expect(error.mayHaveBeenApplied == line.hasPrefix("EVAL"), "\(error)")
      }
      for number in 1...20 { try await store.inNamespace("n\(number)").run("SET k \(number)") }
      #expect(try await store.inNamespace("n7").get("k", as: Int.self) == 7)
      let cases: [(String, Reply)] = [
        ("HSET h a 1", .integer(1)), ("HGETALL h", .map([.init(.bulk("a"), .bulk("1"))])), ("GET k", .null),
        ("GET b", .bulk([255, 13, 10])), ("XADD s 1-1 a b", .bulk("1-1")), ("PUBLISH c m", .integer(0)),
        ("EVAL return{1,{}} 0", .array([.integer(1), .array([])])), ("BLPOP l 0.001", .null),
      ]
      for (line, reply) in cases { #expect(try await store.run(line) == reply, "\(line)") }
      try await expectFailure(.invalidArgument) { try await store.inNamespace("0").run("GET b") }
      try await expectFailure(.invalidArgument) {
        try await store.withLock("lock", lease: .seconds(600)) { try await store.fenced(by: $0).run("DEL b") }
      }
    }
  }

  @Test(
    "a blocking command holds up no other, and takes nothing once cancelled", arguments: StoreFace.allCases)
  func blocking(face: StoreFace) async throws {
    try await withStore(face) { store, _ in
      let takers = (0..<2).map { _ in Task { try await store.run("BLPOP l 0") } }
      try await store.awaitBlocked(2)
      takers[0].cancel()
      try await expectFailure(.cancelled) { try await takers[0].value }
      try await store.awaitBlocked(1)
      try await store.run("RPUSH l a b")
      let found = [try await takers[1].value, try await store.run("LPOP l")]
      #expect(found == [.array([.bulk("l"), .bulk("a")]), .bulk("b")])
    }
  }

  @Test("a client has the rights of its user, and an embedded store has all")
  func userPermissions() async throws {
    try await withStore(.client) { anonymous, node in
      try await node.run("ACL SETUSER ann on >secret ~a* +@all")
      try await node.run("ACL SETUSER root on nopass ~* &* +@all")
      try await node.run("ACL SETUSER default off")
      let ann = try await KeyValueStore.connect(
        to: [node.replica?.address ?? ""], user: "ann", password: "secret", options: .patient)
      try await ann.run("SADD a 1")
      try await node.run("SADD b 1")
      try await expectFailure(.forbidden) { try await ann.run("SADD b 1") }
      try await expectFailure(.loginRequired) { try await anonymous.run("SADD a 1") }
      await ann.close()
    }
  }

  @Test("replies are read in pieces of any size, and other bytes are an error")
  func parsing() throws {
    let items: [Reply] = [
      .null, .ok, .error("ERR x"), .integer(.min), .double("1.5"), .bulk("\r\n"), .boolean(true), .array([]),
      .verbatim(format: "txt", text: [65]), .map([.init(.bulk(""), .set([.array([.null])]))]),
    ]
    let replies = items + [.array(items)]
    let bytes = replies.flatMap { RESPWriter.encoded($0, version: 3) }
    for size in [1, 2, 7, bytes.count] {
      var (parser, found) = (RESPReplyParser(.node), [Reply]())
      for start in stride(from: 0, to: bytes.count, by: size) {
        parser.append(Bytes(bytes[start...].prefix(size)))
        while let reply = try parser.next() { found.append(reply) }
      }
      #expect(found == replies)
    }
    for text in [
      "\n", "?\r\n", "$-5\r\n", "%9223372036854775807\r\n", String(repeating: "*1\r\n", count: 3_000),
    ] {
      var parser = RESPReplyParser(.node)
      parser.append(Bytes(text.utf8))
      #expect(throws: RESPReplyParser.Unreadable.self) { try parser.next() }
    }
  }

  @Test("the offset of an import counts only whole replies, lines and raw bytes")
  func offsets() throws {
    var parser = RESPReplyParser(.importing)
    parser.append(Bytes("\nraw*3\r\n$1\r\na\r\n$-".utf8))
    #expect(try parser.line() == "")
    #expect(parser.take(upTo: 3) == ArraySlice("raw".utf8))
    #expect(try parser.next() == nil)
    #expect(parser.takenBytes == 4)
    #expect(parser.first == UInt8(ascii: "*"))
    parser.append(Bytes("1\r\n*-1\r\n#t\r\n".utf8))
    #expect(try parser.next() == .array([.bulk("a"), .null, .null]))
    #expect(parser.takenBytes == 25)
    #expect(throws: RESPReplyParser.Unreadable.self) { try parser.next() }
  }
}
