import RaftCore
import RaftServer
import RaftTestSupport
import Testing

@testable import RaftReplicaSupport

@Suite("Timers and outboxes after a restore")
struct QueueRestoreTests {
  /// Delivers until an event has arrived, and returns all entries up to it.
  private func entries(of replica: CodableReplica<Depot>, through event: String) async -> [Outbox<String>
    .Entry]
  {
    let (stream, sink) = AsyncStream.makeStream(of: Outbox<String>.Entry.self)
    let worker = Task {
      try await replica.deliver(\.events) { batch in for entry in batch { sink.yield(entry) } }.work()
    }
    defer { worker.cancel() }
    var entries: [Outbox<String>.Entry] = []
    for await entry in stream {
      entries.append(entry)
      if entry.event == event { break }
    }
    return entries
  }

  @Test(
    "waiting events keep their IDs, new ones get others, and waiting timers run", .long,
    arguments: [false, true])
  func restore(isOnDisk: Bool) async throws {
    let (folder, address) = (try TemporaryDirectory(), try reservedAddress())
    defer { folder.remove() }
    func start(_ name: String) async throws -> CodableReplica<Depot> {
      let path = "\(folder.path)/\(name)"
      let replica = try await Replica.start(
        Depot(), at: address, store: isOnDisk ? .database(path) : .folder(path))
      try await replica.ready()
      return replica
    }
    var histories: [[Outbox<String>.Entry]] = []
    for name in ["old", "new"] {
      let replica = try await start(name)
      if name == "old" {
        // The full outbox holds the timer back.
        try await replica.propose(Depot.Limit(count: 1))
        try await replica.propose(Depot.Post(texts: ["saved"]))
        try await replica.propose(Depot.Hold(numbers: 0..<1, milliseconds: 0))
        try await replica.saveSnapshot(to: "\(folder.path)/saved")
        try await Replica.restore(
          Depot(), from: "\(folder.path)/saved", into: "\(folder.path)/new", at: address)
      }
      histories.append(await entries(of: replica, through: "lapsed 0"))
      await replica.stop()
    }
    #expect(histories.map { $0.map(\.event) } == [["saved", "lapsed 0"], ["saved", "lapsed 0"]])
    #expect(histories[0][0].id == histories[1][0].id && histories[0][1].id < histories[1][1].id)
  }
}
