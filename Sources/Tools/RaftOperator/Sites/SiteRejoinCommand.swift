import ArgumentParser
import RaftJSON
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem

extension SiteCommand {
  struct Rejoin: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract:
        "Make the fenced nodes of a site a standby again, and list the writes that the failover has lost.",
      discussion: """
        The command first saves those writes in a file on this machine, with a JSON object on each line. Each node then moves its \
        data into a subdirectory of its --volume, and copies the data of the active site. The command waits for that. It also gives up \
        an unfinished failover. After any failure, or for a node that returns later, run it again.
        """)

    @OptionGroup var node: MemberWaitOptions
    @Argument(help: "The name of the site.", transform: SiteCommand.name) var site: String
    @Option(
      help: ArgumentHelp(
        "The file for the lost writes, or - for standard output. (default: lost-writes-CLUSTER.jsonl)",
        valueName: "file"), transform: ArgumentParsing.path)
    var report: String?

    func perform() throws {
      let (active, nodes) = try awaitFences()
      let stranded = nodes.filter { $0.view?.isStranded == true }
      for finding in stranded {
        try SiteCommand.awaitReplay(at: finding.address, of: site, seconds: node.patience)
      }
      let fenced = stranded.filter { $0.view?.isFenced == true }
      let lost = try LostWrites(at: fenced.map(\.address), survivor: active, seconds: min(node.patience, 30))?
        .saving(as: report ?? "lost-writes-\(fenced.first?.view?.clusterID?.description ?? "").jsonl")
      let isOfMajority = fenced.compactMap(\.view).allSatisfy { view in
        let voters = view.members.filter(\.isVoter).map(\.id)
        return view.isAtStandby
          || 2 * fenced.count { $0.view.map { voters.contains($0.id) } == true } > voters.count
      }
      if let lost { tell(lost.summary(isOfMajority: isOfMajority)) }
      var asides: [JSONValue] = []
      for finding in stranded {
        guard let view = finding.view else { continue }
        let request = NodeRequest("site", [("action", "rejoin"), ("site", site)])
        _ = try NodeRequestClient.askOnce(request, at: finding.address, seconds: min(node.patience, 30))
        let aside = RejoinFile.asideName(of: view.id)
        tell(
          "\(finding.address) moves its data to \(aside) in its --volume; delete that when you no longer need it"
        )
        asides.append(JSONValue(["addr": finding.address, "aside": aside]))
      }
      let formers = stranded.compactMap(\.view?.id)
      try node.wait(for: "the site \(site) is no standby yet") { () throws(NodeError) in
        let view = try ClusterProbe.view(of: active, seconds: 5)
        return nodes.filter { $0.view != nil }.lazy.compactMap {
          obstacle(at: $0.address, in: view, replacing: formers)
        }.first
      }
      let absent = nodes.filter { $0.view == nil }.map(\.address)
      if node.json {
        print(JSONLine.text(["site": site, "nodes": asides, "absent": absent, "lost": lost?.json ?? .null]))
      }
      guard absent.isEmpty else {
        throw NodeError.notInTime(
          "\(Words.list(absent)) did not answer: run this again once it is up, or remove that member")
      }
      tell("all nodes of the site \(site) are members, and up to date")
      if lost?.gap != nil { throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue) }
    }

    private func tell(_ text: String) {
      if node.json || report == "-" { StandardError.write(text) } else { print(text) }
    }

    /// Waits until the surviving cluster has a leader, and each running node of the site either belongs to it, or knows that it
    /// doesn't. Returns the address of that leader, and the site's nodes.
    private func awaitFences() throws(NodeError) -> (active: String, nodes: [ClusterReport.AddressResult]) {
      var found: (active: String, nodes: [ClusterReport.AddressResult]) = ("", [])
      let given = ClusterProbe.views(of: node.addresses, seconds: 5) { !$0.members.isEmpty }
      let known = given.compactMap(\.view).first { !$0.members.isEmpty }
      let first = if let known { known } else { try node.view() }
      // Nodes that were started a moment ago don't answer yet.
      let endOfGrace = SystemClock.milliseconds + min(node.patience * 500, 10_000)
      try node.wait(for: "the site \(site) cannot rejoin") { () throws(NodeError) in
        var all = ClusterProbe.views(of: Set(first.members.map(\.address)).sorted(), seconds: 2)
        // Each side may have changed its members since the failover.
        let further = Set(all.compactMap(\.view).flatMap(\.members).map(\.address)).subtracting(
          all.map(\.address))
        all += ClusterProbe.views(of: further.sorted(), seconds: 2)
        let seen = all.compactMap(\.view)
        let replaced = seen.compactMap(\.fork).filter { $0.state != .unfinished }.flatMap(\.formerClusters)
        let leaders = seen.filter {
          $0.isLeader && !$0.isStranded && $0.clusterID.map(replaced.contains) == false
        }
        // Each failover raises the term far beyond those before it.
        guard let leader = leaders.max(by: { $0.term < $1.term }) else { return "no other site has a leader" }
        let addresses = ([leader] + seen.filter(\.isStranded)).flatMap(\.members).filter { $0.site == site }
          .map(\.address)
        guard !addresses.isEmpty else { throw .senseless(leader.description(ofUnknownSite: site)) }
        found = (
          leader.address, all.filter { addresses.contains($0.address) }.sorted { $0.address < $1.address }
        )
        let views = found.nodes.compactMap(\.view)
        if let absent = found.nodes.first(where: { $0.view == nil }), SystemClock.milliseconds < endOfGrace {
          return "\(absent.address) does not answer"
        }
        guard leader.activeSite != site || views.contains(where: \.isStranded) else {
          throw .senseless("the site \(site) is active, and none of its nodes is fenced")
        }
        return views.first { $0.clusterID != nil && $0.clusterID != leader.clusterID && !$0.isStranded }
          .map { "\($0.address) is not fenced yet, because it cannot reach the site \(leader.activeSite)" }
      }
      return found
    }

    private func obstacle(at address: String, in view: NodeStatus, replacing formers: [NodeID]) -> String? {
      let member = view.members.first { $0.address == address && !formers.contains($0.id) }
      if let member, view.hasJoined(member) { return nil }
      let own = try? ClusterProbe.view(of: address, seconds: 2)
      guard member == nil else {
        return "\(address) is catching up"
          + (own?.receivedSnapshotBytes.map { ", with \($0) bytes of a snapshot" } ?? "")
      }
      guard let own else { return "\(address) is restarting; if a program embeds it, start that again" }
      return own.joinObstacle.map { "\(address) is waiting to join: \($0)" } ?? "\(address) is trying to join"
    }
  }
}
