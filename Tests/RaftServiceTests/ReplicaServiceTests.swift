import CoreMetrics
import Foundation
import Logging
import MetricsTestKit
import RaftService
import RaftTestSupport
import ServiceLifecycle
import Testing

@Suite("A replica in a service group", .long, .realTime, .timeLimit(.minutes(1)))
struct ReplicaServiceTests {
  struct Sum: CodableStateMachine {
    var value = 0.0

    mutating func apply(_ amount: Double, at context: ApplyContext) -> Double {
      value += amount
      return value
    }
  }

  private struct Lines: LogHandler {
    let sink: AsyncStream<String>.Continuation
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.info

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
      get { metadata[key] }
      set { metadata[key] = newValue }
    }

    func log(event: LogEvent) { sink.yield("\(event.level) \(event.message)") }
  }

  private let quiet = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

  private func cluster() async throws -> [CodableReplica<Sum>] {
    var options = ReplicaOptions()
    options.electionMilliseconds = steadyElectionMilliseconds
    let addresses = try reservedAddresses(3)
    var replicas: [CodableReplica<Sum>] = []
    for address in addresses {
      replicas.append(
        try await Replica.start(
          Sum(), at: address, peers: addresses, store: .memory(), options: options, logger: quiet))
    }
    for replica in replicas { try await replica.ready() }
    return replicas
  }

  @Test("a graceful shutdown cancels the worker, and another node leads before this one has stopped")
  func transfer() async throws {
    let replicas = try await cluster()
    let leader = try #require(replicas.first { $0.isLeader })
    let (tokens, working) = AsyncStream.makeStream(of: UInt64.self)
    let worker = leader.whileLeader { token in
      working.yield(token)
      try await Task.sleep(for: .seconds(3_600))
    }
    let group = ServiceGroup(services: [leader, worker], logger: quiet)
    let running = Task { try await group.run() }
    let token = try #require(await tokens.first { _ in true })
    let events = leader.events()
    await group.triggerGracefulShutdown()
    try await running.value
    #expect(
      await events.contains {
        if case .roleChanged(.follower, let term) = $0 { term.rawValue > token } else { false }
      })
    for replica in replicas where replica !== leader { #expect(try await replica.propose(0) == 0) }
    for replica in replicas { await replica.stop(timeout: .zero) }
  }

  @Test("a node that waits for its peers shuts down")
  func waiting() async throws {
    let replica = try await Replica.start(
      Sum(), at: reservedAddress(), peers: [reservedAddress()], store: .memory(), logger: quiet)
    let running = Task {
      try await ServiceGroup(services: [replica, replica.whileLeader { _ in }], logger: quiet).run()
    }
    running.cancel()
    _ = await running.result
    await #expect(throws: ReplicaError.notExecuted(.stopping)) { try await replica.ready() }
  }

  @Test("a replica that is removed fails its group with the cause")
  func removed() async throws {
    let replicas = try await cluster()
    let leader = try #require(replicas.first { $0.isLeader })
    let other = try #require(replicas.first { $0 !== leader })
    let running = Task {
      try await ServiceGroup(services: [other, other.whileLeader { _ in }], logger: quiet).run()
    }
    try await leader.propose(1)
    try await leader.changeMembers([.remove(other.currentStatus.id)], timeout: .seconds(30))
    let error = await #expect(throws: ReplicaFailure.self) { try await running.value }
    #expect(error?.localizedDescription.hasPrefix("this node was removed") == true)
    for replica in replicas { await replica.stop(timeout: .zero) }
  }

  @Test("the log has all events from the first, and the metrics count writes")
  func logAndMetrics() async throws {
    let (lines, sink) = AsyncStream.makeStream(of: String.self)
    let metrics = TestMetrics()
    let replica = try await Replica.start(
      Sum(), at: reservedAddress(), store: .memory(),
      logger: Logger(label: "test") { _ in Lines(sink: sink) }, metrics: metrics
    )
    try await replica.ready()
    for _ in 0..<3 { try await replica.propose(0.5) }
    let dimensions = [("address", replica.address)]
    while (try? metrics.expectCounter("raftnode_writes_total", dimensions).totalValue) != 3 {
      try await Task.sleep(for: .milliseconds(50))
    }
    #expect(try metrics.expectGauge("raftnode_is_leader", dimensions).lastValue == 1)
    let problem = dimensions + [("code", "no_quorum"), ("severity", "critical")]
    #expect(try metrics.expectGauge("raftnode_problem", problem).lastValue == 0)
    _ = try metrics.expectGauge("raftnode_committed_index", dimensions)
    _ = try metrics.expectCounter("raftnode_commit_duration_seconds_bucket", dimensions + [("le", "+Inf")])
    await replica.stop()
    let logged = await lines.prefix { $0 != "info stopped" }.reduce(into: []) { $0.append($1) }
    #expect(logged.first?.hasPrefix("info bootstrapped cluster") == true, "\(logged)")
  }
}
