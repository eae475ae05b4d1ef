import RaftCore
import RaftStore
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplica

@Suite("The queues of the store's tasks", .realTime, .timeLimit(.minutes(1)))
struct DiskQueueTests {
  @Test(
    "closing waits for a snapshot that is on its way from queue to queue, because its draft holds the folder")
  func closing() async {
    let loop = EventLoop(label: "test")
    for _ in 0..<20 {
      let disk = DiskQueue(MemoryLogStore(), isDetached: true, loop: loop, checks: nil)
      let (events, report) = AsyncStream.makeStream(of: String.self)
      loop.async {
        disk.hold { _ throws(StoreError) in
          throw .failed("the node stops")
        } then: { _ in
          report.yield("snapshot")
        }
        disk.close(writing: nil) {
          report.yield("closed")
          report.finish()
        }
      }
      #expect(await events.reduce(into: []) { $0.append($1) } == ["snapshot", "closed"])
    }
  }
}
