import RaftCore
import RaftStateMachine
import Synchronization
import Testing

@testable import RaftKVMachine

@Suite("Reads that exceed the small budget")
struct LongReadTests {
  private func call(_ words: String...) -> KeyValueCall {
    KeyValueCall(namespace: Bytes("default".utf8), arguments: Words(words.map { Bytes($0.utf8) }))
  }

  private func replies(_ answer: KeyValueAnswer?) -> [Reply]? {
    if case .replies(let replies) = answer { replies } else { nil }
  }

  @Test(
    "they give way to the calls before them, and get the same answer from a copy that later writes don't change"
  )
  func restart() throws {
    var machine = KeyValueMachine()
    for number in 0..<20 {
      let calls = (0..<500).map { call("SET", "key \(number) \($0)", "1") }
      _ = machine.apply(.run(calls), at: ApplyContext(revision: UInt64(number + 1), time: 1))
    }
    let (short, long) = (call("GET", "key 0 0"), call("KEYS", "*"))
    #expect(replies(machine.readBriefly(.run([short, short, long, short])))?.count == 2)
    #expect(machine.readBriefly(.run([long, short])) == nil)
    let whole = try #require(replies(machine.read(.run([long, short]))))
    guard case .array(let keys) = whole[0] else { throw MalformedBytes("\(whole[0])", offset: 0) }
    #expect(keys.count == 10_000)

    let pauses = Atomic(0)
    let query = BackgroundQueryHandle { pauses.add(1, ordering: .relaxed) }
    let copy = machine.detached(in: nil, for: query)
    let shortcuts = KeyValueFastPaths()
    shortcuts.summarizeRarely(machine)
    machine.settings[.workLimit] = 1_000
    shortcuts.summarize(machine)
    let summary = shortcuts.recall
    guard case .figures(let figures) = summary(.figures) else {
      throw MalformedBytes("no figures", offset: 0)
    }
    #expect(figures.keys == 10_000 && figures.settings[.workLimit] == 1_000)
    _ = machine.apply(.run([call("FLUSHALL")]), at: ApplyContext(revision: 21, time: 2))
    #expect(replies(copy.read(.run([long, short]))) == whole)
    let pauseCount = pauses.load(ordering: .relaxed)
    #expect(pauseCount == 10_000 / 64)
    #expect(copy.read(.position) == .position(20) && summary(.position) == .position(20))
    #expect(summary(.users) == machine.read(.users) && summary(.clock) == nil)
  }

  @Test(
    "an abandoned read stops",
    arguments: ["KEYS *", "SCAN 0 COUNT 999", "SMEMBERS set", "LRANGE list 0 -1", "SORT_RO set"])
  func abandoned(_ line: String) throws {
    func parsed(_ line: String) -> KeyValueCall {
      KeyValueCall(
        namespace: NumberedDatabases.first, arguments: line.split(separator: " ").map { Bytes($0.utf8) })
    }
    var machine = KeyValueMachine()
    // A list of as many integers would be packed, and need no scan.
    let numbers = (0..<600).map { "\(1 << 60 + $0).5" }.joined(separator: " ")
    let calls = ["MSET", "SADD set", "RPUSH list"].map { parsed("\($0) \(numbers)") }
    _ = machine.apply(.run(calls), at: ApplyContext(revision: 1, time: 1))
    let query = BackgroundQueryHandle { Issue.record("the scan goes on") }
    query.abandon()
    let answer = machine.detached(in: nil, for: query).read(.run([parsed(line)]))
    #expect(replies(answer)?.first?.isOverSetting == true)
  }
}
