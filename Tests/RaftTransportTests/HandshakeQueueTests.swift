import RaftCore
import RaftTestSupport
import Testing

@testable import RaftTransport

@Suite("Waiting handshakes", .realTime)
struct HandshakeQueueTests {
  /// A client that keeps starting handshakes, with thousands of them waiting.
  ///
  /// `@unchecked Sendable`: confined to the loop of its queue.
  private final class Stranger: @unchecked Sendable {
    let queue: HandshakeQueue
    let context: TLSContext
    let urgency: HandshakeQueue.Urgency
    var isOver = false

    init(_ queue: HandshakeQueue, _ context: TLSContext, _ urgency: HandshakeQueue.Urgency) {
      (self.queue, self.context, self.urgency) = (queue, context, urgency)
      for _ in 0..<(HandshakeQueue.waitingMax + 512) { begin() }
    }

    private func begin() {
      queue.shakeHands(TLSSession(context, .accepting), with: [], urgency, from: 1) { [self] _ in
        if !isOver { begin() }
      }
    }
  }

  @Test(
    "get their turn even if a stranger starts one after another, whatever identity it claims",
    arguments: HandshakeQueue.Urgency.allCases.dropFirst(), HandshakeQueue.Urgency.allCases.dropFirst())
  func flood(of urgency: HandshakeQueue.Urgency, against other: HandshakeQueue.Urgency) async throws {
    let loop = EventLoop()
    let context = try ClusterKey().context(hosts: [])
    let isDone = await withCheckedContinuation { continuation in
      loop.run {
        let queue = HandshakeQueue(loop: loop)
        let stranger = Stranger(queue, context, urgency)
        queue.shakeHands(TLSSession(context, .accepting), with: [], other, from: 2) { isDone in
          stranger.isOver = true
          continuation.resume(returning: isDone)
        }
      }
    }
    #expect(isDone)
  }

  @Test("of a fleet behind one address all get their turn")
  func fleet() async throws {
    let loop = EventLoop()
    let context = try ClusterKey().context(hosts: [])
    let abandoned: Int = await withCheckedContinuation { continuation in
      loop.run {
        let queue = HandshakeQueue(loop: loop)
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
