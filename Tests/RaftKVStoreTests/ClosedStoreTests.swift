import RaftKV
import RaftTestSupport
import RaftTransport
import Testing

@Suite("An embedded store that is closed", .realTime)
struct ClosedStoreTests {
  @Test("releases its replica and its threads", arguments: [false, true])
  func released(servingClients: Bool) async throws {
    weak var replica: KeyValueReplica?
    weak var loop: EventLoop?
    do {
      let store = try await KeyValueStore.start(
        at: reservedAddress(), store: .memory(), servingClients: servingClients)
      (replica, loop) = (store.replica, store.replica?.loop)
      #expect(try await store.get("a", as: Int.self) == nil)
      try await store.withLock("lock") { _ in }
      await store.close()
    }
    try eventually("the replica is released", within: 10, holds: { replica == nil })
    try eventually("its loop has ended", within: 10, holds: { loop == nil })
  }
}
