import RaftCore
import RaftJSON
import RaftServer

/// A way in which nodes come near a cluster that they don't belong to.
package enum StrangerIncident: String, CaseIterable, Sendable {
  case strangers = "strangers with a member among their peers"
  case freedMembers = "a new cluster at the addresses of removed members"
  case freedSite = "a new cluster at the addresses of a removed site"
  case lostDiskOfParent = "a lost volume in the old cluster after a split"
  case lostDiskOfChild = "a lost volume in the new cluster after two splits"

  package init(seed: UInt64) { self = Self.allCases[Int(seed % UInt64(Self.allCases.count))] }
}

/// Checks who may join, on whole nodes. See Docs/internals/simulation.md.
package final class StrangerSimulation {
  private static let (first, second) = ([0, 1, 2], [3, 4, 5])

  private let cluster: SimulatedCluster
  private var random: RandomSource
  private let admission: JoinAdmission
  /// The hosts whose nodes must stay out of a cluster, and that cluster's hosts.
  private var apart: (outsiders: [Int], members: [Int]) = ([], [])

  /// Runs an incident, and returns the rules that were broken.
  ///
  /// - Parameter admission: The admission of all nodes. By default, the seed decides it where it must not matter.
  package static func run(
    _ incident: StrangerIncident, seed: UInt64, admission: JoinAdmission? = nil,
    log: ((String) -> Void)? = nil
  ) -> [String] {
    let run = StrangerSimulation(incident, seed: seed, admission: admission, log: log)
    run.cluster.timeline.note("INCIDENT: \(incident.rawValue), with the admission \(run.admission)")
    switch incident {
    case .strangers: run.meetStrangers()
    case .freedMembers, .freedSite: run.reuseAddresses(ofSite: incident == .freedSite)
    case .lostDiskOfParent: run.loseDiskOfParent()
    case .lostDiskOfChild: run.loseDiskOfChild()
    }
    return run.cluster.violations
  }

  private init(
    _ incident: StrangerIncident, seed: UInt64, admission: JoinAdmission?, log: ((String) -> Void)?
  ) {
    var random = RandomSource(seed: ~seed)
    let usual = ReplicaOptions().joinAdmission
    self.admission = admission ?? (incident == .strangers ? usual : random.pick([usual, .open, .open]))
    cluster = SimulatedCluster(
      hosts: 6, hasDisks: incident != .strangers || random.oneIn(2), seed: seed, log: log)
    cluster.hosts.mayCloseConnections = true
    cluster.link(roundTrip: random.pick([0, 2, 40]))
    self.random = random
    configure(Self.first, peers: Self.first)
  }

  // MARK: - Incidents

  private func meetStrangers() {
    for host in Self.second { configure([host], peers: [random.pick(Self.first)]) }
    apart = (Self.second, Self.first)
    awaitCluster(of: Self.first)
    for _ in 0..<random.draw(1...3) {
      // A member returns by itself, even if it has lost its data.
      renew([random.draw(0...5)])
      pass(random.draw(0...2_000))
      awaitCluster(of: Self.first)
    }
    let guest = random.pick(Self.second)
    apart.outsiders.removeAll { $0 == guest }
    admit([guest], to: Self.first)
    pass(2_000)
  }

  private func reuseAddresses(ofSite isSite: Bool) {
    if isSite {
      addStandby("west", on: Self.second)
      configure(Self.first, peers: Self.first, joining: Self.second)
      insist(#""type":"site","action":"remove","site":"west""#, among: Self.first)
    } else {
      configure(Self.first + Self.second, peers: Self.first + Self.second)
      awaitCluster(of: Self.first + Self.second)
      for host in Self.second { remove(host) }
    }
    awaitCluster(of: Self.first)
    pass(random.pick([0, 1_000, 8_000]))
    cluster.crash(Self.second)
    configure(Self.second, peers: Self.second)
    apart = (Self.second, Self.first)
    // The members' options still name the freed addresses, so they dial those after a restart, or without a leader.
    let restarted = random.pick([[], [random.pick(Self.first)], Self.first])
    let isEarly = random.oneIn(2)
    if isEarly { restart(restarted) }
    for host in Self.second.shuffled(using: &random) {
      renew([host])
      pass(random.pick([0, 0, 2_000]))
    }
    if !isEarly { restart(restarted) }
    awaitCluster(of: Self.second)
    awaitCluster(of: Self.first)
  }

  private func loseDiskOfParent() {
    addStandby("west", on: Self.second)
    splitOff("west", on: Self.second, namespace: "1")
    let host = random.pick(Self.first)
    configure([host], peers: Self.first, joining: Self.second)
    apart = ([host], Self.second)
    if random.oneIn(2) { cluster.isolate(Self.first.filter { $0 != host }) }
    renew([host])
    pass(3_000)
    cluster.isolate([])
    awaitCluster(of: Self.first)
  }

  /// The second split replaces the record of the first.
  private func loseDiskOfChild() {
    let (west, east) = ([3, 4], [5])
    // Until its turn, this node finds no cluster.
    configure(east, peers: [], site: "east", joining: east)
    addStandby("west", on: west)
    splitOff("west", on: west, namespace: "1")
    configure(east, peers: [], site: "east", joining: Self.first)
    renew(east)
    admit(east, to: Self.first)
    splitOff("east", on: east, namespace: "2")
    let host = random.pick(west)
    apart = ([host], Self.first)
    renew([host])
    pass(4_000)
    apart = ([], [])
    admit([host], to: Self.first)
  }

  // MARK: - The operator

  private func configure(_ hosts: [Int], peers: [Int], site: String = "main", joining: [Int] = []) {
    let addresses = joining.map(cluster.address)
    for host in hosts {
      cluster.machines[host].peers = peers
      cluster.machines[host].configure = { [admission] options in
        (options.site, options.joinAddresses, options.joinAdmission) = (site, addresses, admission)
        (options.settleMilliseconds, options.automation.replacesMembers) = (500, true)
        options.automation.bootstrapMilliseconds = AutomaticMembershipPolicy.redialMilliseconds
      }
    }
  }

  private func restart(_ hosts: [Int]) {
    cluster.crash(hosts)
    cluster.start(hosts)
  }

  private func renew(_ hosts: [Int]) {
    cluster.crash(hosts)
    hosts.forEach(cluster.emptyVolume)
    cluster.start(hosts)
  }

  private func addStandby(_ site: String, on hosts: [Int]) {
    configure(hosts, peers: [], site: site, joining: Self.first)
    admit(hosts, to: Self.first)
  }

  private func admit(_ hosts: [Int], to members: [Int]) {
    for host in hosts {
      insist(#""type":"member","action":"add","addr":"\#(cluster.address(of: host))""#, among: members)
    }
    awaitCluster(of: members + hosts)
  }

  private func remove(_ host: Int) {
    let address = cluster.address(of: host)
    expect("a member can't be removed") {
      guard let leader = leader(among: Self.first + Self.second) else { return false }
      guard cluster.status(of: leader)?.members.contains(where: { $0.address == address }) == true else {
        return true
      }
      cluster.ask(#"{"type":"member","action":"remove","addr":"\#(address)"}"#, at: leader, within: 2_000)
      return false
    }
  }

  private func splitOff(_ site: String, on hosts: [Int], namespace: String) {
    insist(
      #""type":"site","action":"split","site":"\#(site)","namespaces":["\#(namespace)"]"#, among: Self.first)
    awaitCluster(of: hosts)
    awaitCluster(of: Self.first)
  }

  /// Repeats a request to the leader until it succeeds.
  private func insist(_ fields: String, among hosts: [Int]) {
    expect("a request of the operator fails: \(fields)") {
      guard let reply = leader(among: hosts).flatMap({ cluster.ask("{\(fields)}", at: $0, within: 3_000) })
      else {
        return false
      }
      return reply["error"] == nil
    }
  }

  private func leader(among hosts: [Int]) -> Int? {
    hosts.first { cluster.status(of: $0)?.role == .leader }
  }

  // MARK: - The rules

  /// Waits until the nodes of some hosts are the only members of one cluster, and have caught up.
  private func awaitCluster(of hosts: [Int]) {
    expect("the nodes \(hosts) don't become a cluster of their own") {
      let statuses = hosts.compactMap(cluster.status)
      guard statuses.count == hosts.count, let leader = statuses.first(where: { $0.role == .leader }) else {
        return false
      }
      return leader.members.map(\.id) == statuses.map(\.id).sorted() && leader.changeIndex == nil
        && leader.members.allSatisfy {
          $0.isCaughtUp != false && $0.isVoter == ($0.site == leader.activeSite)
        }
        && statuses.allSatisfy { $0.leaderAddress == leader.address && $0.clusterID == leader.clusterID }
    }
  }

  private func expect(_ complaint: String, _ isDone: () -> Bool) {
    let end = cluster.now + 40_000
    while cluster.violations.isEmpty {
      // A status is up to 100 ms old.
      pass(200)
      if isDone() { return }
      if cluster.now >= end { cluster.timeline.fail(complaint) }
    }
  }

  /// Lets time pass, and checks meanwhile that no outsider gets in.
  private func pass(_ milliseconds: Int) {
    let end = cluster.now + milliseconds
    while cluster.now < end, cluster.violations.isEmpty {
      cluster.pass(min(100, end - cluster.now))
      let members = apart.members.compactMap(cluster.status).flatMap(\.members).map(\.id)
      for host in apart.outsiders {
        guard let status = cluster.status(of: host), members.contains(status.id) else { continue }
        cluster.timeline.fail("an outsider has joined: node \(host)")
      }
    }
  }
}
