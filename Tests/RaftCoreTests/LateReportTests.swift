import RaftCore
import Testing

/// A follower. The test acts as its leader, and decides when its driver reports.
private struct SlowNode {
  let configuration: IndexedConfiguration
  var node: RaftNode<String>
  var outputs = Outputs()
  private let leader = NodeID(1)
  private let term = Term(5)

  /// Starts with ten entries after the first one, all committed and applied.
  init() throws {
    let members = (1...3 as ClosedRange<UInt64>).map {
      Member(id: NodeID($0), address: "n\($0)", store: .durable)
    }
    let founding = try Configuration(voters: members)
    configuration = IndexedConfiguration(index: LogIndex(1), configuration: founding)
    node = try RaftNode(id: NodeID(3), recovered: .founding(founding), seed: 1)
    append(10, after: EntryID(term: Term(1), index: LogIndex(1)))
    apply()
  }

  mutating func append(_ count: UInt64, after previous: EntryID) {
    let entries = (1...count).map { offset in
      Entry(
        id: EntryID(term: term, index: previous.index.advanced(by: Int(offset))),
        content: EntryContent<String>.payload("\(offset)"), bytes: 1)
    }
    let request = AppendEntries(
      previous: previous, entriesTerm: term, count: UInt32(count),
      commitIndex: previous.index.advanced(by: Int(count)))
    node.step(
      Message(from: leader, to: node.id, term: term, body: .appendEntries(request)), entries: entries,
      into: &outputs)
    persist()
  }

  mutating func persist() {
    while let write = node.takeWrite() { node.didPersist(write.assumeDurable(), into: &outputs) }
  }

  mutating func apply() {
    while let range = node.takeCommitted(bytesMax: 1000) { node.didApply(through: range.through) }
  }

  /// A snapshot of twenty bytes.
  func snapshot(_ index: UInt64, fingerprint: UInt64) -> Snapshot {
    Snapshot(
      last: EntryID(term: term, index: LogIndex(index)), configuration: configuration, bytes: 20,
      fingerprint: fingerprint)
  }

  /// The leader sends ten bytes of a snapshot. Returns the chunks to store.
  mutating func receive(_ snapshot: Snapshot, from offset: UInt64) -> [InstallSnapshot] {
    outputs.removeAll()
    let piece = InstallSnapshot(of: snapshot, offset: offset, count: 10)
    node.step(
      Message(from: leader, to: node.id, term: term, body: .installSnapshot(piece)),
      configuration: snapshot.configuration, into: &outputs)
    return outputs.chunks
  }

  mutating func stored(_ snapshot: Snapshot, through offset: UInt64) {
    node.didStoreChunk(fingerprint: snapshot.fingerprint, through: offset, into: &outputs)
  }
}

@Suite("Late and repeated reports")
struct LateReportTests {
  @Test("of a chunk: it is stored once, and a chunk of a finished transfer counts for nothing")
  func pieces() throws {
    var slow = try SlowNode()
    let (old, new) = (slow.snapshot(100, fingerprint: 7), slow.snapshot(200, fingerprint: 8))
    #expect(slow.receive(old, from: 0).count == 1)
    #expect(slow.receive(old, from: 0).isEmpty, "it is being stored")
    slow.stored(old, through: 10)
    slow.stored(old, through: 10)
    #expect(slow.node.status.receivedSnapshotBytes == 10)
    #expect(slow.receive(old, from: 10).count == 1)
    // Before that chunk is stored, a newer snapshot replaces the old one.
    #expect(slow.receive(new, from: 0).map(\.fingerprint) == [8])
    #expect(slow.outputs.discardedSnapshots == [old])
    slow.stored(old, through: 20)
    slow.node.didFailToStore(fingerprint: 7, into: &slow.outputs)
    #expect(slow.node.status.receivedSnapshotBytes == 0)
    #expect(!slow.node.hasUnsavedChanges, "nothing is installed")
    slow.stored(new, through: 10)
    #expect(slow.receive(new, from: 10).count == 1)
    slow.stored(new, through: 20)
    slow.persist()
    #expect(slow.node.appliedIndex == LogIndex(200))
    slow.stored(new, through: 20)
    slow.node.didFailToStore(fingerprint: 8, into: &slow.outputs)
    #expect(slow.node.appliedIndex == LogIndex(200))
    #expect(!slow.node.hasUnsavedChanges)
  }

  @Test(
    "of the last chunk: the log has caught up, so the snapshot is abandoned and not installed")
  func lastChunk() throws {
    var slow = try SlowNode()
    let snapshot = slow.snapshot(50, fingerprint: 7)
    #expect(slow.receive(snapshot, from: 0).count == 1)
    slow.stored(snapshot, through: 10)
    #expect(slow.receive(snapshot, from: 10).count == 1)
    slow.append(90, after: slow.node.lastEntry)
    slow.apply()
    slow.outputs.removeAll()
    slow.stored(snapshot, through: 20)
    #expect(slow.outputs.discardedSnapshots == [snapshot], "that is said when the piece is reported")
    #expect(slow.node.baseIndex == .zero)
    #expect(slow.node.appliedIndex == LogIndex(101))
  }

  @Test(
    "of a snapshot: it is ignored if it is older than the newest or the installed one")
  func snapshots() throws {
    var slow = try SlowNode()
    slow.node.didTakeSnapshot(slow.snapshot(9, fingerprint: 9), into: &slow.outputs)
    slow.node.didTakeSnapshot(slow.snapshot(5, fingerprint: 5), into: &slow.outputs)
    #expect(slow.node.status.snapshot?.fingerprint == 9)
    let sent = slow.snapshot(100, fingerprint: 7)
    for offset in [0, 10] as [UInt64] {
      #expect(slow.receive(sent, from: offset).count == 1)
      slow.stored(sent, through: offset + 10)
    }
    // The log now starts where the incoming snapshot ends, but the state machine isn't there yet.
    slow.node.didTakeSnapshot(slow.snapshot(10, fingerprint: 10), into: &slow.outputs)
    slow.persist()
    slow.node.didTakeSnapshot(sent, into: &slow.outputs)
    slow.node.didTakeSnapshot(slow.snapshot(11, fingerprint: 11), into: &slow.outputs)
    #expect(slow.node.status.snapshot == sent)
    #expect(slow.node.compact(through: LogIndex(11)) == LogIndex(100))
  }

  @Test("of a snapshot whose last entry is compacted away: it cannot be sent, and does no harm")
  func snapshotBehindTheLog() throws {
    var slow = try SlowNode()
    slow.node.compact(through: LogIndex(10))
    slow.node.didTakeSnapshot(slow.snapshot(9, fingerprint: 9), into: &slow.outputs)
    slow.node.didTakeSnapshot(slow.snapshot(11, fingerprint: 11), into: &slow.outputs)
    #expect(slow.node.status.snapshot?.fingerprint == 11)
  }
}
