import RaftReplica
import RaftTestCluster
import Synchronization
import Testing

@testable import RaftReplicaSupport

@Suite("Observers of a replica, and work on the leader")
struct ObserverTests {
  @Test("every observer sees every command of any node, and one that leaves disturbs no other")
  func changes() async throws {
    try await TestCluster.run(Ledger()) { cluster in
      let replicas = cluster.indices.map { cluster[$0] }
      let streams = [replicas[0].changes(), replicas[0].changes(), replicas[2].changes()]
      let leaving = Task(executorPreference: cluster.executor) { [stream = replicas[0].changes()] in
        for try await _ in stream {}
      }
      leaving.cancel()
      let commands: [Ledger.Command] = [.add("a"), .add("b"), .clear]
      for (replica, command) in zip(replicas, commands) { try await replica.propose(command) }
      for replica in replicas { #expect(try await replica.read { $0.words } == []) }
      let events = [replicas[0].events(), replicas[0].events()]
      for replica in replicas { await replica.stop(timeout: .milliseconds(100)) }
      var revisions: Set<[UInt64]> = []
      for stream in streams {
        let seen = try await stream.reduce(into: []) { $0.append($1) }
        #expect(seen.map(\.command) == commands && seen.map(\.outcome) == [1, 2, nil])
        revisions.insert(seen.map(\.revision))
      }
      #expect(revisions.count == 1)
      for stream in events { #expect(await stream.contains(.stopped)) }
    }
  }

  @Test("an observer that falls behind gets what it holds, then an error, and can start over without a gap")
  func fallingBehind() async throws {
    try await TestCluster.run(Ledger(), nodes: 1) { cluster in
      let replica = cluster[0]
      var slow = replica.changes(buffering: 2).makeAsyncIterator()
      for word in ["a", "b", "c"] { try await replica.propose(.add(word)) }
      #expect(try await slow.next()?.outcome == 1)
      #expect(try await slow.next()?.outcome == 2)
      await #expect(throws: ChangesMissed.fellBehind) { try await slow.next() }

      let writer = Task(executorPreference: cluster.executor) {
        for _ in 0..<200 { try await replica.propose(.add("d")) }
      }
      let (count, changes) = try await replica.follow { $0.words.count }
      try await writer.value
      await replica.stop()
      #expect(try await changes.reduce(into: []) { $0.append($1.outcome) } == (count..<203).map { $0 + 1 })
    }
  }

  @Test("a snapshot ends a sequence of changes instead of leaving a gap")
  func snapshot() async throws {
    var options = ReplicaOptions()
    (options.retainedEntries, options.logEntriesMax, options.snapshotEntries) = (0, 20, 20)
    try await TestCluster.run(Ledger(), options: options) { cluster in
      var changes = cluster[2].changes().makeAsyncIterator()
      cluster.partition([2])
      // Once the connections have broken, no entry waits in them.
      try await cluster.advance(by: .seconds(15))
      for _ in 0..<100 { try await cluster[0].propose(.add("a")) }
      cluster.heal()
      await #expect(throws: ChangesMissed.snapshot) { try await changes.next() }
      // Without a type from its context, the answer must still have that of the closure.
      let count = try await cluster[2].read { $0.words.count }
      #expect(count + 1 == 101)
    }
  }

  @Test("work moves with the leadership, is cancelled behind it, and its tokens rise")
  func whileLeader() async throws {
    try await TestCluster.run(Ledger()) { cluster in
      let replicas = cluster.indices.map { cluster[$0] }
      let (starts, started) = AsyncStream.makeStream(of: (position: Int, token: UInt64).self)
      let (ends, ended) = AsyncStream.makeStream(of: UInt64.self)
      let workers = replicas.enumerated().map { position, replica in
        let worker = replica.whileLeader { token in
          defer { ended.yield(token) }
          started.yield((position, token))
          try await cluster.clock.sleep(for: .seconds(3_600))
        }
        return Task(executorPreference: cluster.executor) { try await worker.work() }
      }
      var (nextStart, nextEnd) = (starts.makeAsyncIterator(), ends.makeAsyncIterator())
      let first = try #require(await nextStart.next())
      await replicas[first.position].stop()
      try await workers[first.position].value
      #expect(await nextEnd.next() == first.token)
      let second = try #require(await nextStart.next())
      #expect(second.token > first.token && second.position != first.position)
      // Without a majority, the leader steps down while its replica goes on.
      await replicas[3 - first.position - second.position].stop()
      #expect(await nextEnd.next() == second.token)
      for worker in workers {
        worker.cancel()
        try await worker.value
      }
      await replicas[second.position].stop()
    }
  }

  @Test("work that falls behind the changes starts again, and a notice says why")
  func missedChanges() async throws {
    try await TestCluster.run(Ledger(), nodes: 1) { cluster in
      let replica = cluster[0]
      try await replica.whileLeader { _ in
        let (count, changes) = try await replica.follow(buffering: 2) { $0.words.count }
        guard count == 0 else { return await replica.stop() }
        for _ in 0..<3 { try await replica.propose(.add("a")) }
        for try await _ in changes {}
      }.work()
      let notice = await replica.checkNotices.first { $0.kind == .workerRestarted }
      #expect(notice?.description.hasSuffix("in 50 ms: \(ChangesMissed.fellBehind)") == true)
    }
  }

  @Test("work starts again after each passing error, with growing pauses, until one is a mistake")
  func passingErrors() async throws {
    let errors = Mutex<[any Error]>([
      ReplicaError.unknown(.deadline), ReplicaError.notExecuted(.busy), ChangesMissed.snapshot,
      IdempotencyKeyError.tooManyKeys, MembershipError.waiting(reason: ""), IdempotencyKeyError.reused,
    ])
    try await TestCluster.run(Ledger(), nodes: 1) { cluster in
      let worker = cluster[0].whileLeader { _ in throw errors.withLock { $0.removeFirst() } }
      let start = cluster.clock.now
      await #expect(throws: IdempotencyKeyError.reused) { try await worker.work() }
      #expect(start.duration(to: cluster.clock.now) >= .milliseconds(50 + 100 + 200 + 400 + 800))
    }
  }

  @Test("the error of work that still leads reaches the caller")
  func failingWork() async throws {
    struct Broken: Error {}
    try await TestCluster.run(Ledger(), nodes: 1) { cluster in
      let replica = cluster[0]
      await #expect(throws: Broken.self) { try await replica.whileLeader { _ in throw Broken() }.work() }
      await replica.stop()
    }
  }
}
