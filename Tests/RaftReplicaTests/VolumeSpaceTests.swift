import RaftReplica
import Testing

@Suite("Free space on a node's disk")
struct VolumeSpaceTests {
  @Test("a snapshot leaves enough space for the node to continue")
  func room() {
    let disk = VolumeSpace(freeBytes: 40 << 30, bytes: 1_000 << 30)
    #expect(disk.hasRoom(for: 38 << 30))
    #expect(!disk.hasRoom(for: 39 << 30) && !disk.hasRoom(for: 41 << 30) && !disk.hasRoom(for: .max))
    let full = VolumeSpace(freeBytes: 200 << 20, bytes: 100 << 30)
    #expect(full.isLow && full.hasRoom(for: 60 << 20) && !full.hasRoom(for: 70 << 20))
  }
}
