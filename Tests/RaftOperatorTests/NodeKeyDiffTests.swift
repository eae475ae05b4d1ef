import RaftCore
import RaftKV
import RaftServer
import RaftText
import Testing

@testable import RaftOperator

@Suite("Finding the keys in which two nodes differ")
struct NodeKeyDiffTests {
  private static let namespace = Bytes("shop".utf8)

  private func side(_ address: String, _ machine: KeyValueMachine) -> NodeKeyDiff.NodeData {
    NodeKeyDiff.NodeData(address: address) { action, text in
      let record = Bytes(hexadecimal: text[...]) ?? []
      return action == "owner"
        ? machine.owner(of: record).json : machine.records(from: record, isListed: action == "list").json
    }
  }

  private func differences(_ one: KeyValueMachine, _ other: KeyValueMachine, limit: Int = 10) throws
    -> [String]
  {
    try NodeKeyDiff(one: side("a:1", one), other: side("b:1", other)).differences(limit: limit).map(\.text)
  }

  private func machine(_ lines: [String]) -> KeyValueMachine {
    var machine = KeyValueMachine()
    let calls = lines.map { line in
      KeyValueCall(namespace: Self.namespace, arguments: line.split(separator: " ").map { Bytes($0.utf8) })
    }
    _ = machine.apply(.run(calls), at: ApplyContext(revision: 1, time: 1, level: FeatureLevel.highest))
    return machine
  }

  @Test(
    "changed and missing keys are found in order, also at the ends of pages",
    arguments: 1...3 as ClosedRange<UInt64>)
  func pages(_ seed: UInt64) throws {
    var random = RandomSource(seed: seed)
    var backends = [NodeBackend(), NodeBackend()]
    let changed = Set([999, 1_000, 1_199, Int.random(in: 0..<1_200, using: &random)])
    var expected: [String] = []
    for number in 0..<1_200 {
      let key = KeyLayout.storedKey(namespace: Self.namespace, key: Bytes("k\(10_000 + number)".utf8))
      let kind = changed.contains(number) ? Int.random(in: 0..<3, using: &random) : nil
      if kind != 0 { backends[0].put([1], for: key) }
      if kind != 1 { backends[1].put([kind == 2 ? 2 : 1], for: key) }
      guard let kind else { continue }
      expected.append(
        "key \"k\(10_000 + number)\" in namespace \"shop\"" + [": only at b:1", ": only at a:1", ""][kind])
    }
    let (one, other) = (KeyValueMachine(backend: backends[0]), KeyValueMachine(backend: backends[1]))
    #expect(try differences(one, other) == expected)
    #expect(try differences(one, other, limit: 1) == [expected[0]])
    #expect(try differences(one, one) == [])
  }

  @Test("a difference after equal blocks is found")
  func blocks() throws {
    var backend = NodeBackend()
    let value = Bytes(repeating: 7, count: 9 << 20)
    for key: UInt8 in [97, 98, 99] {
      backend.put(value, for: KeyLayout.storedKey(namespace: [110], key: [key]))
    }
    let one = KeyValueMachine(backend: backend)
    #expect(one.records(from: [], isListed: false).next != nil)
    backend.put([], for: KeyLayout.storedKey(namespace: [110], key: [0xFF]))
    let found = try differences(one, KeyValueMachine(backend: backend))
    #expect(found == [#"key {"base64":"/w=="} in namespace "n": only at b:1"#])
  }

  @Test("members and expiry times are reported once, under their key, and names stay text")
  func owners() throws {
    let one = machine(["HSET same a 1", "HSET h a 1 b 2 c 3", "SET \u{1B}t 1 EX 5"])
    let other = machine(["HSET same a 1", "HSET h a 1 b 3 c 4", "SET \u{1B}t 1 EX 6"])
    #expect(
      try differences(one, other) == [#"key "\u001bt" in namespace "shop""#, #"key "h" in namespace "shop""#])
  }
}
