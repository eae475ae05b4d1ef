import Dispatch
import RaftReplica
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplicaSupport

@Suite("Cancelled calls", .realTime, .timeLimit(.minutes(1)))
struct CancellationTests {
  /// Options under which a call that ignored its cancellation would outlast the test.
  private var patient: ReplicaOptions {
    var options = ReplicaOptions.steady
    (options.requestTimeout, options.transferTimeout) = (.seconds(3_600), .seconds(3_600))
    return options
  }

  /// Cancels a call once `isWaiting` holds, and returns its error.
  private func error(
    of call: @escaping @Sendable () async throws -> Void, once isWaiting: () async -> Bool
  ) async -> ReplicaError? {
    let task = Task { try await call() }
    while await !isWaiting() { await Task.yield() }
    task.cancel()
    guard case .failure(let error) = await task.result else { return nil }
    return error as? ReplicaError
  }

  @Test("without a majority, each call ends, and a write that never left the node never runs")
  func withoutMajority() async throws {
    let replicas = try await Ledger.cluster(of: 3, options: patient)
    let last = replicas[0]
    let session = try await last.openSession()
    for replica in replicas.dropFirst() { await replica.stop(timeout: .milliseconds(100)) }
    await awaitStatus(of: last) { $0.leaderAddress == nil }
    let isWriting = { await last.metrics().pendingWrites == 1 }
    #expect(
      await error(of: { try await last.propose(.add("a")) }, once: isWriting) == .notExecuted(.deadline))
    #expect(await last.metrics().pendingWrites == 0)
    #expect(
      await error(of: { try await session.propose(.add("b"), attempts: 1_000) }, once: isWriting)
        == .notExecuted(.deadline))
    for turns in [0, 20] {
      var left = 0
      let isLater = { () async -> Bool in
        _ = await last.status()
        left += 1
        return left > turns
      }
      #expect(
        await error(of: { _ = try await last.read { $0.words } }, once: isLater) == .notExecuted(.deadline))
      left = 0
      #expect(await error(of: { try await last.ready() }, once: isLater) == .notExecuted(.deadline))
    }
    await #expect(throws: ReplicaError.notExecuted(.deadline)) {
      try await last.ready(timeout: .milliseconds(1))
    }
    // It would wait for an hour if a cancelled request were still pending.
    await last.stop()
  }

  @Test("a write that the leader holds may have run, and a cancelled stop doesn't wait for it", .tags(.slow))
  func sentWrite() async throws {
    var options = patient
    options.electionTimeout = .seconds(2)
    let replicas = try await Ledger.cluster(of: 2, options: options)
    let leader = try #require(replicas.first { $0.isLeader })
    try await leader.propose(.add("a"))
    let stored = leader.currentStatus.lastIndex
    await replicas.first { $0 !== leader }?.stop()
    let failure = await error(
      of: { try await leader.propose(.add("b")) }, once: { leader.currentStatus.lastIndex > stored })
    #expect(failure == .unknown(.deadline) && failure?.mayHaveRun == true)

    let pending = Task { try await leader.propose(.add("c")) }
    while await leader.metrics().pendingWrites == 0 { await Task.yield() }
    let stopping = Task { await leader.stop() }
    stopping.cancel()
    await stopping.value
    await #expect(throws: ReplicaError.self) { try await pending.value }
  }

  @Test("a call ends even while the replica's thread is busy")
  func busyLoop() async throws {
    let replica = try await Ledger.cluster(of: 1, options: patient)[0]
    let release = DispatchSemaphore(value: 0)
    replica.loop.async { release.wait() }
    #expect(
      await error(of: { try await replica.propose(.add("a")) }, once: { true }) == .notExecuted(.deadline))
    release.signal()
    #expect(try await replica.read { $0.words } == [])
    await replica.stop()
  }
}
