import RaftCore
import Testing

@testable import RaftReplica

@Suite("Outlines of committed entries")
struct CommitFingerprintTests {
  /// A log in which each term begins with an empty entry.
  struct Log {
    var entries: [Entry<Bytes>] = []

    init(_ terms: [UInt64], salt: UInt8 = 0) {
      for term in terms {
        let id = EntryID(term: Term(term), index: LogIndex(UInt64(entries.count + 1)))
        let isFirst = entries.last?.id.term != id.term
        entries.append(Entry(id: id, content: isFirst ? .empty : .payload(id.encoded() + [salt]), bytes: 0))
      }
    }

    func outline(
      continuing known: CommittedTermSpans = CommittedTermSpans(), from base: Int = 0,
      through commit: Int? = nil, unloaded: Int = 0
    )
      -> CommittedTermSpans
    {
      var fingerprints = known
      fingerprints.extend(from: LogIndex(UInt64(base)), through: LogIndex(UInt64(commit ?? entries.count))) {
        entries[Int($0.rawValue) - 1].id.term
      } entry: {
        Int($0.rawValue) > unloaded ? entries[Int($0.rawValue) - 1] : nil
      }
      return fingerprints
    }
  }

  @Test(
    "any two outlines of one history agree, whatever their ages, gaps and restarts",
    arguments: 1...8 as ClosedRange<UInt64>)
  func oneHistory(seed: UInt64) throws {
    var random = RandomSource(seed: seed)
    func pick(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &random) }
    let log = Log((1...10 as ClosedRange<UInt64>).flatMap { Array(repeating: $0, count: pick(1...9)) })
    var outlines: [CommittedTermSpans] = []
    for _ in 0..<3 {
      var (fingerprints, base, commit) = (CommittedTermSpans(), 0, 0)
      while commit < log.entries.count {
        if pick(0...4) == 0 { fingerprints.forget(after: LogIndex(UInt64(base))) }
        commit = min(commit + pick(1...8), log.entries.count)
        if pick(0...1) == 0 { base = pick(base...commit) }
        fingerprints = log.outline(
          continuing: fingerprints, from: base, through: commit, unloaded: pick(base...commit))
        #expect(fingerprints.lastIndex.rawValue == UInt64(commit))
        outlines.append(try CommittedTermSpans(decoding: fingerprints.encoded()))
      }
    }
    #expect(outlines.allSatisfy { one in outlines.allSatisfy { one.conflict(with: $0) == nil } })
  }

  @Test(
    "a second history is found from both sides",
    arguments: [[1, 4], [1, 4, 4, 4, 4, 4], [1, 2], [1, 3, 3], [1, 3, 4]] as [[UInt64]])
  func twoHistories(terms: [UInt64]) {
    let (own, other) = (Log([1, 3, 3, 3]).outline(), Log(terms, salt: 1).outline())
    #expect(own.conflict(with: other) != nil && other.conflict(with: own) != nil)
  }

  @Test("a lone voter can't stop a node of three, however often it tries, but two voters can")
  func majority() {
    var watch = HistoryConflictDetector()
    watch.record.fingerprints = Log([1, 2, 2]).outline()
    func hear(_ peer: UInt64, voters: Int, stoppedAt: LogIndex? = nil, denied: EntryID? = nil) {
      let record = StoredLogHistory(fingerprints: Log([1, 3]).outline(), stoppedAt: stoppedAt)
      watch.compare(
        LogHistoryHandshake(record: record, voters: voters, denied: denied), from: NodeID(peer), boot: 1,
        written: nil, voters: 3,
        now: .zero, until: Ticks(9))
    }
    for _ in 0..<3 { hear(2, voters: 1, denied: EntryID(term: Term(2), index: LogIndex(3))) }
    hear(4, voters: 0)
    hear(5, voters: 3, stoppedAt: LogIndex(2))
    #expect(!watch.isStopped && watch.shuns(NodeID(2), boot: 1) && !watch.shuns(NodeID(2), boot: 2))
    hear(3, voters: 3)
    #expect(watch.isStopped)
  }

  @Test("a note has the latest terms, and is rejected if it is cut or has a false length")
  func coding() throws {
    #expect(Log(Array(1...70)).outline().spans.map(\.term.rawValue) == Array(7...70))
    let record = StoredLogHistory(fingerprints: Log([1, 2, 2]).outline(), stoppedAt: LogIndex(2))
    let note = LogHistoryHandshake(record: record, voters: 3, denied: .zero)
    let bytes = note.encoded()
    #expect(try LogHistoryHandshake(decoding: bytes) == note)
    for wrong in bytes.indices.map({ Bytes(bytes[..<$0]) }) + [[200] + Bytes(bytes[1...])] {
      #expect(throws: MalformedBytes.self) { try LogHistoryHandshake(decoding: wrong) }
    }
  }

  @Test("restarts and late hellos are no second identity, but processes that take turns are")
  func twoProcesses() {
    var foreignNodes = ForeignNodes(ReplicaOptions().transport)
    let member = Member(id: NodeID(1), address: "a:1", store: .durable)
    func calls(_ boots: [UInt64]) -> [String?] {
      boots.compactMap { foreignNodes.noteCall(of: member, from: ($0, $0 == 9 ? "b:1" : "a:1"), now: 0) }.map(
        \.node)
    }
    #expect(calls([1, 1, 2, 1, 2, 3, 2, 3, 4, 3, 4, 5, 4, 5]).isEmpty)
    #expect(calls([9, 5, 9, 5, 9, 5, 9, 5]) == ["b:1"])
  }
}
