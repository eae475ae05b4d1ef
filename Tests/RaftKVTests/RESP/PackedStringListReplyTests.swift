import RaftCore
import RaftServer
import RaftTestSupport
import Testing

@testable import RaftKV
@testable import RaftKVMachine

private func words(_ line: String) -> Words { Words(line.split(separator: " ").map { Bytes($0.utf8) }) }

private func isFlat(_ reply: Reply) -> Bool {
  if case .verbatim(let format, let text) = reply {
    PackedStringListReply(format: format, text: text) != nil
  } else {
    false
  }
}

extension KeyValueMachine {
  fileprivate mutating func write(_ lines: [String]) {
    let calls = lines.map { KeyValueCall(namespace: NumberedDatabases.first, arguments: words($0)) }
    _ = apply(.run(calls), at: ApplyContext(revision: keyspace.revision + 1, time: 1_000))
  }

  fileprivate func replies(_ calls: [KeyValueCall]) -> [Reply] {
    if case .replies(let replies) = read(.run(calls)) { replies } else { [] }
  }
}

@Suite("Reads for connections")
struct PackedStringListReplyTests {
  private static let reads = [
    "HGETALL h", "HKEYS h", "HVALS h", "SMEMBERS s", "LRANGE l 0 -1", "ZRANGE z 0 -1",
    "ZRANGE z 0 -1 REV WITHSCORES",
    "ZREVRANGEBYSCORE z +inf -inf WITHSCORES",
  ]

  @Test(
    "a flat list has the size and the encodings of an ordinary one",
    arguments: [(1, 8), (40, 8), (140, 90), (12, 40_000)])
  func sameBytes(count: Int, lengthMax: Int) {
    var (machine, random) = (KeyValueMachine(), RandomSource(seed: UInt64(count)))
    for number in 0..<count {
      let item = "\(number)" + String(repeating: "x", count: Int(random.next() % UInt64(lengthMax)))
      machine.write([
        "HSET h \(item) -\(item)", "SADD s \(item)", "RPUSH l \(item)", "ZADD z \(number).5 \(item)",
      ])
    }
    for read in Self.reads.map(words) {
      let both = machine.replies([
        .ofConnection(read, in: NumberedDatabases.first),
        KeyValueCall(namespace: NumberedDatabases.first, arguments: read),
      ])
      #expect(both.map(isFlat) == [lengthMax < 100, false])
      let areEqual = [2, 3].allSatisfy {
        RESPWriter.encoded(both[0], version: $0) == RESPWriter.encoded(both[1], version: $0)
      }
      #expect(areEqual && both[0].bytes == both[1].bytes)
    }
  }

  @Test("a long flat list goes out in chunks, also within another reply", .long, arguments: [2, 3])
  func chunks(version: Int) {
    var machine = KeyValueMachine()
    let items = (0..<6_000).map { "item:\($0)" }
    machine.write([
      "HSET h " + items.map { "\($0) \($0)" }.joined(separator: " "),
      "RPUSH l " + items.joined(separator: " "),
      "ZADD z " + items.map { "1.5 \($0)" }.joined(separator: " "),
    ])
    let reads = ["HGETALL h", "LRANGE l 0 -1", "ZUNION 1 z WITHSCORES", "HSCAN h 0 COUNT 4000", "KEYS *"]
    for read in reads.map(words) {
      let both =
        machine.replies([.ofConnection(read, in: NumberedDatabases.first)])
        + machine.replies([KeyValueCall(namespace: NumberedDatabases.first, arguments: read)])
      var (writer, sent) = (RESPWriter(), Bytes())
      (writer.version, writer.chunkBytes) = (version, 1_000)
      writer.write(both[0])
      writer.write(.ok)
      while case let piece = writer.take(), !piece.isEmpty {
        #expect(piece.count < 70_000)
        sent += piece
      }
      let isEqual = sent == RESPWriter.encoded(both[1], version: version) + Bytes("+OK\r\n".utf8)
      let differs = both[0] != both[1]
      #expect(isEqual && differs && both[0].bytes == both[1].bytes)
    }
  }

  @Test("a script neither sees a flat list, nor can it make one")
  func scripts() {
    var machine = KeyValueMachine()
    machine.write(["RPUSH l a b"])
    let scripts = [
      "return#redis.call('lrange','l',0,-1)", "return{verbatim_string={format='flat\\32map',string='x'}}",
    ]
    let replies = machine.replies(
      scripts.map { .ofConnection(words("EVAL_RO \($0) 0"), in: NumberedDatabases.first) })
    #expect(replies == [.integer(2), .verbatim(format: "fla", text: [0x78])])
  }

  @Test("fetching keys of any length ahead changes no reply")
  func warming() {
    var machine = KeyValueMachine()
    let keys = (0..<1_200).map { "\($0)" + String(repeating: "k", count: $0 % 7 == 0 ? $0 : 0) }
    // With so few pairs in a page, the tree has three levels.
    machine.write(keys.map { "SET \($0) " + String(repeating: "v", count: 900) })
    let lines = keys.prefix(300).flatMap { ["STRLEN \($0)", "STRLEN \($0)?", "DBSIZE"] }
    let expected: [Reply] = (0..<300).flatMap { _ -> [Reply] in [.integer(900), .integer(0), .integer(1_200)]
    }
    let areEqual =
      machine.replies(lines.map { .ofConnection(words($0), in: NumberedDatabases.first) }) == expected
    #expect(areEqual)
  }
}
