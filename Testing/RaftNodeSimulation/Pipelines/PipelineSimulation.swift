import RaftCore
import RaftServer

/// The time that one pipeline has taken, and the rules that it has broken.
package struct PipelineReport: Sendable {
  package let kind: PipelineKind
  package let isAtLeader: Bool
  /// The time from sending to the last reply, in whole round trips between two nodes. The remainder is the time of
  /// disks, turns and the client's connection.
  package internal(set) var roundTrips = 0
  /// The number of entries that the log has gained.
  package internal(set) var entries = 0
  package internal(set) var violations: [String] = []
}

/// Times pipelines at three whole nodes that are far apart, and have no faults. See Docs/internals/simulation.md.
package struct PipelineSimulation {
  private static let roundTrip = UInt64.milliseconds(50)
  private static let roundTripsMax = 4
  private static let repetitions = 100

  private let plan: NodeSimulationPlan
  private let timeline = SimulationTimeline()
  private let hosts: SimulatedHosts
  private var random: RandomSource

  /// Sends a pipeline of each kind to the leader, and one to a follower.
  package static func run(_ kinds: [PipelineKind], seed: UInt64, log: ((String) -> Void)? = nil)
    -> [PipelineReport]
  {
    var simulation = PipelineSimulation(seed: seed)
    simulation.timeline.log = log
    defer { simulation.end() }
    // The nodes elect a leader, and raise their feature level.
    simulation.pass(5_000)
    var reports: [PipelineReport] = []
    for kind in kinds {
      for isAtLeader in [true, false] {
        var report = PipelineReport(kind: kind, isAtLeader: isAtLeader)
        simulation.measure(&report, client: reports.count)
        report.violations = exchange(&simulation.timeline.report.violations, with: [])
        reports.append(report)
      }
    }
    return reports
  }

  private init(seed: UInt64) {
    var random = RandomSource(seed: RandomSource.mix(seed))
    plan = NodeSimulationPlan(seed: seed, distance: Self.roundTrip / 2)
    hosts = SimulatedHosts(plan, on: timeline, random: random.split())
    self.random = random
  }

  private mutating func measure(_ report: inout PipelineReport, client: Int) {
    let (kind, role) = (report.kind, report.isAtLeader ? ReplicaRole.leader : .follower)
    guard hosts.isWhole, let host = hosts.processes.firstIndex(where: { $0.status?.role == role }) else {
      return timeline.fail("the cluster doesn't form")
    }
    let writer = PipelineRequestGenerator(kind, prefix: "p\(client)", random: random.split())
    let link = SimulatedClientConnection(
      of: client, to: host, isJSON: kind.isJSON, plan: plan, hosts: hosts, random: random.split())
    defer { link.close() }
    if writer.isTracking { (link.version, link.takeInvalidation) = (3, { _ in }) }
    send(writer.prelude(), on: link)
    let before = awaitLastIndex()
    let begin = timeline.now
    send((1...Self.repetitions).flatMap { _ in writer.next() }, on: link)
    report.roundTrips = Int((timeline.now - begin) / Self.roundTrip)
    report.entries = Int(awaitLastIndex() - before)
    if report.roundTrips > Self.roundTripsMax {
      timeline.fail("a pipeline takes \(report.roundTrips) round trips")
    }
    if kind.onlyReads, report.entries > 0 { timeline.fail("reads write \(report.entries) entries") }
  }

  private func send(_ requests: [SimulatedRequest], on link: SimulatedClientConnection) {
    var hasEnded = false
    link.send(requests) { hasEnded = true }
    timeline.run(until: timeline.now + 1_000 * Self.roundTrip) { hasEnded }
    if !hasEnded || link.isOver { timeline.fail("a request gets no reply") }
  }

  /// Waits until the nodes have nothing left to do, and have reported their status since.
  private func awaitLastIndex() -> UInt64 {
    pass(250)
    return hosts.processes.compactMap { $0.status?.lastIndex.rawValue }.max() ?? 0
  }

  private func pass(_ milliseconds: Int) { timeline.run(until: timeline.now + .milliseconds(milliseconds)) }

  private func end() {
    timeline.log = nil
    hosts.end()
    pass(3_000)
    timeline.end()
  }
}
