import RaftCore
import RaftJSON
import RaftServer

/// The sites of a chain. It follows the cluster that owns the clients' list, and records what its nodes report.
final class ChainWorld: SiteWorld {
  /// A node's report that a standby had all writes that were acknowledged before a time, in milliseconds since 1970.
  struct LagReport {
    let host: Int
    let currentAt: Int
  }

  let plan: ChainPlan
  private(set) lazy var workload = SiteWorkload(on: cluster, random: random.split())
  /// The active site and the ID of the cluster, as of the last ``regroup()``.
  private(set) var active = "main"
  private(set) var clusterID: ClusterID?
  /// The boldest report on each standby since then. Only accessed by key.
  private(set) var lagReports: [String: LagReport] = [:]
  /// The list at the last ``judge(excusing:)``, and the number of successes that it has covered.
  private(set) var list: [Int] = []
  private var judgedCount = 0

  init(_ plan: ChainPlan, log: ((String) -> Void)?) {
    self.plan = plan
    super.init(
      seed: plan.seed, east: plan.hasThirdSite ? [6, 7, 8] : [], usesLeases: plan.usesLeases,
      hasShortLog: plan.hasShortLog, log: log)
    adjust = { $0.commandBytesMax = SimulatedProcess.commandBytesMax }
    workload.paddingBytes = 2 * SimulatedProcess.commandBytesMax
    build(roundTrip: plan.roundTrip)
    for machine in cluster.machines where plan.isInMemory { machine.disk = nil }
  }

  var standbys: [String] { (["main", "west"] + (plan.hasThirdSite ? ["east"] : [])).filter { $0 != active } }
  var activeHosts: [Int] { hosts(of: active) }
  var activeLeader: Int? { leader(among: activeHosts) }
  /// The standby that may fail over, according to the leader.
  var readySite: String? { activeLeader.flatMap(cluster.status)?.sites.first(where: \.mayFailOver)?.name }

  func hosts(besides name: String) -> [Int] { members.filter { site(of: $0) != name } }

  override func look() {
    for host in members {
      guard let status = cluster.status(of: host), status.clusterID == clusterID else { continue }
      for site in status.sites where !site.isActive && site.knownLag != nil {
        let time = cluster.hosts.processes[host].statusTime - Int(site.lagMilliseconds)
        if time > lagReports[site.name]?.currentAt ?? .min {
          lagReports[site.name] = LagReport(host: host, currentAt: time)
        }
      }
    }
  }

  // MARK: - The operator

  /// Mends all links, starts all nodes, and waits until they are one cluster.
  func regroup() {
    cluster.isolate([])
    start(members)
    // Until then, the status may be from before the last change, or be missing.
    pass(200)
    settle()
    guard isSound, let status = cluster.leader.flatMap(cluster.status) else { return }
    (active, clusterID, lagReports) = (status.activeSite, status.clusterID, [:])
  }

  /// Returns the standby that may fail over. If there is none, the status must say so, and the operator designates one.
  func awaitReadySite() -> String? {
    if wait(atMost: 3_000, until: { readySite != nil }) { return readySite }
    guard !plan.isInMemory else { return nil }
    expectProblem()
    insist("designate", random.pick(standbys))
    if !wait(atMost: 3_000, until: { readySite != nil }) { fail("a designated standby doesn't become ready") }
    return readySite
  }

  func expectProblem() {
    if activeLeader.flatMap(cluster.status).map({ ClusterHealthVerdict($0).problems.isEmpty }) == true {
      fail("no standby may fail over, and the status has no problem")
    }
  }

  /// Repeats the command until a site has taken over. Returns the reason why it hasn't.
  func failOver(to name: String) -> String? {
    var reason = "no answer"
    let isDone = wait(atMost: 15_000, step: 200) {
      let reply = ask("failover", name, at: random.pick(hosts(of: name)), within: 12_000)
      reason = reply?["error"]?["message"]?.string ?? reason
      return reply?["data"]?.bool == true
    }
    return isDone ? nil : reason
  }

  /// Destroys a standby, and adds a new one of the same name.
  func rebuild(_ name: String) {
    cluster.crash(hosts(of: name))
    cluster.isolate([])
    insist("remove", name)
    add(name, joining: activeHosts)
    regroup()
  }

  /// Starts the stopped nodes of a site with empty stores, as a standby of other nodes.
  func add(_ name: String, joining others: [Int]) {
    for host in hosts(of: name) {
      let request = #"{"type":"member","action":"add","addr":"\#(cluster.address(of: host))"}"#
      cluster.require(within: 10_000) {
        leader(among: others).flatMap { cluster.ask(request, at: $0) }?["data"]?.bool == true
          ? nil : "a node can't be added"
      }
      cluster.machines[host].peers = []
      renew(host, joining: others)
    }
  }

  /// Cuts the nodes of a site off from each other, and waits until they have noticed.
  func breakMesh(of name: String) {
    for host in hosts(of: name) { cut([host], from: hosts(of: name).filter { $0 > host }) }
    pass(3_000)
  }

  // MARK: - The verdict

  /// Checks that the cluster has all that it had before, and each write since then that isn't excused. Returns those that it lacks.
  @discardableResult
  func judge(excusing isExcused: (SiteWorkload.Success) -> Bool = { _ in false }) -> [SiteWorkload.Success] {
    let recent = workload.successes[judgedCount...]
    guard isSound, let now = readList(at: activeLeader ?? activeHosts[0]) else { return [] }
    if !now.starts(with: list) { fail("a cluster has lost writes of an earlier step") }
    (list, judgedCount) = (now, recent.endIndex)
    let kept = Set(now)
    let lost = recent.filter { $0.write.map(kept.contains) == false }
    if let write = lost.first(where: { !isExcused($0) }) { fail("an acknowledged write is lost: \(write)") }
    return lost
  }
}
