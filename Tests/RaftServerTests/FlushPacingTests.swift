import Testing

@testable import RaftServer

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
    var (clock, used, counted) = (ApplyClock(), UInt64(0), UInt64(0))
    while !pacing.isCostly(milliseconds: Int(counted)), used < 10_000 {
      used += 2
      counted += clock.count(2 * slowness) { used }
    }
    #expect(used == work)
  }

  @Test("the thread's other work doesn't count, nor does the time of another thread")
  func otherWork() {
    var clock = ApplyClock()
    let counted = [9_000, 20].map { (used: UInt64) in clock.count(100) { used } }
    #expect(counted == [100, 100])
  }
}
