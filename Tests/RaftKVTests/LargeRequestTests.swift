import RaftCore
import RaftSystem
import RaftTestSupport
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftKVMachineSupport
@testable import RaftReplica

private func bytes(_ text: String) -> Bytes { Bytes(text.utf8) }

@Suite("Large requests and replies are handled in pieces")
struct LargeRequestTests {
  @Test("the pieces of a command are its encoding, wherever parts end", arguments: [1, 7, 1_000])
  func commandChunks(partBytes: Int) {
    let (name, value) = (bytes("name"), Bytes(0..<200))
    var condition = KeyCondition()
    (condition.value, condition.version) = (value, 5)
    let actions: [KeyChange.Action] = [
      .put(value, milliseconds: nil), .put([], milliseconds: 9), .delete, .add(-1),
    ]
    let calls = ["SET a 1", "@other PING", "DEL a b c d e f g h i"].map(MachineLog.call)
    let commands: [KeyValueCommand] = [
      .put(namespace: name, key: [], value: value), .delete(namespace: name, key: value), .tick, .run([]),
      .run(calls, watched: [WatchedKey(namespace: name, key: value, version: 3)], marks: .transaction),
      .change(actions.map { KeyChange(namespace: name, key: name, action: $0, condition: condition) }),
    ]
    for command in commands + commands.map({ .by(.anonymous, $0) }) {
      let pieces = command.pieces
      var (cursor, writer) = (CommandChunks.Cursor(), ByteWriter())
      while cursor.offset < pieces.bytes {
        cursor.write(min(partBytes, pieces.bytes - cursor.offset), of: pieces, into: &writer)
      }
      #expect(writer.bytes == command.encoded())
    }
    #expect(KeyValueMachine.splitter?(commands[0], 100)?.bytes == commands[0].encoded().count)
    #expect(KeyValueMachine.splitter?(commands[0], 300) == nil)
    let unreadable = KeyValueCommand.by(.anonymous, .by(.anonymous, commands[0]))
    #expect((try? KeyValueCommand(decoding: unreadable.encoded())) == nil)
    #expect(KeyValueMachine.splitter?(unreadable, 100) == nil)
  }

  @Test(
    "replies are the same in pieces of any size, and no piece is much larger", .tags(.slow), arguments: 1...40
  )
  func replyChunks(chunkBytes: Int) {
    let long = Reply.bulk(Bytes(0..<200))
    let pairs = [Reply.Pair(long, .double("1.5")), Reply.Pair(.integer(7), .array([.null, long]))]
    let replies: [Reply] = [
      long, .ok, .map(pairs), .pairs(pairs), .streams(pairs), .set([]), .error("ERR no"),
      .verbatim(format: "txt", text: Bytes(0..<99)), .array(Array(repeating: .boolean(true), count: 50)),
    ]
    func output(_ chunkBytes: Int) -> [Bytes] {
      var writer = RESPWriter()
      writer.chunkBytes = chunkBytes
      for version in [3, 2] {
        writer.version = version
        writer.write(.array(replies))
        writer.write(push: [.ok])
        let calls = Array(repeating: MultiTransaction.ReplyPart.call(channel: nil), count: replies.count)
        writer.write(
          [.bundle(count: replies.count), .bundle(count: 30), calls[0]], [.array(replies), .ok, long])
        writer.write(calls + [.answered(Bytes(0..<70), version: 5 - version)] + calls, replies + replies)
      }
      #expect(writer.heldBytes > 8_000)
      var pieces: [Bytes] = []
      while !writer.bytes.isEmpty { pieces.append(writer.take()) }
      #expect(writer.heldBytes == 0)
      return pieces
    }
    let pieces = output(chunkBytes)
    #expect(pieces.joined().elementsEqual(output(.max)[0]))
    #expect(pieces.dropLast().allSatisfy { (chunkBytes..<chunkBytes + 16).contains($0.count) })
  }

  @Test("long lists come out the same if another thread encodes them", arguments: [2, 3])
  func lentChunks(version: Int) {
    let long = (0..<30_000).map { $0 % 1_000 == 0 ? Reply.error("NO \($0)") : .bulk("member \($0)") }
    let pairs = long.prefix(3_000).map { Reply.Pair($0, .double("1.5")) }
    func output(isLending: Bool) -> (bytes: Bytes, errors: UInt64) {
      var (writer, counts, all, loans) = (RESPWriter(), CommandCounts(), Bytes(), 0)
      (writer.chunkBytes, writer.version, writer.counts) = (isLending ? 1 << 20 : .max, version, counts)
      writer.write(.array([.bulk("0"), .set(long), .map(pairs), .pairs(pairs), .null]))
      // The loop encodes none of the elements.
      #expect(!isLending || writer.bytes.count < 32)
      var isAnswered = false
      while writer.hasRest || !writer.bytes.isEmpty || !isAnswered {
        let loan = writer.lend()
        all += writer.take()
        if !exchange(&isAnswered, with: true) {
          writer.write(Array(repeating: .call(channel: nil), count: long.count), long)
        }
        guard var loan else { continue }
        loan.encode()
        writer.takeBack(loan)
        loans += 1
        #expect(!writer.hasRest || writer.heldBytes > 500_000)
      }
      #expect(writer.heldBytes == 0 && (loans > 4) == isLending)
      return (all, counts.errorCount)
    }
    let (lent, whole) = (output(isLending: true), output(isLending: false))
    let isSame = lent.bytes == whole.bytes
    #expect(isSame && lent.errors == 66 && whole.errors == 66)
  }

  @Test(
    "a connection gives way between the pieces of a reply, and ends after the last one",
    arguments: [false, true])
  func longReply(isSubscriber: Bool) throws {
    var connection = RESPConnection(id: 1)
    connection.received(bytes((isSubscriber ? "HELLO 3\nSUBSCRIBE c\n" : "") + "GET k\n"), at: 0)
    connection.inputEnded()
    #expect(connection.next { NodeInfoFields() } != nil)
    _ = connection.takeOutput()
    connection.answer(.success(.replies([.bulk(Bytes(repeating: 7, count: 3 << 20))])))
    var sizes: [Int] = []
    repeat {
      #expect(connection.next { NodeInfoFields() } == nil)
      #expect(connection.hasMore == (sizes.count < 65 && !isSubscriber))
      sizes.append(connection.takeOutput().count)
    } while !connection.isIdle && sizes.count < 99
    // A message must not land inside a reply.
    #expect(
      sizes == (isSubscriber ? [3 << 20 + 12] : [1 << 20] + Array(repeating: 32 << 10, count: 64) + [12]))

    connection = RESPConnection(id: 2)
    connection.received(bytes("GET k\n"), at: 0)
    connection.inputEnded()
    _ = connection.next { NodeInfoFields() }
    connection.answer(.success(.replies([.bulk(Bytes(repeating: 7, count: 1 << 20))])))
    #expect(!connection.isFinished)
    #expect(connection.takeOutput().count == 1 << 20 && connection.isFinished)
  }

  @Test(
    "the parser reads long words and a long backlog, whether or not it keeps up", arguments: [false, true])
  func longWords(keepsUp: Bool) throws {
    var value = Bytes(0..<251)
    while value.count < 4 << 20 { value += value }
    let request = bytes("*3\r\n$3\r\nSET\r\n$\(value.count)\r\n") + value + bytes("\r\n$1\r\nx\r\nPING\r\n")
    var (parser, requests) = (RESPParser(wordBytesMax: 64 << 20), [Words]())
    var rest = (request + request)[...]
    for size in Array(repeating: [65_536, 1, 30_001, 200_000], count: 60).joined() where !rest.isEmpty {
      parser.append(Bytes(rest.prefix(size)))
      rest = rest.dropFirst(size)
      while keepsUp, let request = try parser.next() { requests.append(request) }
    }
    #expect(keepsUp || parser.isInRequest && parser.heldBytes == 2 * request.count)
    while let request = try parser.next() { requests.append(request) }
    #expect(requests.map(\.count) == [3, 1, 3, 1] && !parser.isInRequest && parser.heldBytes == 0)
    for words in requests where words.count == 3 {
      let isSame = words[1] == value
      #expect(isSame && words[2] == bytes("x"))
    }
  }

  @Test("a large JSON request keeps its place while the shell reads its fields")
  func largeJSON() throws {
    var client = TestClient()
    client.connection.unreadBytesMin = 100
    let long = String(repeating: "v", count: 100)
    client.send(
      #"{"type":"put","key":"k","value":1}{"type":"put","key":"k","value":"\#(long)"}"#
        + #"{"type":"put","value":"\#(long)"}{"type":"get","key":"k","keep":true}"#)
    for part in [#""data":true"#, "missing_key"] {
      #expect(client.takeLines().count == 1 && client.connection.heldBytes > 100)
      let taken = client.connection.pipeline.takeUnread()
      let document = try #require(taken)
      #expect(client.connection.pipeline.takeUnread() == nil)
      client.connection.pipeline.didRead(
        JSONRequest.read(document, options: client.connection.options), arrivedAt: 0)
      client.pump()
      #expect(String(decoding: client.output, as: UTF8.self).contains(part))
    }
    #expect(client.takeLines().last?.contains(long) == true && client.connection.heldBytes == 0)
  }
}
