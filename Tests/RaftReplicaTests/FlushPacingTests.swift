import RaftCore
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("The pace of flushes")
struct FlushPacingTests {
  private let pacing = FlushPacing(earlyBytes: 16, savesWrites: true)

  @Test("flushes grow with the data", arguments: [(0, 16), (64, 16), (400, 100)])
  func growth(data: Int, flushed: Int) {
    #expect(pacing.isEnough(changes: flushed, records: 1, data: data))
    #expect(!pacing.isEnough(changes: flushed - 1, records: 1, data: data))
  }

  @Test(
    "a larger buffer holds only as many records as a restart reads quickly",
    arguments: [(512, 100_000), (1_024, 131_072), (1 << 20, 170_000)])
  func records(mebibytes: Int, count: Int) {
    #expect(pacing.isEnough(changes: 16, records: count, data: mebibytes << 20))
    #expect(!pacing.isEnough(changes: 16, records: count - 1, data: mebibytes << 20))
    #expect(!pacing.isEnough(changes: 15, records: count, data: mebibytes << 20))
  }

  @Test("changes that replace each other wait, unless a restart would have to read too many")
  func overwritten() {
    #expect(pacing.isEnough(changes: 30, records: 1, data: 30, logged: 40))
    #expect(!pacing.isEnough(changes: 29, records: 1, data: 30, logged: 40))
    #expect(pacing.isEnough(changes: 29, records: 100_000, data: 30, logged: 40))
  }

  @Test("an embedded replica fills the buffer that it was given")
  func embedded() {
    #expect(!ReplicaOptions().flushes.isEnough(changes: 1 << 30, records: 1 << 20, data: 0))
  }

  @Test(
    "a node that is up to eight times slower flushes after the same work",
    arguments: [(1, 3_500), (2, 3_500), (8, 3_500), (80, 350)] as [(UInt64, UInt64)])
  func slowNode(slowness: UInt64, work: UInt64) {
    var (clock, used, counted) = (ApplyCPUTimer(), UInt64(0), UInt64(0))
    while !pacing.isCostly(milliseconds: Int(counted)), used < 10_000 {
      used += 2
      counted += clock.count(2 * slowness) { used }
    }
    #expect(used == work)
  }

  @Test(
    "members with large buffers flush in turns, and never late",
    arguments: [(1 << 30, [200, 191, 182]), (Int.max, [200, 200, 200])])
  func turns(earlyBytes: Int, distances: [Int]) throws {
    var options = ReplicaOptions()
    (options.flushes.earlyBytes, options.snapshotEntries) = (earlyBytes, 200)
    var network = try DriverNetwork(3, options: options)
    let leader = try network.elect()
    var flushes = [[Int]](repeating: [], count: 3)
    for place in 0..<3 { network.drivers[place].core.disk.flushed = .zero }
    for _ in 0..<410 {
      _ = network.add(1, at: leader)
      try network.run(ticks: 2)
      for place in 0..<3 where network.drivers[place].core.disk.isFlushing {
        let applied = network.drivers[place].appliedIndex
        network.drivers[place].core.didFlush(through: applied)
        flushes[place].append(Int(applied.rawValue))
      }
    }
    #expect(flushes.map { $0[1] - $0[0] } == distances)
  }

  @Test("the thread's other work doesn't count, nor does the time of another thread")
  func otherWork() {
    var clock = ApplyCPUTimer()
    let counted = [9_000, 20].map { (used: UInt64) in clock.count(100) { used } }
    #expect(counted == [100, 100])
  }
}
