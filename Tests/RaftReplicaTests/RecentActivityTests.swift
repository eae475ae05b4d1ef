import RaftCore
import RaftJSON
import Testing

@testable import RaftReplica

@Suite("A node's memory of the recent past")
struct RecentActivityTests {
  private func change(_ revision: UInt64, _ kind: AuditEvent.Kind = .flush) -> AuditEvent {
    AuditEvent(kind, "did", revision: revision, time: 0)
  }

  @Test("a change gets its address, whether that comes early, late, or too late")
  func addresses() {
    var (ledger, entries) = (AuditEventAddressJoiner(), [RecentEventJournal.Entry]())
    ledger.expect(1, from: "a")
    for revision: UInt64 in 1...3 { entries += ledger.add(change(revision), at: 0) }
    entries += ledger.advance(to: 999).entries
    for revision: UInt64 in [9, 2, 2] { entries += ledger.resolve(revision, from: "b") }
    entries += ledger.advance(to: 1_000).entries
    entries += ledger.resolve(3, from: "c")
    let expected = [("a", 1), ("b", 2), ("unknown", 3), ("c", 3)].map { "did, address \($0), revision \($1)" }
    #expect(entries.map(\.text) == expected)
  }

  @Test("a flood of flushes is bounded, and hides neither a change of users nor an election")
  func flood() {
    var ledger = AuditEventAddressJoiner()
    let journal = RecentEventJournal()
    journal.add(.leaderChanged(address: "a", term: .zero), at: 0)
    journal.add(.violation(from: "client", reason: ""), at: 0)
    for revision: UInt64 in 1...1_000 {
      _ = ledger.add(change(revision, revision == 900 ? .users : .flush), at: 0)
      journal.add(RecentEventJournal.Entry(change(revision), from: nil))
      journal.add(.diskAlmostFull(freeBytes: revision << 20), at: 0)
    }
    let (entries, omitted) = ledger.advance(to: .max)
    #expect([entries.count, omitted, journal.entries.count] == [51, 949, 52])
    #expect(entries.last?.kind == .users)
  }

  @Test("the timeline keeps an hour, adds up the nodes, and has gaps for a member that is gone")
  func timeline() {
    var timeline = ClusterMetricsHistory()
    let traffic = ClientTraffic(writes: 3, reads: .max, writeMicroseconds: 7, readMicroseconds: nil)
    for second: UInt64 in 0..<4_000 {
      let members = second < 3_990 ? [ClusterMetricsHistory.MemberSample(address: "a", freeBytes: 5)] : []
      timeline.record([traffic, traffic], members, dataBytes: 1, at: second * 1_000)
    }
    let json = timeline.json(of: ["a"], at: 4_000_000)
    #expect(json["writes"] == .array(Array(repeating: .number("6.0"), count: 360)))
    let free: [JSONValue] = json["nodes"]?.elements?.first?["disk_free"]?.elements ?? []
    #expect(Array(free.suffix(2)) == [.number("5"), .null])
  }
}
