import RaftCore
import RaftJSON
import RaftKVMachine
import RaftServer

/// Chains drills, failovers and switches, and checks after each that a restore yields one whole history. See
/// Docs/internals/simulation.md.
package final class RestoreSimulation {
  private static let read = ["LRANGE", "list", "0", "-1"]

  private let world: SiteWorld
  private let judge: RestoreJudge
  private var (active, standby) = (SiteWorld.main, SiteWorld.west)
  /// The last data of each cluster whose backups are in the destination, oldest cluster first.
  private var histories: [(id: ClusterID, data: Reply?)] = []
  /// The clusters that drills have made, as far as their backups are in the destination.
  private var drills: [ClusterID] = []
  private var usedIDs: [ClusterID] = []
  private var writes = 0

  private var cluster: SimulatedCluster { world.cluster }

  /// Runs a plan, and returns the rules that were broken.
  ///
  /// - Parameter log: Receives each request, incident, and event of a node.
  package static func run(_ plan: RestorePlan, log: ((String) -> Void)? = nil) -> [String] {
    let run = RestoreSimulation(plan, log: log)
    run.world.settle()
    run.judge.schedule()
    run.write(at: run.active)
    run.usedIDs = run.histories.map(\.id)
    for episode in plan.episodes where run.world.isSound {
      run.cluster.timeline.note("EPISODE: \(episode)")
      run.play(episode)
    }
    for (id, data) in run.histories where run.world.isSound {
      run.complaint(about: id, data).map(run.world.fail)
    }
    return run.cluster.violations
  }

  private init(_ plan: RestorePlan, log: ((String) -> Void)?) {
    world = SiteWorld(seed: plan.seed, east: [], usesLeases: false, hasShortLog: false, log: log)
    judge = RestoreJudge(of: world.cluster, seed: plan.seed, choosingBy: plan.rule)
    world.build(roundTrip: world.random.pick([2, 20, 80]))
  }

  private func play(_ episode: RestorePlan.Episode) {
    switch episode {
    case .drill, .idleDrill: drill(isIdle: episode == .idleDrill)
    case .crash:
      cluster.crash(active)
      failOver()
      expectChoice(of: standby)
      reunite()
    case .partition:
      world.cut(active, from: standby)
      failOver()
      write(at: active)
      expectChoice(of: nil)
      reunite()
    case .switchover:
      world.insist("switch", world.site(of: standby[0]))
      swap(&active, &standby)
    }
    world.settle()
    expectChoice(of: active)
    write(at: active)
  }

  private func drill(isIdle: Bool) {
    world.cut(active, from: standby)
    failOver()
    guard let drill = cluster.status(of: standby[0])?.clusterID else { return }
    drills.append(drill)
    if !isIdle { write(at: active) }
    expectChoice(of: nil, within: isIdle ? 60_000 : 0)
    // No node of the drill may meet a member again, or it would fence the active site.
    world.cut(standby, from: standby)
    for host in standby { world.renew(host, joining: active) }
    cluster.isolate([])
    guard world.random.oneIn(2) else { return }
    judge.remove(drill)
    drills.removeLast()
    histories.removeAll { $0.id == drill }
  }

  /// Fails over to the standby, which may lose a node on the way, and writes there.
  private func failOver() {
    let site = world.site(of: standby[0])
    world.pass(1_200)
    let parent = cluster.status(of: standby[0])?.clusterID
    if world.random.oneIn(2) {
      world.ask("failover", site, at: world.random.pick(standby), within: world.random.draw(1...300))
      cluster.crash([world.random.pick(standby)])
      world.start(standby)
    }
    cluster.require(within: 40_000) {
      let reply = world.ask("failover", site, at: world.random.pick(standby), within: 15_000)
      return reply?["data"]?.bool == true ? nil : "a repeated failover doesn't succeed"
    }
    cluster.require(within: 10_000) {
      let statuses = standby.compactMap(cluster.status)
      // A status can be a moment old, and then still shows the parent's own failover as committed.
      let isUnited = statuses.allSatisfy {
        $0.fork?.state == .committed && $0.clusterID == statuses[0].clusterID && $0.clusterID != parent
      }
      // A node that has just restarted has no status yet.
      return isUnited && statuses.count == standby.count
        ? nil : "the nodes of a failover don't become one cluster"
    }
    guard let id = cluster.status(of: standby[0])?.clusterID else { return }
    if usedIDs.contains(id) { world.fail("two forks have the same cluster ID: \(id)") }
    usedIDs.append(id)
    write(at: standby)
  }

  /// Lets the former site return, be fenced, and rejoin as the standby.
  private func reunite() {
    cluster.isolate([])
    world.start(active)
    cluster.require(within: 20_000) {
      active.allSatisfy { cluster.status(of: $0)?.isFenced == true } ? nil : "a former voter isn't fenced"
    }
    world.pass(1_500)
    for host in active { world.renew(host, joining: standby) }
    swap(&active, &standby)
  }

  // MARK: - The rules

  /// Writes at a site, and waits until a restore of its cluster has exactly its data.
  private func write(at site: [Int]) {
    var latest: (id: ClusterID, data: Reply?)?
    cluster.require(within: 20_000) {
      let host = world.random.pick(site)
      writes += 1
      guard case .integer? = cluster.call("RPUSH", "list", "\(writes)", at: host),
        case .array(let items)? = cluster.call("LRANGE", "list", "0", "-1", at: host)
      else { return "a site doesn't serve" }
      world.pass(1_000)
      latest = cluster.status(of: host)?.clusterID.map { ($0, .array(items)) }
      return nil
    }
    guard let latest else { return }
    histories = histories.filter { $0.id != latest.id } + [latest]
    cluster.require(within: 20_000) { complaint(about: latest.id, latest.data) }
  }

  private func complaint(about id: ClusterID, _ data: Reply?) -> String? {
    do {
      return try judge.read(Self.read, inRestoreOf: "\(id)") == data
        ? nil : "a restore is not the whole history of its cluster: \(id)"
    } catch {
      return "a history can't be restored: \(id): \(error)"
    }
  }

  /// Checks the choice of a restore that names no cluster. Beside the backups of a drill, it must make none.
  ///
  /// - Parameter site: The only site that goes on; nil if both do.
  private func expectChoice(of site: [Int]?, within milliseconds: Int = 0) {
    let expected = drills.isEmpty ? site.flatMap { cluster.status(of: $0[0])?.clusterID?.description } : nil
    cluster.require(within: milliseconds) {
      do {
        guard case let chosen = try judge.choice(), chosen != expected else { return nil }
        guard let chosen else { return "a restore makes no choice, although only one history has gone on" }
        return expected == nil
          ? "a restore guesses between histories that have both gone on: \(chosen)"
          : "a restore takes a history that has been replaced: \(chosen)"
      } catch {
        return "a restore can't choose: \(error)"
      }
    }
  }
}
