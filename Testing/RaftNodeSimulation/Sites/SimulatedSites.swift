import RaftCore
import RaftJSON
import RaftServer

/// Two sites of three whole nodes each, with clients at all of them, and the rules that hold at every moment.
final class SimulatedSites {
  struct Site: Equatable {
    let name: String
    let hosts: [Int]
  }

  static let main = Site(name: Member.defaultSite, hosts: [0, 1, 2])
  static let west = Site(name: "west", hosts: [3, 4, 5])

  let plan: SitePlan
  let cluster: SimulatedCluster
  var random: RandomSource
  var (active, standby) = (main, west)
  /// Whether an operator has asked for a switch that isn't complete.
  var isSwitching = false
  let stage: ClientRunContext
  private var clients: [SimulatedClient] = []

  init(_ plan: SitePlan, log: ((String) -> Void)?) {
    (self.plan, random) = (plan, RandomSource(seed: ~plan.seed))
    cluster = SimulatedCluster(
      hosts: 6, hasLogStore: NodeSimulationPlan.hasLogStore(seed: plan.seed), seed: plan.seed, log: log)
    cluster.hosts.mayCloseConnections = true
    stage = ClientRunContext(cluster.hosts.network.plan, hosts: cluster.hosts)
    cluster.link(Self.main.hosts, Self.west.hosts, roundTrip: plan.roundTrip)
    for site in [Self.main, Self.west] { for host in site.hosts { configure(host, in: site) } }
  }

  private func configure(_ host: Int, in site: Site) {
    let (own, first) = (site.hosts.map(cluster.address), Self.main.hosts.map(cluster.address))
    cluster.machines[host].peers = site == Self.main || plan.isElastic ? site.hosts : []
    cluster.machines[host].syncMilliseconds = random.pick([0, 2])
    cluster.machines[host].configure = { [plan] options in
      (options.site, options.joinAddresses) = (site.name, site == Self.main ? [] : first)
      (options.foundsWithLeaseReads, options.settleMilliseconds) = (plan.usesLeases, 500)
      options.removeAbsentMilliseconds = 2_000
      options.automation.replacesMembers = true
      options.automation.permanentMembers = plan.isElastic ? own : []
      options.checks = StateCheckOptions()
      options.checks?.intervalMilliseconds = 5_000
      if plan.hasShortLog {
        (options.retainedEntries, options.logEntriesMax, options.snapshotEntries) = (5, 40, 60)
      }
    }
  }

  var isSound: Bool { cluster.violations.isEmpty }

  func fail(_ rule: String) { cluster.timeline.fail(rule) }

  // MARK: - Clients

  func startClients() {
    stage.isWorking = true
    clients = (1...3).map {
      SimulatedClient($0, isJSON: $0 == 3, user: nil, on: stage, random: random.split())
    }
    for client in clients {
      client.keep(pausing: 20...200) { next in client.send({ [Self.request(of: client)] }, then: next) }
    }
  }

  private static func request(of client: SimulatedClient) -> SimulatedRequest {
    let key = client.random.pick(WorkloadKeys.registers)
    return switch client.random.draw(1...5) {
    case 1, 2: client.set(key)
    case 3, 4: client.get(key)
    default: client.increment()
    }
  }

  /// Ends the clients' work with reads of all keys, and checks their history.
  func judgeHistory() {
    stage.isWorking = false
    cluster.require(within: 20_000) { clients.contains(where: \.isBusy) ? "a request gets no reply" : nil }
    for key in WorkloadKeys.registers + [WorkloadKeys.counter] {
      var isRead = false
      clients[0].insist(on: { [reader = clients[0]] in reader.get(key) }, then: { isRead = true })
      if isSound, !cluster.wait(atMost: 20_000, until: { isRead }) { fail("a request gets no reply") }
    }
    if isSound { stage.history.judge() }
  }

  func end() {
    (stage.isWorking, stage.isOver) = (false, true)
    for client in clients { client.link?.close() }
  }

  // MARK: - The operator

  /// Sends a request to a node, and then to the leader that its error names. Returns the last reply.
  func askLeader(_ request: String, at contact: Int, within milliseconds: Int = 1_000) -> JSONValue? {
    let reply = cluster.ask(request, at: contact, within: milliseconds)
    guard let leader = reply?["error"]?["leader"]?.string.flatMap(cluster.hosts.network.host) else {
      return reply
    }
    return cluster.ask(request, at: leader, within: milliseconds)
  }

  func request(toSwitchTo site: Site) -> String {
    #"{"type":"site","action":"switch","site":"\#(site.name)"}"#
  }

  // MARK: - The rules

  /// Lets time pass, and checks the votes meanwhile.
  func pass(_ milliseconds: Int) {
    let end = cluster.now + milliseconds
    while cluster.now < end, isSound {
      cluster.pass(min(100, end - cluster.now))
      takeEvents()
    }
  }

  /// Returns the events since the last call, after it has checked them.
  @discardableResult
  func takeEvents() -> [(host: Int, event: ReplicaEvent)] {
    let events = cluster.machines.enumerated().flatMap { host, machine in
      exchange(&machine.events, with: []).map { (host: host, event: $0) }
    }
    for (host, event) in events {
      switch event {
      case .configurationChanged(let configuration):
        let hosts = configuration.voters.compactMap { configuration.member($0)?.address }
          .compactMap(cluster.hosts.network.host)
        if hosts.contains(where: active.hosts.contains), hosts.contains(where: standby.hosts.contains) {
          fail("both sites have voters: \(hosts)")
        }
      case .roleChanged(.leader, _) where !isSwitching && standby.hosts.contains(host):
        fail("a standby leads: node \(host)")
      case .removingAbsent(let address, _): fail("a site has lost a member that it needs: \(address)")
      case .founded where host >= 3: fail("a standby has bootstrapped a cluster: node \(host)")
      default: break
      }
    }
    return events
  }

  /// Waits until the active site has all votes, and the standby is up to date and serves.
  func settle() {
    var unserved = Array(cluster.machines.indices)
    let end = cluster.now + 30_000
    while isSound {
      pass(100)
      let complaint = complaintAboutMembers
      if complaint == nil {
        unserved.removeAll { cluster.call("GET", "marker", at: $0, within: 1_000)?.isError == false }
      }
      guard complaint != nil || !unserved.isEmpty else { return }
      if cluster.now >= end { fail(complaint ?? "a node doesn't serve: \(unserved)") }
    }
  }

  private var complaintAboutMembers: String? {
    let statuses = cluster.machines.indices.compactMap(cluster.status)
    guard statuses.count == 6, let leader = cluster.leader.flatMap(cluster.status) else {
      return "there is no leader"
    }
    let voters = active.hosts.map { statuses[$0].id }.sorted()
    for status in statuses {
      guard status.members.map(\.id) == statuses.map(\.id).sorted(), status.changeIndex == nil,
        status.leaderAddress == leader.address
      else { return "the sites don't recover by themselves: \(status.address)" }
      guard status.members.filter(\.isVoter).map(\.id) == voters, status.activeSite == active.name else {
        return "the wrong nodes vote: at \(status.address)"
      }
      guard status.sites.allSatisfy({ $0.lagMilliseconds < 1_000 && $0.reachableCount == 3 }) else {
        return "a standby doesn't catch up: at \(status.address)"
      }
    }
    return leader.members.allSatisfy { $0.isCaughtUp != false }
      ? nil : "a member doesn't catch up"
  }
}
