import RaftCore
import RaftJSON
import RaftKVMachine
import RaftServer

/// The result of one disaster.
package struct FailoverReport: Sendable {
  package enum Outcome: String, CaseIterable, Sendable {
    case lossless = "failovers without a lost write"
    case lossy = "failovers with lost writes"
    case refused = "failovers that were refused"
    case givenUp = "failovers that were given up unfinished"
  }

  /// The rules that were broken. The run ends soon after the first.
  package var violations: [String] = []
  package var outcome = Outcome.refused
}

/// Loses the active site, fails over, lets that site return and rejoin, and switches back. See Docs/internals/simulation.md.
package final class FailoverSimulation {
  private let world: DisasterWorld
  private var report = FailoverReport()
  /// The nodes of a standby that were down, or cut off from its other nodes, during the failover.
  private var absent: Set<Int> = []
  private var hasReturned = false
  private var firstRequestTime = 0

  private var plan: FailoverPlan { world.plan }
  private var cluster: SimulatedCluster { world.cluster }
  private var (main, west) = (DisasterWorld.main, DisasterWorld.west)
  private var standbys: [Int] { west + world.spares + world.east }

  private init(_ world: DisasterWorld) { self.world = world }

  /// Runs a plan.
  ///
  /// - Parameter log: Receives each request, incident, and event of a node.
  package static func run(_ plan: FailoverPlan, log: ((String) -> Void)? = nil) -> FailoverReport {
    let run = FailoverSimulation(DisasterWorld(plan, log: log))
    run.cluster.timeline.note("\(plan)")
    for phase in [run.prepare, run.loseActiveSite, run.failOver, run.bringActiveSiteBack, run.reunite]
    where run.world.isSound { phase() }
    run.world.workload.isWorking = false
    run.report.violations = run.cluster.violations
    return run.report
  }

  private func prepare() {
    world.settle()
    world.insist("designate", "west")
    if let limit = plan.lagMillisecondsMax { world.insist("max_lag", "west", #","ms":\#(limit)"#) }
    world.workload.begin(in: cluster.status(of: 0)?.clusterID)
    world.pass(500)
    guard plan.prelude == .nothing else { return }
    for host in [world.random.pick(west), world.random.pick(main)] {
      let reply = world.ask("failover", "west", at: host)
      if reply?["error"]?["code"]?.string != "waiting"
        || west.contains(where: { cluster.status(of: $0)?.fork != nil })
      {
        world.fail("a standby leaves a cluster whose leader it hears")
      }
    }
  }

  private func loseActiveSite() {
    let leader = cluster.leader ?? 0
    switch plan.prelude {
    case .nothing: break
    case .unevenLogs:
      for host in west.shuffled(using: &world.random) {
        world.cut([host], from: main)
        if world.random.oneIn(6) {
          cluster.crash([cluster.leader ?? 0])
          world.start(main)
        }
        world.pass(world.random.draw(0...400))
      }
    case .growth:
      if !world.random.oneIn(3) { world.cut([3, 4], from: main) }
      for host in world.spares { world.renew(host) }
      world.pass(world.random.draw(0...2_500))
      world.cut([3, 4], from: [5] + world.spares)
      absent.formUnion(standbys)
    case .designation:
      if world.random.oneIn(2) { world.cut(west, from: main) }
      world.ask("designate", "east", at: leader, within: world.random.draw(1...8 * plan.roundTrip))
      world.cut(west, from: world.east)
    case .switchover:
      world.ask("switch", "west", at: leader, within: world.random.draw(1...4 * plan.roundTrip))
    }
    if plan.isPartition {
      world.cut(main, from: standbys)
    } else {
      cluster.crash(main, isSilent: world.random.oneIn(2))
    }
    world.pass(world.random.pick([0, 300, 1_500]))
  }

  // MARK: - The failover

  private func failOver() {
    let coordinator = world.random.pick(west)
    firstRequestTime = cluster.now
    cluster.hosts.statusMilliseconds = 2
    world.ask("failover", "west", at: coordinator, within: 1)
    if plan.hasSecondOperator { askAsSecondOperator(besides: coordinator) }
    let actor = awaitStep() ?? coordinator
    cluster.hosts.statusMilliseconds = 100
    strike(coordinator, actor)
    repeatCommand(during: world.random.draw(0...3_000))
    world.join(west + world.spares, to: west + world.spares)
    world.start(standbys)
    // Until a majority of a site knows of its part in a designation or a switch, neither site may fail over.
    let mayBeBarred = [.designation, .switchover].contains(plan.prelude)
    repeatCommand(during: mayBeBarred || plan.returnMilliseconds != nil ? 6_000 : 40_000)
    if world.fork == nil, !hasReturned, !mayBeBarred {
      let reply = world.ask("failover", "west", at: coordinator, within: 15_000)
      world.fail(
        "a repeated failover doesn't succeed: \(reply?["error"]?["message"]?.string ?? "only a patient one does")"
      )
    }
    guard let fork = world.fork else { return }
    world.pass(1_500)
    // The nodes that knew of the commit may all have crashed before they stored that. The operator then got no answer.
    let hosts = world.hosts(of: fork.status.site)
    func isRemembered() -> Bool { hosts.contains { cluster.status(of: $0)?.fork?.state == .committed } }
    for host in hosts where !isRemembered() { world.ask("failover", fork.status.site, at: host) }
    if !isRemembered(), hasReturned { world.forgetFork() }
  }

  private func askAsSecondOperator(besides coordinator: Int) {
    pass(world.random.pick([0, 0, 5, 30]))
    let hosts =
      switch plan.prelude {
      case .designation: [world.random.pick(world.east)]
      case .growth: [3, 5]
      case .switchover: [world.random.pick(main)]
      case .nothing, .unevenLogs: [world.random.pick(west.filter { $0 != coordinator })]
      }
    for host in hosts { world.ask("failover", world.site(of: host), at: host, within: 1) }
  }

  /// Returns the node that has taken the step of the fault.
  private func awaitStep() -> Int? {
    let end = cluster.now + 2_500 + (plan.lagMillisecondsMax ?? 0)
    while plan.fault.step != .requested, cluster.now < end, world.isSound {
      if let actor = standbys.first(where: { cluster.status(of: $0).map(marksStep) == true }) { return actor }
      pass(2)
    }
    return nil
  }

  private func marksStep(_ status: NodeStatus) -> Bool {
    guard let fork = status.fork else { return false }
    return switch plan.fault.step {
    case .requested, .sealed: true
    case .campaigning: status.term.rawValue > 1 << 20
    case .elected: status.role == .leader
    case .committed: fork.state == .committed
    }
  }

  private func strike(_ coordinator: Int, _ actor: Int) {
    let victims =
      switch plan.fault.party {
      case .nobody: [Int]()
      case .coordinator: [coordinator]
      case .actor, .links: [actor]
      case .bystander: [world.random.pick(west.filter { $0 != actor })]
      case .site: world.hosts(of: world.site(of: actor))
      }
    absent.formUnion(victims)
    guard plan.fault.party == .links else { return cluster.crash(victims, isSilent: world.random.oneIn(2)) }
    world.cut(victims.filter(west.contains), from: west.filter { $0 != actor })
  }

  /// Repeats the command until a fork has committed. Some replies are lost.
  private func repeatCommand(during milliseconds: Int) {
    let end = cluster.now + milliseconds
    while world.isSound, world.fork == nil, cluster.now < end {
      let host = world.random.pick(standbys)
      world.ask("failover", world.site(of: host), at: host, within: world.random.pick([1, 100]))
      pass(world.random.draw(10...600))
    }
  }

  /// Lets time pass, in which the active site may return.
  private func pass(_ milliseconds: Int) {
    let due = plan.returnMilliseconds.map { firstRequestTime + $0 - cluster.now } ?? .max
    guard !hasReturned, due < milliseconds else { return world.pass(milliseconds) }
    world.pass(max(due, 0))
    hasReturned = true
    world.join(main, to: standbys)
    world.start(main)
    world.pass(milliseconds - max(due, 0))
  }

  // MARK: - Afterwards

  private func bringActiveSiteBack() {
    let isRestart = !hasReturned && !plan.isPartition && world.fork != nil
    // The other nodes can learn of the failover only from this one.
    let messengers = hasReturned || isRestart || world.fork == nil ? main : [world.random.pick(main)]
    let begin = cluster.now
    // Over such a link, the news takes longer than an election.
    if isRestart, plan.seed.isMultiple(of: 7) { cluster.link(main, standbys, roundTrip: 800) }
    world.join(isRestart || messengers == main ? main : messengers, to: standbys)
    world.join(standbys, to: standbys)
    world.start(main)
    if world.fork == nil { awaitEndOfRequests() }
    guard let fork = world.fork else { return }
    world.pass(4_000)
    cluster.link(main, standbys, roundTrip: plan.roundTrip)
    for host in fork.status.site == "main" ? [] : main { checkFence(of: host) }
    if isRestart, world.workload.successes.contains(where: { $0.cluster != fork.cluster && $0.began > begin })
    {
      world.fail("a site serves after a restart, although it could have learned of the failover")
    }
    if let host = world.hosts(of: fork.status.site).first(where: {
      world.fenced.contains($0) && !absent.contains($0)
    }),
      plan.returnMilliseconds == nil
    {
      world.fail("a failover loses what an answering node has applied: node \(host)")
    }
  }

  /// Checks that a failover which its operator has left unfinished stays so, even if the standby is on its own again.
  private func awaitEndOfRequests() {
    guard standbys.contains(where: { cluster.status(of: $0)?.isStranded == true }) else {
      return world.pass(5_000)
    }
    world.pass(max(0, world.lastFailoverRequest + 15_000 - cluster.now))
    guard world.fork == nil else { return }
    world.cut(main, from: standbys)
    world.pass(3_000)
    world.join(main, to: standbys)
    if world.fork != nil { world.fail("a failover finishes without a request") }
    report.outcome = .givenUp
  }

  private func checkFence(of host: Int) {
    guard cluster.status(of: host)?.isFenced == true else {
      return world.fail("a former voter isn't fenced: node \(host)")
    }
    if case .array(let master)? = cluster.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster", at: host),
      !master.isEmpty
    {
      world.fail("a fenced node names a master: node \(host)")
    }
    guard world.random.oneIn(3) else { return }
    // It must remember that by itself.
    world.cut([host], from: Array(cluster.machines.indices))
    cluster.crash([host])
    world.start([host])
    world.pass(300)
    if cluster.status(of: host)?.isFenced != true {
      world.fail("a node forgets that it is fenced: node \(host)")
    }
  }

  private func reunite() {
    cluster.isolate([])
    let judge = FailoverJudge(world: world)
    let listed = world.fork.map { _ in world.readLostWrites() }
    for _ in 0..<2 {
      for host in world.members where cluster.status(of: host)?.isStranded == true { world.renew(host) }
      world.pass(2_000)
    }
    // A switch that has lost its target's nodes can neither finish nor be undone. Only `recover` is left then.
    guard world.fork != nil || report.outcome != .givenUp || plan.prelude != .switchover else { return }
    world.settle()
    guard world.isSound else { return }
    if cluster.leader.map(main.contains) == false { world.insist("switch", "main") }
    world.settle()
    world.workload.isWorking = false
    world.pass(1_600)
    if world.isSound, judge.judge(listed: listed ?? nil) > 0 {
      report.outcome = .lossy
    } else if world.fork != nil {
      report.outcome = .lossless
    }
  }
}
