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
        "LAG is the time since a majority of a standby's nodes last had all committed writes. FAILOVER says which standby may fail over."
    )

    @OptionGroup var node: NodeConnectionOptions

    func perform() throws {
      let view = try SiteCommand.view(node)
      // Its table would show the sites as they were before the failover.
      if view.isFenced { try SiteCommand.refuse(stranded: [view.address], in: view) }
      print(node.json ? JSONLine.text(["sites": view.sites]) : view.siteTable)
      for problem in view.problems where problem.isOfFailover {
        StandardError.write("raftnode: \(problem.what)")
      }
      // Its lag counts from the failover, so the table alone would show it as a fresh standby.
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
      _ = try SiteCommand.change("designate", site, node, until: nil)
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
      _ = try SiteCommand.change("max_lag", site, milliseconds: limit, node, until: nil)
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
      let standby = try SiteCommand.view(node).sites.first { $0.name == site }
      if let standby, standby.mayFailOver, 2 * standby.reachableCount <= standby.addresses.count, !yes {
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
    var isMade = false
    while true {
      var obstacle = "the site \(site) has no leader yet"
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
          throw failure.code == "waiting" ? .notInTime("\(failure.message). Nothing has changed") : error
        }
        obstacle = error.description
      }
      guard SystemClock.milliseconds < deadline else {
        throw .notInTime(
          "the change is not confirmed within \(node.patience) s: \(obstacle). It needs a majority of the active site, and a "
            + "switch also one of the standby. Run the command again once they are up")
      }
      usleep(50_000)
    }
  }

  /// The errors that end with an election, or with another change of the members.
  static let passingCodes = [
    "refused", "no_leader", "not_leader", "not_ready", "leader_changed", "stopping", "deadline", "snapshot",
  ]
}

extension NodeStatus {
  var siteTable: String {
    let rows = sites.map { site in
      [
        site.name, site.isActive ? "active" : "standby", "\(site.reachableCount) of \(site.addresses.count)",
        site.isActive ? "-" : site.lagInWords,
        site.mayFailOver
          ? site.lagMillisecondsMax.map { "max-lag \(Words.time($0))" } ?? "yes" : site.isActive ? "-" : "no",
        site.addresses.joined(separator: ","),
      ]
    }
    return TextTable(["SITE", "ROLE", "REACHABLE", "LAG", "FAILOVER", "NODES"], rows).text
  }
}

extension SiteStatus {
  var lagInWords: String { "\(lagMilliseconds / 1_000).\(lagMilliseconds % 1_000 / 100) s" }
}
