import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftKV

@Suite("Waiting passwords", .realTime)
struct PasswordHashingQueueTests {
  /// Submits a job for each origin in one turn. Returns the positions of those that ran, in their order.
  private func order(of origins: [UInt64?], hungUp: [Int] = [], bytes: Int = 20) async -> [Int] {
    let loop = EventLoop(label: "passwords")
    return await withCheckedContinuation { done in
      loop.async {
        let queue = PasswordHashingQueue()
        var results: [Int?] = []
        for (position, origin) in origins.enumerated() {
          let isAwaited = { !hungUp.contains(position) }
          queue.perform(on: loop, from: origin, bytes: bytes, isAwaited: isAwaited) {
            position
          } then: {
            results.append($0)
            if results.count == origins.count { done.resume(returning: results.compactMap { $0 }) }
          }
        }
      }
    }
  }

  @Test("a fleet behind one address waits, and delays neither another address nor a change of users")
  func fleet() async {
    let order = await order(of: Array(repeating: 1, count: 500) + [2, nil])
    #expect(order == [0, 501, 1, 500] + Array(2..<500))
  }

  @Test("clients that have hung up come last")
  func hungUp() async {
    #expect(await order(of: [1, 1, 1, 1], hungUp: [1, 2]) == [0, 3, 1, 2])
  }

  @Test("a few addresses can't take all places, and long passwords can't take much memory")
  func bounds() async {
    let flood = await order(of: (0...6_000).map { UInt64($0 / 1_200) })
    #expect(flood.contains(6_000) && flood.count < PasswordHashingQueue.placesMax)
    #expect(await order(of: Array(repeating: 1, count: 100), bytes: 1 << 20).count == 17)
  }
}
