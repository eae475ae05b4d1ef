import Testing

@testable import RaftServer

@Suite("The pace of flushes")
struct FlushPacingTests {
  @Test("flushes grow with the data", arguments: [(0, 16), (64, 16), (400, 100)])
  func growth(data: Int, flushed: Int) {
    #expect(FlushPacing.isEnough(changes: flushed, log: 0, data: data, least: 16))
    #expect(FlushPacing.isEnough(changes: 0, log: 4 * flushed, data: data, least: 16))
    #expect(!FlushPacing.isEnough(changes: flushed - 1, log: 4 * flushed - 1, data: data, least: 16))
  }

  @Test("an embedded replica fills the buffer that it was given")
  func embedded() {
    #expect(
      !FlushPacing.isEnough(changes: 1 << 30, log: 1 << 30, data: 0, least: ReplicaOptions().earlyFlushBytes))
  }

  @Test("a node that is three times slower fills its buffer too, but slow scripts don't")
  func slowNode() {
    for mebibytes in 1...128 {
      #expect(!FlushPacing.isCostly(changes: mebibytes << 20, milliseconds: 3 * 40 * mebibytes))
    }
    #expect(FlushPacing.isCostly(changes: 16 << 20, milliseconds: 4_000))
  }
}
