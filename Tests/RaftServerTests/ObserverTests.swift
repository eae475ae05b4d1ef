import Dispatch
import RaftServer
import RaftTestSupport
import RaftTransport
import Testing

@Suite("Observers of a replica, and work on the leader", .realTime, .timeLimit(.minutes(1)))
struct ObserverTests {
  @Test("every observer sees every command of any node, and one that leaves disturbs no other")
  func changes() async throws {
    let replicas = try await Ledger.cluster(of: 3)
    let streams = [replicas[0].changes(), replicas[0].changes(), replicas[2].changes()]
    let leaving = Task { [stream = replicas[0].changes()] in for try await _ in stream {} }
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

  @Test("an observer that falls behind gets what it holds, then an error, and can start over without a gap")
  func fallingBehind() async throws {
    let replica = try await Ledger.cluster(of: 1)[0]
    var slow = replica.changes(buffering: 2).makeAsyncIterator()
    for word in ["a", "b", "c"] { try await replica.propose(.add(word)) }
    #expect(try await slow.next()?.outcome == 1)
    #expect(try await slow.next()?.outcome == 2)
    await #expect(throws: ChangesMissed.fellBehind) { try await slow.next() }

    let writer = Task { for _ in 0..<200 { try await replica.propose(.add("d")) } }
    let (count, changes) = try await replica.follow { $0.words.count }
    try await writer.value
    await replica.stop()
    #expect(try await changes.reduce(into: []) { $0.append($1.outcome) } == (count..<203).map { $0 + 1 })
  }

  @Test("a snapshot ends a sequence of changes instead of leaving a gap")
  func snapshot() async throws {
    var options = ReplicaOptions.steady
    options.retainedEntries = 0
    let first = try await Ledger.cluster(of: 1, options: options)[0]
    for _ in 0..<300 { try await first.propose(.add("a")) }
    // The snapshot must not arrive before there is an observer.
    let isObserved = DispatchSemaphore(value: 0)
    first.loop.async { isObserved.wait() }
    let second = try await Replica.start(
      Ledger(), at: reservedAddress(), peers: [first.address], options: options)
    var changes = second.changes().makeAsyncIterator()
    isObserved.signal()
    await #expect(throws: ChangesMissed.snapshot) { try await changes.next() }
    try await second.ready()
    // Without a type from its context, the answer must still have that of the closure.
    let count = try await second.read { $0.words.count }
    #expect(count + 1 == 301)
    for replica in [first, second] { await replica.stop(timeout: .milliseconds(100)) }
  }

  @Test("work moves with the leadership, is cancelled behind it, and its tokens rise")
  func whileLeader() async throws {
    let replicas = try await Ledger.cluster(of: 3)
    let (starts, started) = AsyncStream.makeStream(of: (position: Int, token: UInt64).self)
    let (ends, ended) = AsyncStream.makeStream(of: UInt64.self)
    let workers = replicas.enumerated().map { position, replica in
      let worker = replica.whileLeader { token in
        defer { ended.yield(token) }
        started.yield((position, token))
        try await Task.sleep(for: .seconds(3_600))
      }
      return Task { try await worker.work() }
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

  @Test("the error of work that still leads reaches the caller")
  func failingWork() async throws {
    struct Broken: Error {}
    let replica = try await Ledger.cluster(of: 1)[0]
    await #expect(throws: Broken.self) { try await replica.whileLeader { _ in throw Broken() }.work() }
    await replica.stop()
  }
}
