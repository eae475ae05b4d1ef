import RaftCore
import RaftTestSupport
import Testing

@testable import RaftTransport

@Suite("Waiting handshakes", .realTime)
struct TLSHandshakeQueueTests {
  /// A client that keeps starting handshakes, with thousands of them waiting.
  ///
  /// `@unchecked Sendable`: confined to the loop of its queue.
  private final class Stranger: @unchecked Sendable {
    let queue: TLSHandshakeQueue
    let context: TLSContext
    let urgency: TLSHandshakeQueue.Priority
    var isOver = false

    init(_ queue: TLSHandshakeQueue, _ context: TLSContext, _ urgency: TLSHandshakeQueue.Priority) {
      (self.queue, self.context, self.urgency) = (queue, context, urgency)
      for _ in 0..<(TLSHandshakeQueue.waitingMax + 512) { begin() }
    }

    private func begin() {
      queue.shakeHands(TLSSession(context, .accepting), with: [], urgency, from: 1) { [self] _ in
        if !isOver { begin() }
      }
    }
  }

  @Test(
    "get their turn even if a stranger starts one after another, whatever identity it claims",
    arguments: TLSHandshakeQueue.Priority.allCases.dropFirst(),
    TLSHandshakeQueue.Priority.allCases.dropFirst())
  func flood(of urgency: TLSHandshakeQueue.Priority, against other: TLSHandshakeQueue.Priority) async throws {
    let loop = EventLoop()
    let context = try ClusterKey().context(hosts: [])
    let isDone = await withCheckedContinuation { continuation in
      loop.run {
        let queue = TLSHandshakeQueue(loop: loop)
        let stranger = Stranger(queue, context, urgency)
        queue.shakeHands(TLSSession(context, .accepting), with: [], other, from: 2) { isDone in
          stranger.isOver = true
          continuation.resume(returning: isDone)
        }
      }
    }
    #expect(isDone)
  }

  @Test("of a fleet behind one address all get their turn", .tags(.slow))
  func fleet() async throws {
    let loop = EventLoop()
    let context = try ClusterKey().context(hosts: [])
    let abandoned: Int = await withCheckedContinuation { continuation in
      loop.run {
        let queue = TLSHandshakeQueue(loop: loop)
        var results: [Bool] = []
        for _ in 0..<2_000 {
          queue.shakeHands(TLSSession(context, .accepting), with: [], .client, from: 1) { isDone in
            results.append(isDone)
            if results.count == 2_000 { continuation.resume(returning: results.count { !$0 }) }
          }
        }
      }
    }
    #expect(abandoned == 0)
  }
}
