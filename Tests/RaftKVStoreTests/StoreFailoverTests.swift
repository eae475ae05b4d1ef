import RaftCore
import RaftKV
import RaftTestSupport
import RaftTransport
import Synchronization
import Testing

/// A node whose connections misbehave when a client sends a write, or a Redis command for the key `faulty`.
private final class FaultyNode: Sendable {
  enum Fault: Sendable {
    /// The node runs the write, and the connection breaks before the answer.
    case losesAnswer
    /// The write never reaches the node, and the connection stays silent.
    case swallows
  }

  private final class Interceptor: StreamHandler {
    let inner: any StreamHandler
    let node: FaultyNode
    var isSilent = false

    init(_ inner: any StreamHandler, of node: FaultyNode) { (self.inner, self.node) = (inner, node) }

    func received(_ bytes: Bytes, on connection: StreamConnection) {
      guard !isSilent else { return }
      let isWrite =
        bytes.starts(with: #"{"type":"batch""#.utf8) || bytes.suffix(8).elementsEqual("faulty\r\n".utf8)
      let fault = isWrite ? node.faults.withLock { $0.isEmpty ? nil : $0.removeFirst() } : nil
      isSilent = fault == .swallows
      if !isSilent { inner.received(bytes, on: connection) }
      if fault == .losesAnswer { connection.close() }
      if fault != nil { node.strike.yield() }
    }

    func drained(_ connection: StreamConnection) { inner.drained(connection) }
    func closed(_ connection: StreamConnection, reason: String) { inner.closed(connection, reason: reason) }
  }

  /// The fate of the next writes.
  let faults = Mutex<[Fault]>([])
  /// One element for each fault that has occurred.
  let strikes: AsyncStream<Void>
  private let strike: AsyncStream<Void>.Continuation

  private init() { (strikes, strike) = AsyncStream.makeStream(of: Void.self) }

  /// Runs `body` with a way to connect to such a node. The first address of each store is dead.
  static func run(
    sessionsMax: Int = 100, failoverTimeout: Duration = .seconds(3_600),
    _ body: (FaultyNode, () async throws -> KeyValueStore) async throws -> Void
  ) async throws {
    let (node, dead, port, clients) = (FaultyNode(), try ReservedPort(), try ReservedPort(), try ClientPort())
    var options = KeyValueStore.Options.patient
    (options.replica.sessionsMax, options.failoverTimeout) = (sessionsMax, failoverTimeout)
    let replica = try await Replica.start(
      KeyValueMachine(), at: port.address, store: .memory(), options: options.replica
    ) {
      clients.accept($0, $1, $2).map { Interceptor($0, of: node) }
    }
    do {
      try await body(node) {
        try await KeyValueStore.connect(to: [dead.address, port.address], options: options)
      }
    } catch {
      Issue.record(error)
    }
    await replica.stop()
  }
}

@Suite("A KeyValueStore whose connections fail", .realTime, .timeLimit(.minutes(2)))
struct StoreFailoverTests {
  @Test("a write whose answer is lost is applied once, and reports its first outcome")
  func lostAnswers() async throws {
    try await FaultyNode.run { node, connect in
      let store = try await connect()
      node.faults.withLock { $0 = [.losesAnswer, .losesAnswer] }
      #expect(try await store.increment("n") == 1)
      node.faults.withLock { $0 = [.losesAnswer] }
      try await store.put(1, for: "k", if: .absent)
      node.faults.withLock { $0 = [.losesAnswer] }
      let refused = try await expectFailure(.conditionFailed) {
        try await store.put(2, for: "k", if: .absent)
      }
      #expect(!refused.mayHaveBeenApplied && node.faults.withLock { $0.isEmpty })
      #expect(try await store.get("n", as: Int.self) == 1)
    }
  }

  @Test("after a lost reply, a Redis command is repeated only if it is a read")
  func lostReplies() async throws {
    try await FaultyNode.run { node, connect in
      let store = try await connect()
      let watch = try await store.watch("faulty", as: Int.self).started()
      node.faults.withLock { $0 = [.losesAnswer, .losesAnswer] }
      let error = try await expectFailure(.outcomeUnknown) { try await store.command(["INCR", "faulty"]) }
      _ = try await watch.collected(1)
      let reply = try await store.command(["GET", "faulty"])
      #expect(error.mayHaveBeenApplied && reply == .bulk("1") && node.faults.withLock { $0.isEmpty })
    }
  }

  @Test("a silent connection is given up")
  func silence() async throws {
    try await FaultyNode.run(failoverTimeout: .milliseconds(50)) { node, connect in
      node.faults.withLock { $0 = [.swallows] }
      let store = try await connect()
      #expect(try await store.increment("n") == 1)
      #expect(node.faults.withLock { $0.isEmpty })
    }
  }

  @Test("an unanswered write holds up no read, and its cancellation says that it may have been applied")
  func cancellation() async throws {
    try await FaultyNode.run { node, connect in
      let store = try await connect()
      node.faults.withLock { $0 = [.swallows] }
      let write = Task { try await store.put(1, for: "k") }
      _ = try await node.strikes.collected(1)
      #expect(try await store.get("k", as: Int.self) == nil)
      write.cancel()
      let error = try await expectFailure(.cancelled) { try await write.value }
      #expect(error.description == #""k": the task was cancelled (the write may have been applied)"#)
      await store.close()
    }
  }

  @Test("a session that the cluster has dropped is replaced")
  func droppedSession() async throws {
    try await FaultyNode.run(sessionsMax: 1) { _, connect in
      let stores = [try await connect(), try await connect()]
      for sum in 1...6 { #expect(try await stores[sum % 2].increment("n") == Int64(sum)) }
    }
  }

  @Test("a write in doubt isn't repeated in a new session")
  func droppedSessionInDoubt() async throws {
    try await FaultyNode.run(sessionsMax: 1) { node, connect in
      let (first, second) = (try await connect(), try await connect())
      try await first.increment("n")
      try await second.increment("n")
      node.faults.withLock { $0 = [.losesAnswer] }
      #expect(try await expectFailure(.sessionExpired) { try await first.increment("n") }.mayHaveBeenApplied)
      #expect(try await first.increment("n") == 3)
    }
  }

  @Test("a timeout names the last obstacle")
  func nobodyThere() async throws {
    let port = try ReservedPort()
    var options = KeyValueStore.Options()
    options.timeout = .milliseconds(500)
    let error = try await expectFailure(.timedOut) {
      try await KeyValueStore.connect(to: [port.address], options: options)
    }
    #expect(error.message.contains(port.address) && error.message.contains("refused"), "\(error)")
  }
}
