import RaftCore
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport
@testable import RaftTransport

@Suite("Entries and nodes of a history that the cluster has left")
struct AbandonedHistoryTests {
  private let stopped = LogHistoryHandshake(record: StoredLogHistory(stoppedAt: LogIndex(1)), voters: 3)

  @Test("a correction of the time ends with its uncommitted entry, even if the log stays shorter")
  func uncommittedCorrection() throws {
    var network = try DriverNetwork(3)
    let former = try network.elect()
    try network.run(ticks: 300)
    let offset = LogToWallClockOffset(milliseconds: 7_200_000)
    for _ in 0..<5 {
      _ = network.drivers[former].core.submit(
        .timeOffset, session: .none, level: FeatureLevel.lowest, version: 1,
        deadline: Deadline(ticks: Ticks(9_000)), encoded: nil, command: { offset.encode(into: &$0) })
      try network.run(ticks: 1) { _, _ in false }
    }
    let end = network.drivers[former].node.lastEntry.index
    try network.restart(former)
    try network.run(ticks: 200) { $0 != former && $1 != former }
    try #require(network.drivers[former].core.time.offset == offset)
    try network.run(ticks: 100)
    #expect(network.drivers[former].appliedIndex < end)
    #expect(network.drivers[former].core.time.offset == .zero)
  }

  @Test("the partial frames of a rival don't keep its follower from campaigning", arguments: [false, true])
  func partialFrames(isRival: Bool) throws {
    var network = try DriverNetwork(3)
    let position = try network.elect()
    let (leader, follower) = (network.drivers[position].id, (position + 1) % 3)
    if isRival { network.drivers[follower].core.compareHistory(with: stopped, of: leader, boot: 7) }
    for _ in 0..<200 {
      network.drivers[follower].core.note(
        PartialFrameArrivalEvent(peer: leader, boot: 7, trafficClass: .consensus, milliseconds: 20))
      try network.run(ticks: 1) { _, _ in false }
    }
    #expect(network.drivers[follower].node.leader == (isRival ? nil : leader))
  }

  @Test("the notes of unknown nodes are kept, within a limit, and count only once they are compared")
  func earlyNotes() throws {
    var network = try DriverNetwork(2)
    network.drivers[0].core.history.record = stopped.record
    network.drivers[0].core.tellHistory(to: NodeID(2))
    try network.serve(0)
    let frame = try #require(network.frames.last { $0.frame.header.kind == .history }).frame
    for id in 10...99 as ClosedRange<UInt64> { network.drivers[1].core.holdHistory(frame, from: NodeID(id)) }
    var history: HistoryConflictDetector { network.drivers[1].core.history }
    #expect(history.early.count == HistoryConflictDetector.earlyMax && !history.isDivided)
    let early = try #require(history.early.last)
    network.drivers[1].core.compareHistory(with: early.note, of: early.node, boot: early.boot)
    #expect(history.shuns(NodeID(99), boot: frame.header.boot) && history.early.last?.node == NodeID(98))
  }

  @Test("the identity that recover gives a node doesn't inherit the record of a conflict")
  func recoveredRecord() throws {
    let folder = try TemporaryDirectory()
    defer { folder.remove() }
    let shelves = ([1, 2] as [UInt64]).compactMap {
      ConsistencyCheckFileStorage(forHistoryIn: folder.path, of: NodeID($0), ClusterID($0))
    }
    try shelves[0].keep(stopped.record.encoded())
    #expect(shelves.map { $0.record() } == [stopped.record.encoded(), nil])
  }
}
