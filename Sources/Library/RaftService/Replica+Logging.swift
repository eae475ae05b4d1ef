import CoreMetrics
import Logging
import RaftLogging
import RaftServer
import RaftTransport

extension Replica {
  /// Starts a replica that logs its events through swift-log, and reports to swift-metrics once a second. For the
  /// other parameters and the errors, see the method without a logger.
  ///
  /// - Parameter metrics: The receiver of the metrics; by default, the one that the process has bootstrapped.
  public static func start(
    _ machine: Machine, at address: String, listeningAt place: String? = nil, peers: [String] = [],
    store: ReplicaStore, options: ReplicaOptions = ReplicaOptions(),
    security: TransportSecurity? = nil, logger: Logger, metrics: any MetricsFactory = MetricsSystem.factory
  ) async throws -> Replica {
    let replica = try await start(
      machine, at: address, listeningAt: place, peers: peers, store: store, options: options,
      security: security)
    replica.report(to: logger, metrics: metrics)
    return replica
  }

  /// Starts a replica of a `CodableStateMachine` that logs its events through swift-log, and reports to
  /// swift-metrics once a second.
  public static func start<State>(
    _ state: State, at address: String, listeningAt place: String? = nil, peers: [String] = [],
    store: ReplicaStore, options: ReplicaOptions = ReplicaOptions(),
    security: TransportSecurity? = nil, logger: Logger, metrics: any MetricsFactory = MetricsSystem.factory
  ) async throws -> Replica where Machine == CodableMachine<State> {
    let replica = try await start(
      state, at: address, listeningAt: place, peers: peers, store: store, options: options, security: security
    )
    replica.report(to: logger, metrics: metrics)
    return replica
  }

  /// Logs the replica's events, beginning with the latest 64, and reports its metrics, until it stops. Call this
  /// once, for a replica that was started without a logger.
  public func report(to logger: Logger, metrics: any MetricsFactory = MetricsSystem.factory) {
    let events = recentAndNewEvents()
    // Off the loop, because a logger may block.
    Task { await logger.follow(checkNotices, metadata: ["raft.address": "\(address)"]) }
    Task { await logger.follow(notableLines, metadata: ["raft.address": "\(address)"]) }
    Task {
      let measuring = Task { await measure(into: metrics) }
      defer { measuring.cancel() }
      var log = ReplicaEventLogger()
      for await event in events {
        for line in log.lines(for: event, at: loop.milliseconds) {
          logger.log(level: line.level, "\(line.message)", metadata: ["raft.address": "\(address)"])
        }
      }
    }
  }

  private func measure(into factory: any MetricsFactory) async {
    var report = SwiftMetricsReporter(address: address, factory: factory)
    repeat {
      await update(&report)
    } while (try? await Task.sleep(for: .seconds(1))) != nil
    await update(&report)
  }

  /// The counts are read first and recorded last. Counter-example: an election comes in between, and a report shows
  /// finished writes, but no leader yet.
  private func update(_ report: inout SwiftMetricsReporter) async {
    let counts = await metrics()
    report.record(await metricSamples())
    report.record(await status(), counts)
  }
}
