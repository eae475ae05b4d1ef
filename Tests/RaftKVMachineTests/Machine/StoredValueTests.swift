import RaftCore
import RaftStateMachine
import Testing

@testable import RaftJSON
@testable import RaftKVMachine

private func bytes(_ text: String) -> Bytes { Bytes(text.utf8) }

@Suite("Values from any protocol")
struct StoredValueTests {
  @Test(
    "a JSON string is stored as its text, and any other value as written",
    arguments: [
      (#""plain""#, "plain"), (#""""#, ""), (#""tab\tquote\" \\ é""#, "tab\tquote\" \\ é"),
      (#""\u0001""#, "\u{1}"),
    ])
  func strings(json: String, text: String) {
    let value = StoredValue(json: bytes(json))
    #expect(value.kind == .string)
    #expect(value.payload == bytes(text))
    #expect(value.json == bytes(json))
  }

  @Test(
    "other JSON keeps its type", arguments: ["1", "-0.50", "null", "true", #"{"a":[1,"b"]}"#, #""\ud800""#])
  func others(json: String) {
    let value = StoredValue(json: bytes(json))
    #expect(value.kind == .json)
    #expect(value.json == bytes(json))
  }

  @Test(
    "text from another node that is not valid JSON becomes a string with the same bytes",
    arguments: [#""\u"#, #""\u""#, #""\u0""#, #""\u000""#, #""\u00"#, #""\"#, #""\""#, #""a\"#, #""a"b"#])
  func malformed(json: String) throws {
    let value = StoredValue(json: bytes(json))
    #expect(value.kind == .string)
    let answer = try #require(value.json)
    var parser = JSONParser()
    #expect(try parser.parse(answer) == answer.count)
  }

  @Test("bytes that are not UTF-8 are not JSON")
  func binary() {
    #expect(StoredValue(kind: .string, payload: [0xFF]).json == nil)
    #expect(StoredValue(kind: .bloomFilter, payload: [1]).json == nil)
  }
}

@Suite("Commands in the log")
struct KeyValueRunTests {
  private var machine = KeyValueMachine()
  private var index: UInt64 = 0

  private mutating func run(
    _ texts: [String], watched: [WatchedKey] = [], at time: UInt64 = 1_000
  ) -> KeyValueOutcome {
    index += 1
    let calls = texts.map {
      KeyValueCall(namespace: bytes("default"), arguments: $0.split(separator: " ").map { Bytes($0.utf8) })
    }
    return machine.apply(
      .run(calls, watched: watched), at: ApplyContext(revision: index, time: time))
  }

  private func get(_ key: String) -> KeyValueAnswer {
    machine.read(.get(namespace: bytes("default"), key: bytes(key)))
  }

  @Test("values put through one protocol can be read through the other")
  mutating func protocols() {
    #expect(run(["SET a text"]) == .replies([.ok]))
    #expect(get("a") == .value(bytes(#""text""#)))
    let put = KeyValueCommand.put(namespace: bytes("default"), key: bytes("b"), value: bytes(#""x y""#))
    _ = machine.apply(put, at: ApplyContext(revision: 9, time: 1_000))
    #expect(
      machine.read(.run([.init(namespace: bytes("default"), arguments: [bytes("GET"), bytes("b")])]))
        == .replies([.bulk("x y")]))
  }

  @Test("several commands run together, or not at all if a watched key has changed")
  mutating func watching() {
    #expect(run(["SET a 1", "INCR a"]) == .replies([.ok, .integer(2)]))
    guard
      case .versions(let watched) = machine.read(
        .versions([WatchedKey(namespace: bytes("default"), key: bytes("a"), version: 0)]))
    else { return }
    #expect(watched.map(\.version) == [1])
    #expect(run(["INCR a"], watched: watched) == .replies([.integer(3)]))
    #expect(run(["INCR a"], watched: watched) == .changed)
    #expect(get("a") == .value(bytes(#""3""#)))
  }

  @Test("expired keys stay gone, even if time stops or the store is read again")
  mutating func expiry() throws {
    #expect(run(["SET a 1 PX 500"], at: 1_000) == .replies([.ok]))
    #expect(machine.read(.clock) == .clock(now: 1_000, nextExpiry: 1_500))
    _ = machine.apply(.tick, at: ApplyContext(revision: 50, time: 1_499))
    #expect(get("a") == .value(bytes(#""1""#)))
    _ = machine.apply(.tick, at: ApplyContext(revision: 51, time: 1_500))
    #expect(get("a") == .value(nil))
    #expect(machine.read(.clock) == .clock(now: 1_500, nextExpiry: nil))
    // The new leader's clock is behind.
    #expect(run(["SET b 1 PX 500"], at: 100) == .replies([.ok]))
    #expect(machine.read(.clock) == .clock(now: 1_500, nextExpiry: 2_000))
    let again = KeyValueMachine(backend: machine.keyspace.backend)
    #expect(again.read(.clock) == machine.read(.clock))
  }

  @Test("commands and their replies survive encoding")
  func encoding() throws {
    let call = KeyValueCall(namespace: [1], arguments: [[2], [], [3, 4]])
    let run = KeyValueCommand.run([call, call], watched: [WatchedKey(namespace: [], key: [7], version: 8)])
    #expect(try KeyValueCommand(decoding: run.encoded()) == run)
    #expect(try KeyValueCommand(decoding: KeyValueCommand.tick.encoded()) == .tick)
    let reply = Reply.array([
      .null, .nullArray, .ok, .error("ERR x"), .integer(-1), .double("1.5"), .bulk([0, 255]),
      .map([.init(.bulk("k"), .set([.boolean(true)]))]), .verbatim(format: "txt", text: [1]),
    ])
    for outcome in [KeyValueOutcome.replies([reply, .integer(.min)]), .changed, .done] {
      #expect(try KeyValueOutcome(decoding: outcome.encoded()) == outcome)
    }
    for count in 0..<run.encoded().count {
      #expect(throws: MalformedBytes.self) { try KeyValueCommand(decoding: Bytes(run.encoded()[..<count])) }
    }
  }
}
