import ArgumentParser
import RaftProcess
import RaftServer
import RaftSystem

extension SiteCommand {
  struct Failover: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Make a standby the active site, because that is lost. The last writes can be lost too.",
      discussion: """
        Give --ip a node of the standby, a majority of which must run. Its nodes keep their data, and become a cluster with a new ID. \
        The nodes of the old site stop serving as soon as they reach one of them. The command refuses while the standby hears \
        from a leader: use site switch then. After any failure, run it again.
        """)

    @OptionGroup var node: NodeConnectionOptions
    @Argument(help: "The name of the standby.", transform: SiteCommand.name) var site: String
    @Flag(help: "Don't ask for confirmation.") var yes = false

    func perform() throws {
      let contact = try SiteCommand.node(of: site, node)
      try SiteCommand.awaitReplay(at: contact, of: site, seconds: node.patience)
      let before = try ClusterProbe.view(of: contact, seconds: node.patience)
      let former = before.isStranded ? before.fork?.formerSite : before.votingSite(besides: site)
      if let former, !before.isFenced {
        if !node.json { print(consequences(before, replacing: former)) }
        fflush(nil)
        if !yes { try ConfirmationPrompt.demand(site: site) }
      }
      // The nodes wait for the limit on the lag by themselves, and an election may take ten seconds more.
      let seconds = node.patience + Int((before.lagMillisecondsMax ?? 0) / 1_000)
      do throws(NodeError) {
        let request = NodeRequest("site", [("action", "failover"), ("site", site)])
        _ = try NodeRequestClient.askOnce(request, at: contact, seconds: seconds)
      } catch {
        if case .refused(let failure) = error, failure.code == "waiting" {
          throw NodeError.notInTime(failure.message)
        }
        throw error
      }
      let after = try awaitLeader(at: contact)
      let (leader, cluster) = (after.leaderAddress ?? "", after.clusterID?.description ?? "")
      guard !node.json else {
        return print(JSONLine.text(["site": site, "leader": leader, "cluster": cluster]))
      }
      print("the site \(site) is active, and \(leader) is the leader of the cluster \(cluster)")
      guard let former else { return }
      print("when \(former) is back: \(Words.command("raftnode", "site", "rejoin", former))")
      print("if it is gone for good: \(Words.command("raftnode", "site", "remove", former))")
    }

    private func consequences(_ view: NodeStatus, replacing old: String) -> String {
      let standby = view.sites.first { $0.name == site && !$0.isActive }
      var lag = ". How long ago that was is unknown"
      if let standby, standby.knownLag != nil {
        lag = ", at most \(standby.lagInWords) ago"
      } else if let silence = standby?.overdueMilliseconds, silence > 0 {
        lag += ": \(view.address) has had no news for \(Words.time(silence))"
      }
      guard let limit = view.lagMillisecondsMax.map(Words.time) else {
        return """
          The site \(site) will take over from \(old). Every write is lost that \(old) has taken since \(site) was last up to date\(lag).
          If \(old) still runs, it serves its own clients until it reaches \(site) again. Their writes are lost too, and both sites \
          can grant the same lock. So stop its nodes first if you can.
          """
      }
      return """
        The site \(site) will take over from \(old). Its max-lag is \(limit), so at most the writes of that time are lost.
        \(old) stops serving within that time, and this command waits for it. Don't lift the limit at \(old) meanwhile.
        """
    }

    private func awaitLeader(at address: String) throws(NodeError) -> NodeStatus {
      let deadline = SystemClock.milliseconds + node.patience * 1_000
      while true {
        let view = try ClusterProbe.view(of: address, seconds: node.patience)
        if view.leaderAddress.flatMap(view.member)?.site == site { return view }
        guard SystemClock.milliseconds < deadline else {
          throw .notInTime("the site \(site) is active, but has no leader: see raftnode status")
        }
        WaitNotice.pause(milliseconds: 20, for: "a leader at the site \(site)")
      }
    }
  }

  /// Returns the address of a running node of a site.
  ///
  /// It asks all addresses at once, because those of a lost region come first in most shells, and never answer.
  static func node(of site: String, _ node: NodeConnectionOptions) throws(NodeError) -> String {
    func belongs(_ view: NodeStatus) -> Bool { view.clusterID != nil && view.ownSite == site }
    func serves(_ view: NodeStatus) -> Bool { belongs(view) && NodeFitness(view) == .serving }
    var findings = ClusterProbe.views(of: node.addresses, seconds: min(node.patience, 5), until: serves)
    let known = findings.compactMap(\.view).first { !$0.members.isEmpty }
    if let known, !findings.compactMap(\.view).contains(where: belongs) {
      let addresses = known.sites.first { $0.name == site }?.addresses
      guard let addresses else { throw .senseless(known.description(ofUnknownSite: site)) }
      findings = ClusterProbe.views(of: addresses, seconds: min(node.patience, 5), until: serves)
    }
    if let best = findings.first(where: { $0.view.map(serves) == true }) { return best.address }
    for finding in findings {
      if let view = finding.view, belongs(view) { return finding.address }
      if case .failure(.refused(let failure)) = finding.result { throw .refused(failure) }
    }
    let tried = Words.list(findings.map(\.address).sorted())
    throw .notInTime(
      known == nil
        ? "no node answers at \(tried). If that is the lost site, name a node of \(site) with --ip"
        : "no node of the site \(site) answers, at \(tried)")
  }

  /// Waits until a node that has just started has replayed its log. Until then, it knows neither its users nor the age of its data.
  static func awaitReplay(at address: String, of site: String, seconds: Int) throws(NodeError) {
    var request = NodeRequest("site", [("action", "lost"), ("site", site)])
    request.add("after", 1 << 53)
    let deadline = SystemClock.milliseconds + seconds * 1_000
    var hasSaid = false
    while true {
      do throws(NodeError) {
        _ = try NodeRequestClient.askOnce(request, at: address, seconds: seconds)
        return
      } catch {
        guard case .refused(let failure) = error else { throw error }
        guard failure.code == "not_ready", SystemClock.milliseconds < deadline else { return }
      }
      if !exchange(&hasSaid, with: true) {
        StandardError.write("raftnode: waiting until \(address) has replayed its log")
      }
      usleep(100_000)
    }
  }
}
