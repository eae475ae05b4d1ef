import RaftCore
import RaftJSON
import RaftKVMachine
import RaftServer

/// Puts a standby through a ``StandbyTrouble``, and checks that no request at the active site waits for it.
struct StandbyTrial {
  let sites: SimulatedSites
  let trouble: StandbyTrouble

  /// Long enough for silent members to be removed, and for new clock readings to count.
  private static let troubleMilliseconds = 4_000

  private var cluster: SimulatedCluster { sites.cluster }
  private var hosts: [Int] { sites.standby.hosts }

  private var stopsStandby: Bool { [.cutOff, .down, .slowDisks].contains(trouble) }

  func run() {
    let listener = cluster.connect(to: sites.random.pick(hosts))
    defer { listener.close() }
    listener.call("SUBSCRIBE far")
    sites.pass(2 * sites.plan.roundTrip)
    let (begin, elections) = (cluster.now, cluster.elections)
    start()
    // The leader can't have noticed the trouble yet.
    if stopsStandby { requireRefusal() }
    while sites.isSound, cluster.now < begin + Self.troubleMilliseconds {
      probeActiveSite()
      sites.pass(sites.random.draw(200...900))
    }
    if sites.isSound { checkReports(after: cluster.now - begin) }
    if cluster.elections != elections { sites.fail("a standby has caused an election") }
    end()
  }

  private func start() {
    let victim = sites.random.pick(hosts)
    switch trouble {
    case .nothing: break
    case .cutOff: cluster.isolate(hosts)
    case .down: cluster.crash(hosts, isSilent: sites.random.oneIn(2))
    case .slowDisks:
      for host in hosts { cluster.machines[host].syncMilliseconds = Self.troubleMilliseconds + 1_500 }
    case .narrowLink:
      cluster.link(sites.active.hosts, hosts, roundTrip: sites.plan.roundTrip, bitsPerSecond: 20_000)
    case .wrongClocks:
      let error = sites.random.pick([-3_600_000, 3_600_000])
      for host in hosts { cluster.machines[host].calendarErrorMilliseconds = error }
    case .lostVolume: renew(victim)
    case .removal:
      let request = #"{"type":"member","action":"remove","addr":"\#(cluster.address(of: victim))"}"#
      if sites.askLeader(request, at: victim)?["data"]?.bool != true {
        sites.fail("a standby's member can't be removed")
      }
      // An elastic node asks to return by itself.
      if !sites.plan.isElastic { renew(victim) }
    }
  }

  private func renew(_ host: Int) {
    cluster.crash([host], isSilent: sites.random.oneIn(2))
    cluster.emptyVolume(of: host)
    cluster.start([host])
  }

  private func end() {
    cluster.isolate([])
    cluster.link(sites.active.hosts, hosts, roundTrip: sites.plan.roundTrip)
    for host in hosts {
      (cluster.machines[host].syncMilliseconds, cluster.machines[host].calendarErrorMilliseconds) = (2, 0)
    }
    cluster.start(hosts.filter { !cluster.running.contains($0) })
    for _ in 0..<(trouble == .cutOff ? 10 : 0) {
      let reply = cluster.ask(
        #"{"type":"get","key":"marker","consistency":"stale"}"#, at: sites.random.pick(hosts))
      if reply?["data"]?["value"]?.string != "kept" {
        sites.fail("a standby drops its state while it catches up")
      }
      sites.pass(100)
    }
    // Until then, the standby's nodes would still count with their former clocks after a switch.
    if trouble == .wrongClocks { sites.pass(6_000) }
  }

  // MARK: - The active site

  private func probeActiveSite() {
    let connection = cluster.connect(to: sites.random.pick(sites.active.hosts))
    defer { connection.close() }
    let expiry = cluster.now + 60_000
    for command in [
      "SET probe 1 PXAT \(expiry)", "PTTL probe", "PUBLISH far news", "SUBSCRIBE near\(expiry)",
    ] {
      let begin = cluster.now
      let reply = connection.call(command)
      guard reply?.isError == false, cluster.now - begin < sites.plan.roundTrip * 3 / 4 else {
        return sites.fail("a standby delays a request: \(command) took \(cluster.now - begin) ms")
      }
      if command.hasPrefix("PTTL"), case .integer(let left)? = reply,
        abs(cluster.now + Int(left) - expiry) > 1_000
      {
        sites.fail("a standby changes the cluster's time: by \(cluster.now + Int(left) - expiry) ms")
      }
    }
  }

  private func checkReports(after milliseconds: Int) {
    guard let leader = cluster.leader, let status = cluster.status(of: leader) else { return }
    let blamed = ClusterHealthVerdict(status).problems.filter { problem in
      problem.node.flatMap(cluster.hosts.network.host).map(sites.active.hosts.contains) ?? true
    }
    if let problem = blamed.first {
      sites.fail("a standby's trouble is blamed on the active site: \(problem.what)")
    }
    guard stopsStandby else { return }
    for host in sites.active.hosts + (trouble == .cutOff ? hosts : []) {
      let lag = Int(cluster.status(of: host)?.sites.last?.knownLag ?? 0)
      if abs(lag - milliseconds) > 2_000 {
        sites.fail("a standby's lag is wrong: node \(host) says \(lag) ms after \(milliseconds) ms")
      }
    }
    requireRefusal()
  }

  private func requireRefusal() {
    let reply = sites.askLeader(sites.request(toSwitchTo: sites.standby), at: sites.active.hosts[0])
    if reply?["error"]?["code"]?.string != "waiting" {
      sites.fail("a switch to a late standby isn't refused at once")
    }
  }
}
