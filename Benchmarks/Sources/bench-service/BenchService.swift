import Foundation
import RaftReplica
import Synchronization

/// Measures timers, an outbox and a client on clusters of three durable replicas in this process. The optional argument is the number
/// of waiting timers. Docs/reference/benchmarks.md describes the method.
@main
struct BenchService {
  struct Failure: Error, CustomStringConvertible { let description: String }

  let replicas: [CodableReplica<Workshop>]
  var leader: CodableReplica<Workshop> { replicas.first(where: \.isLeader) ?? replicas[0] }

  static func main() async {
    let directory = FileManager.default.temporaryDirectory.appending(path: "bench-service-\(UUID())").path
    var status: Int32 = 0
    do {
      guard let waiting = UInt64(CommandLine.arguments.dropFirst().first ?? "1000000"), waiting % 1_000 == 0
      else { throw Failure(description: "usage: bench-service [TIMERS], a multiple of 1000") }
      try await measure(in: directory, waiting: waiting)
    } catch {
      print("bench-service: \(error)")
      status = 1
    }
    try? FileManager.default.removeItem(atPath: directory)
    exit(status)
  }

  private static func measure(in directory: String, waiting: UInt64) async throws {
    let empty = try await BenchService(in: "\(directory)/empty")
    try await empty.compareClients()
    for callers in [64, 1_024] { try await empty.measureOutbox(callers: callers) }

    let busy = try await BenchService(in: "\(directory)/busy")
    for _ in 0..<waiting / 1_000 {
      try await busy.leader.propose(Schedule(count: 1_000, delay: Workshop.day, spread: Workshop.day))
    }
    let (few, many) = (empty.leader, busy.leader)
    report(
      "a command without timers", waiting: waiting,
      try await Load.compare(
        { _ in try await few.propose(Add(amount: 1)) }, { _ in try await many.propose(Add(amount: 1)) }))
    report(
      "a command that cancels a timer and schedules one", waiting: waiting,
      try await Load.compare(
        { try await few.propose(Rearm(caller: $0)) }, { try await many.propose(Rearm(caller: $0)) }))
    for replica in empty.replicas { await replica.stop() }

    for callers in [0, 64] { try await busy.measureLateness(callers: callers) }
    try await busy.measureBurst(count: waiting / 10)
    for replica in busy.replicas { await replica.stop() }
  }

  private init(in directory: String) async throws {
    var options = ReplicaOptions()
    options.servesClients = true
    var replicas: [CodableReplica<Workshop>] = []
    for number in 0..<3 {
      options.joinAddresses = replicas.prefix(1).map(\.address)
      let replica = try await Replica.start(
        Workshop(), at: "127.0.0.1:0", store: .folder("\(directory)/\(number)"), options: options)
      try await replica.ready()
      replicas.append(replica)
    }
    self.replicas = replicas
    try await Self.wait(for: "three voters") {
      await replicas[0].status().members.count(where: \.isVoter) == 3
    }
  }

  private static func wait(for goal: String, until isReached: () async throws -> Bool) async throws {
    let end = ContinuousClock.now + .seconds(60)
    while try await !isReached() {
      guard .now < end else { throw Failure(description: "waited a minute for \(goal)") }
      try await Task.sleep(for: .milliseconds(2))
    }
  }

  private static func say(_ format: String, _ values: any CVarArg...) {
    FileHandle.standardOutput.write(Data((String(format: format, arguments: values) + "\n").utf8))
  }

  private static func report(_ name: String, waiting: UInt64, _ loads: (none: Load, many: Load)) {
    say(
      "\(name): %.0f/s and %.2f µs of CPU with no timers waiting; %.0f/s and %.2f µs with \(waiting) (%.0f %% of the rate)",
      loads.none.rate, loads.none.microsecondsPerCall, loads.many.rate, loads.many.microsecondsPerCall,
      100 * loads.many.rate / loads.none.rate)
  }

  private func compareClients() async throws {
    let (leader, client) = (leader, try await ReplicaClient<Workshop>(replicas.map(\.address)))
    let (local, remote) = try await Load.compare(
      { _ in try await leader.propose(Add(amount: 1)) }, { _ in try await client.propose(Add(amount: 1)) })
    await client.close()
    Self.say(
      "64 callers: %.0f commands/s at the leader, %.0f through a ReplicaClient (%.0f %%)", local.rate,
      remote.rate,
      100 * remote.rate / local.rate)
  }

  private func measureOutbox(callers: Int) async throws {
    let leader = leader
    let first = try await leader.read { $0.posted }
    let last = Atomic(first)
    let gaps = Atomic(0)
    let worker = leader.deliver(\.events) { batch in
      for entry in batch where last.exchange(entry.event, ordering: .relaxed) != entry.event - 1 {
        gaps.add(1, ordering: .relaxed)
      }
    }
    let delivery = Task { try await worker.work() }
    defer { delivery.cancel() }
    let load = try await Load(callers: callers, for: .seconds(3)) { _ in try await leader.propose(Post()) }
    let delivered = last.load(ordering: .relaxed) - first
    let backlog = try await leader.read { $0.events.count }
    try await Self.wait(for: "an empty outbox") { try await leader.read { $0.events.isEmpty } }
    guard gaps.load(ordering: .relaxed) == 0, last.load(ordering: .relaxed) == first + load.calls else {
      throw Failure(description: "events were lost, repeated or out of order")
    }
    Self.say(
      "outbox, \(callers) callers: %.0f commands/s, %.0f delivered events/s; a backlog of \(backlog) at the end",
      load.rate, Double(delivered) / load.seconds)
  }

  private func measureLateness(callers: Int) async throws {
    let (leader, count) = (leader, 2_000)
    Ring.lateness.withLock { $0 = [:] }
    let goal = try await leader.read { $0.rings } + count
    try await leader.propose(Schedule(count: UInt64(count), delay: 200, spread: 4_000, isTimed: true))
    _ = try await Load(callers: callers, for: .milliseconds(4_300)) { _ in
      try await leader.propose(Add(amount: 1))
    }
    for replica in replicas {
      try await Self.wait(for: "all timers") {
        try await Task.sleep(for: .milliseconds(200))
        return try await replica.read(.stale) { $0.rings } == goal
      }
    }
    let sorted = Ring.lateness.withLock { $0.values.sorted() }
    guard sorted.count == count else {
      throw Failure(description: "\(sorted.count) of \(count) timers have run")
    }
    Self.say(
      "lateness of \(count) timers beside \(callers) callers: %.1f ms at least, a median of %.1f, a p99 of %.1f, %.1f at most",
      sorted[0], sorted[count / 2], sorted[count * 99 / 100], sorted[count - 1])
  }

  /// Lets many timers fall due in one millisecond, while one caller goes on.
  private func measureBurst(count: UInt64) async throws {
    let leader = leader
    let goal = try await leader.read { $0.rings } + Int(count)
    try await leader.propose(Schedule(count: count, delay: 0, spread: 0))
    let start = ContinuousClock.now
    var longest = Duration.zero
    try await Self.wait(for: "the burst") {
      longest = max(longest, try await ContinuousClock().measure { try await leader.propose(Add(amount: 1)) })
      return try await leader.read { $0.rings } == goal
    }
    Self.say(
      "a burst of \(count) due timers: %.0f/s; another command waits at most %.1f ms",
      Double(count) / ((.now - start) / .seconds(1)), longest / .milliseconds(1))
  }
}
