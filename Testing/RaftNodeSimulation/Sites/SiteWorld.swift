import RaftCore
import RaftJSON
import RaftServer

/// Up to three sites of whole nodes, and their operator's requests. A subclass has the rules that hold at every moment.
class SiteWorld {
  static let (main, west) = ([0, 1, 2], [3, 4, 5])

  let cluster: SimulatedCluster
  var random: RandomSource
  /// The nodes of a second standby, and those that may join the first one.
  let east: [Int]
  let spares: [Int]
  /// The nodes that should be members.
  var members: [Int]
  private(set) var lastFailoverRequest = 0
  /// Changes the options of each node that is set up from now on.
  var adjust: (inout ReplicaOptions) -> Void = { _ in }
  private let usesLeases: Bool
  let hasShortLog: Bool

  init(
    seed: UInt64, east: [Int], spares: [Int] = [], usesLeases: Bool, hasShortLog: Bool,
    log: ((String) -> Void)?
  ) {
    (random, self.east, self.spares) = (RandomSource(seed: ~seed), east, spares)
    (self.usesLeases, self.hasShortLog) = (usesLeases, hasShortLog)
    members = Self.main + Self.west + east
    cluster = SimulatedCluster(
      hosts: members.count + spares.count, hasLogStore: NodeSimulationPlan.hasLogStore(seed: seed),
      seed: seed, log: log)
  }

  /// Sets up the machines, and the links between the sites.
  func build(roundTrip: Int) {
    cluster.hosts.mayCloseConnections = true
    cluster.link(Self.main, Self.west + spares + east, roundTrip: roundTrip)
    cluster.link(east, Self.west, roundTrip: roundTrip)
    for host in cluster.machines.indices {
      cluster.machines[host].peers = Self.main.contains(host) ? Self.main : []
      cluster.machines[host].syncMilliseconds = random.pick([0, 2, 10])
      // A spare node waits for the other one, which is in no cluster either.
      configure(host, joining: Self.main.contains(host) ? [] : spares.contains(host) ? spares : Self.main)
    }
  }

  var isSound: Bool { cluster.violations.isEmpty }
  func fail(_ rule: String) { if isSound { cluster.timeline.fail(rule) } }

  func site(of host: Int) -> String {
    Self.main.contains(host) ? "main" : east.contains(host) ? "east" : "west"
  }
  func hosts(of name: String) -> [Int] { members.filter { site(of: $0) == name } }

  private func configure(_ host: Int, joining others: [Int], replacing predecessor: NodeID? = nil) {
    let (site, addresses) = (site(of: host), others.map(cluster.address))
    cluster.machines[host].configure = { [usesLeases, hasShortLog, adjust] options in
      (options.site, options.joinAddresses, options.predecessor) = (site, addresses, predecessor)
      (options.foundsWithLeaseReads, options.settleMilliseconds) = (usesLeases, 500)
      options.checks = StateCheckOptions()
      options.checks?.intervalMilliseconds = 5_000
      if hasShortLog {
        (options.retainedEntries, options.logEntriesMax, options.snapshotEntries) = (5, 40, 60)
      }
      adjust(&options)
    }
  }

  /// Starts a node with an empty volume, as after it has moved its data aside.
  func renew(_ host: Int, joining others: [Int]? = nil) {
    configure(host, joining: others ?? members, replacing: cluster.status(of: host)?.id)
    cluster.crash([host])
    cluster.emptyVolume(of: host)
    cluster.start([host])
    if !members.contains(host) { members.append(host) }
  }

  func cut(_ some: [Int], from others: [Int]) {
    cluster.timeline.note("cut: \(some) from \(others)")
    cluster.hosts.network.cuts += some.flatMap { one in
      others.flatMap { [(from: one, to: $0), (from: $0, to: one)] }
    }
  }

  func join(_ some: [Int], to others: [Int]) {
    cluster.timeline.note("mended: \(some) and \(others)")
    cluster.hosts.network.cuts.removeAll {
      some.contains($0.from) && others.contains($0.to) || others.contains($0.from) && some.contains($0.to)
    }
  }

  func start(_ some: [Int]) { cluster.start(some.filter { !cluster.running.contains($0) }) }

  // MARK: - The operator

  /// Sends a request about a site. With little patience, the reply is lost.
  @discardableResult
  func ask(
    _ action: String, _ site: String, _ fields: String = "", at host: Int, within milliseconds: Int = 3_000
  )
    -> JSONValue?
  {
    if action == "failover" { lastFailoverRequest = cluster.now }
    let reply = cluster.ask(
      #"{"type":"site","action":"\#(action)","site":"\#(site)"\#(fields)}"#, at: host, within: milliseconds)
    cluster.timeline.note(
      "node \(host) answers \(action) \(site): \(reply?["error"]?["message"]?.string ?? (reply == nil ? "nothing" : "done"))"
    )
    look()
    return reply
  }

  /// Repeats a request to the leader until it succeeds.
  func insist(_ action: String, _ site: String, _ fields: String = "") {
    cluster.require(within: 20_000) {
      let reply = cluster.leader.flatMap { ask(action, site, fields, at: $0) }
      return reply?["data"]?.bool == true
        ? nil : "a change of sites fails: \(action): \(reply?["error"]?["message"]?.string ?? "")"
    }
  }

  // MARK: - The rules

  func pass(_ milliseconds: Int) {
    let end = cluster.now + milliseconds
    while cluster.now < end, isSound {
      cluster.pass(min(50, end - cluster.now))
      look()
    }
  }

  func look() {}

  /// Returns the node among some that leads in the highest term.
  func leader(among hosts: [Int]) -> Int? {
    hosts.filter { cluster.status(of: $0)?.role == .leader }
      .max { (cluster.status(of: $0)?.term ?? .zero) < (cluster.status(of: $1)?.term ?? .zero) }
  }

  /// Lets time pass until a condition holds. Returns whether it does.
  @discardableResult
  func wait(atMost milliseconds: Int, step: Int = 50, until isDone: () -> Bool) -> Bool {
    let end = cluster.now + milliseconds
    while isSound, !isDone() {
      guard cluster.now < end else { return false }
      pass(step)
    }
    return true
  }

  /// Waits until all nodes are members of one cluster, and up to date.
  func settle() {
    let end = cluster.now + 40_000
    while isSound, let complaint = complaintAboutMembers {
      if cluster.now >= end { fail(complaint) }
      pass(100)
    }
  }

  private var complaintAboutMembers: String? {
    guard let leader = cluster.leader.flatMap(cluster.status) else { return "there is no leader" }
    let statuses = members.compactMap(cluster.status)
    guard leader.members.map(\.id) == statuses.map(\.id).sorted(), leader.changeIndex == nil,
      statuses.allSatisfy({ $0.leaderAddress == leader.address && $0.clusterID == leader.clusterID })
    else { return "the sites don't become one cluster" }
    return leader.members.allSatisfy {
      $0.isCaughtUp != false && $0.isVoter == ($0.site == leader.activeSite)
    }
      ? nil : "a member doesn't catch up"
  }
}
