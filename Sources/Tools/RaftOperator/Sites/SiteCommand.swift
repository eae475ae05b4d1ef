import ArgumentParser
import RaftProcess
import RaftServer
import RaftSystem
import RaftTransport

/// Shows the sites of the cluster, and switches between them.
struct SiteCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "site",
    abstract: "Show the sites of the cluster, switch or fail over to a standby, or split one off.",
    discussion: """
      A site is a group of nodes, such as those of one region. One site is active, and votes. The others are standbys, which \
      receive all data, and delay no request. To add one, start its nodes with --site NAME and --join ADDRESSES.
      """,
    subcommands: [
      List.self, Switch.self, Failover.self, Rejoin.self, MaxLag.self, Designate.self, SplitOff.self,
      Remove.self,
    ],
    defaultSubcommand: List.self)

  struct List: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "List each site's role, nodes and lag, as one node knows them.",
      discussion:
        "LAG is the time since a majority of a standby's nodes last had all committed writes, at most. FAILOVER says which standby "
        + "may fail over. It is unconfirmed until that standby has been seen up to date."
    )

    @OptionGroup var node: NodeConnectionOptions

    func perform() throws {
      let view = try SiteCommand.view(node)
      // Its table would show the sites as they were before the failover.
      if view.isStranded { try SiteCommand.refuse(stranded: [view.address], in: view) }
      print(node.json ? JSONLine.text(["sites": view.sites]) : view.siteTable)
      for problem in view.problems.filter(\.isOfFailover) + [view.problemOfFailover].compactMap(\.self) {
        StandardError.write("raftnode: \(problem.what)")
      }
      // The table alone would show it as a standby that is merely down.
      for site in view.sites where site.reachableCount == 0 {
        let advice = TextFile.trimmed(view.adviceOnRejoining(site.name))
        if !advice.isEmpty { StandardError.write("raftnode: \(advice)") }
      }
    }
  }

  struct Switch: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Make a standby the active site, without losing a write.",
      discussion: """
        The active site becomes a standby. Both sites must be running. The command refuses unless a majority of the standby \
        is up to date, and waits until that site has a leader. After any failure, run it again.
        """)

    @OptionGroup var node: NodeConnectionOptions
    @Argument(help: "The name of the standby.", transform: SiteCommand.name) var site: String

    func perform() throws {
      let view = try SiteCommand.change("switch", site, node) { view in
        view.activeSite == site && view.leaderAddress.flatMap(view.member)?.site == site
      }
      let leader = view.leaderAddress ?? ""
      if let count = view.sites.first?.addresses.count, count < 3, count < view.members.count - count {
        StandardError.write(
          "raftnode: \(site) has only \(TextFormatting.count(count, "node")), so the cluster now stops if one of them does"
        )
      }
      print(
        node.json
          ? JSONLine.text(["site": site, "leader": leader])
          : "the site \(site) is active, and \(leader) is the leader")
    }
  }

  struct Designate: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Choose the standby that may fail over, if there are several.",
      discussion: """
        By default, it is the first standby, and after a switch or a failover, the former active site. A majority of both the new \
        and the former choice must be up to date.
        """)

    @OptionGroup var node: NodeConnectionOptions
    @Argument(help: "The name of the standby.", transform: SiteCommand.name) var site: String

    func perform() throws {
      _ = try SiteCommand.change("designate", site, node) { $0.mayFailOver(site) }
      print(node.json ? JSONLine.text(["site": site]) : "the site \(site) may fail over")
    }
  }

  struct MaxLag: OperatorCommand {
    static let configuration = CommandConfiguration(
      commandName: "max-lag",
      abstract: "Limit what a failover can lose, at the price of depending on the standby.",
      discussion: """
        A failover then loses at most the writes of that time, and the two sites never serve at once. But while the standby lags \
        by more, or is lost, the cluster serves no reads or writes, until you lift the limit with off.
        """)

    @OptionGroup var node: NodeConnectionOptions
    @Argument(help: "The standby that may fail over.", transform: SiteCommand.name) var site: String
    @Argument(help: "From 1s to 10m, or off.", transform: MaxLag.milliseconds) var limit: Int

    @Sendable private static func milliseconds(_ text: String) throws -> Int {
      guard ArgumentParsing.word(text) != "off" else { return 0 }
      let limit = try QuantityParser.milliseconds(text)
      guard SiteChange.lagMillisecondsAllowed.contains(UInt64(clamping: limit)) else {
        throw ValidationError("it must be from 1s to 10m, or off")
      }
      return limit
    }

    func perform() throws {
      _ = try SiteCommand.change(
        "max_lag", site, milliseconds: limit, node, until: limit == 0 ? nil : { $0.mayFailOver(site) })
      guard !node.json else {
        return print(JSONLine.text(["site": site, "max_lag_ms": limit == 0 ? nil : limit]))
      }
      guard limit > 0 else {
        return print(
          "the site \(site) has no max-lag. If it fails over while this site still runs, both take writes")
      }
      print(
        """
        the max-lag of the site \(site) is \(Words.time(UInt64(limit))). While it lags by more, or is lost, the cluster serves nothing, \
        until you run: \(Words.command("raftnode", "site", "max-lag", site, "off"))
        """)
    }
  }

  struct Remove: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract:
        "Remove all members of a standby, which then shut down with status \(ExitStatus.removed.rawValue).",
      discussion: "Stop nodes with --elastic first, or they join again.")

    @OptionGroup var node: NodeConnectionOptions
    @Argument(help: "The name of the standby.", transform: SiteCommand.name) var site: String
    @Flag(help: "Don't ask for confirmation if the standby can't be reached.") var yes = false

    func perform() throws {
      let view = try SiteCommand.view(node)
      // A site that has lost its right to fail over may not know that.
      if let standby = view.sites.first(where: { $0.name == site }),
        site == view.designatedSite ?? view.failoverSite,
        2 * standby.reachableCount <= standby.addresses.count, !yes
      {
        print(
          """
          The site \(site) cannot be reached. If it has failed over, or ever does, it will no longer fence this cluster, and both will \
          take writes. Continue only if its nodes are gone for good.
          """)
        try ConfirmationPrompt.demand(site: site)
      }
      // The queried node may be among those that are removed, so only the leader's answer counts.
      _ = try SiteCommand.change("remove", site, node, until: nil)
      print(node.json ? JSONLine.text(["site": site]) : "the site \(site) is removed")
    }
  }

  @Sendable static func name(_ text: String) throws -> String {
    let name = TextFile.trimmed(text)
    guard SiteName.isValid(name) else { throw ValidationError("the name of a site must be \(SiteName.rule)") }
    return name
  }

  static func view(_ node: NodeConnectionOptions) throws(NodeError) -> NodeStatus {
    let view = try NodeStatus(try node.ask(.status), of: node.ip)
    guard !view.members.isEmpty else {
      throw .notInTime(
        "\(view.address) is not in a cluster yet: see \(Words.command("raftnode", "status", "--ip", node.ip))"
      )
    }
    return view
  }

  /// Throws if a failover has left one of some nodes behind.
  private static func refuse(stranded addresses: [String], in view: NodeStatus) throws(NodeError) {
    for problem in view.problems where problem.isOfFailover && problem.node.map(addresses.contains) == true {
      throw .notInTime("\(problem.what) \(problem.advice) \(problem.commands.joined(separator: ", or "))")
    }
  }

  /// Repeats a change through elections and other changes, and then waits until a status shows its result.
  private static func change(
    _ action: String, _ site: String, milliseconds: Int? = nil, _ node: NodeConnectionOptions,
    until isDone: ((NodeStatus) -> Bool)?
  ) throws(NodeError) -> NodeStatus {
    var view = try view(node)
    guard view.sites.contains(where: { $0.name == site }) else {
      throw .senseless(view.description(ofUnknownSite: site))
    }
    let target =
      action == "remove" || milliseconds == 0 ? [] : view.members.filter { $0.site == site }.map(\.address)
    try refuse(stranded: [view.address] + (view.activeSite == site ? [] : target), in: view)
    if let active = view.sites.first, active.name != site, view.leaderAddress == nil,
      2 * active.reachableCount <= active.addresses.count
    {
      throw .notInTime(
        "\(view.address) reaches \(active.reachableCount) of the \(active.addresses.count) nodes of the active site "
          + "\(active.name), and this change needs a majority of them. If that site is lost, see "
          + Words.command("raftnode", "site", "failover", "--help"))
    }
    // The queried node may fail meanwhile.
    let addresses = node.addresses + view.members.map(\.address).filter { !node.addresses.contains($0) }
    let deadline = SystemClock.milliseconds + node.patience * 1_000
    let before = view
    var isMade = false
    while true {
      var obstacle =
        action == "switch" ? "the site \(site) has no leader yet" : "the site \(site) is not seen up to date"
      do throws(NodeError) {
        if !isMade {
          var request = NodeRequest("site", [("action", action), ("site", site)])
          if let milliseconds { request.add("ms", milliseconds) }
          _ = try NodeRequestClient.ask(request, anyOf: addresses, seconds: min(node.patience, 5))
          isMade = true
        }
        guard let isDone else { return view }
        view = try NodeStatus(try NodeRequestClient.ask(.status, anyOf: addresses, seconds: 2), of: node.ip)
        if isDone(view) { return view }
      } catch {
        if case .refused(let failure) = error, !passingCodes.contains(failure.code) {
          guard failure.code == "waiting" else { throw error }
          throw .notInTime("\(failure.message). \(remark(onRefusalAfter: before, at: addresses))")
        }
        obstacle = error.description
      }
      guard SystemClock.milliseconds < deadline else {
        throw .notInTime(
          "the change is not confirmed within \(node.patience) s: \(obstacle). It needs a majority of the active site, and a "
            + "switch also one of the standby. Run the command again once they are up")
      }
      WaitNotice.pause(milliseconds: 50, for: "the sites to confirm the change")
    }
  }

  /// Returns what a refused change has left behind. It takes several steps, and an earlier leader may have taken some.
  private static func remark(onRefusalAfter before: NodeStatus, at addresses: [String]) -> String {
    let leaders = ClusterProbe.views(of: addresses, seconds: 2) {
      $0.isLeader && $0.clusterID == before.clusterID
    }
    guard
      let after = leaders.compactMap(\.view).first(where: { $0.isLeader && $0.clusterID == before.clusterID })
    else {
      return "To see which standby may fail over now, run raftnode site"
    }
    let isConfirmed = after.isFailoverUnconfirmed != true
    if after.failoverSite == before.failoverSite, isConfirmed || before.isFailoverUnconfirmed == true {
      return "Nothing has changed"
    }
    guard let site = after.failoverSite else { return "No standby may fail over now: see raftnode status" }
    return isConfirmed
      ? "The site \(site) is now the one that may fail over"
      : "The site \(site) is the one that may fail over, but only once it has heard from the leader again"
  }

  /// The errors that end with an election, or with another change of the members.
  static let passingCodes = [
    "refused", "no_leader", "not_leader", "not_ready", "leader_changed", "stopping", "deadline", "snapshot",
  ]
}

extension NodeStatus {
  fileprivate func mayFailOver(_ site: String) -> Bool {
    sites.contains { $0.name == site && $0.mayFailOver }
  }

  var siteTable: String {
    let rows = sites.map { site in
      [
        site.name, site.isActive ? "active" : "standby", "\(site.reachableCount) of \(site.addresses.count)",
        site.isActive ? "-" : site.lagInWords,
        site.isActive ? "-" : site.failoverInWords,
        site.addresses.joined(separator: ","),
      ]
    }
    return TextTable(["SITE", "ROLE", "REACHABLE", "LAG", "FAILOVER", "NODES"], rows).text
  }
}

extension SiteStatus {
  fileprivate var failoverInWords: String {
    let answer = mayFailOver ? "yes" : isFailoverUnconfirmed ? "unconfirmed" : "no"
    return lagMillisecondsMax.map { (mayFailOver ? "" : "\(answer), ") + "max-lag \(Words.time($0))" }
      ?? answer
  }
}
