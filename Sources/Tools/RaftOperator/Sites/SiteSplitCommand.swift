import ArgumentParser
import RaftCore
import RaftJSON
import RaftKVMachine
import RaftKVSupport
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

extension SiteCommand {
  struct SplitOff: OperatorCommand {
    static let configuration = CommandConfiguration(
      commandName: "split", abstract: "Make a standby a cluster of its own, and move some namespaces to it.",
      discussion: """
        First point the clients of those namespaces at the standby's nodes. The namespaces then pause for a moment, and no write is \
        lost. Each cluster deletes what the other owns, and answers requests for it with an error. The command ends once the \
        other namespaces are gone from the disks of the new cluster. The nodes finish a split without this command. To see how it has \
        ended, run the command again.
        """)

    @OptionGroup var node: NodeConnectionOptions
    @Argument(help: "The name of the standby.", transform: SiteCommand.name) var site: String
    @Option(
      name: [.customShort("n"), .customLong("namespace")],
      help: ArgumentHelp(
        "A namespace that moves, or the number of a database. Repeat it for several.", valueName: "name"))
    var namespaces: [String] = []
    @Flag(help: "Only check, and show what would move.") var dryRun = false
    @Flag(help: "Split although some clients are at the wrong site. They get errors afterwards.")
    var ignoreClients = false
    @Flag(
      help:
        "Split although a namespace has no keys, users, functions or clients, as if its name were mistyped.")
    var allowEmpty = false
    @Flag(help: "Give up an unfinished split, and serve its namespaces again.") var abandon = false
    @Flag(
      help:
        "With --abandon: do so although the site can't be reached, and may have split off. It removes the site."
    )
    var force = false
    @OptionGroup var confirmation: ConfirmationPrompt

    /// The names as nodes store them.
    private var names: [String] {
      Set(namespaces.map { Bytes(($0 == "0" ? "default" : $0).utf8) }).sorted {
        $0.lexicographicallyPrecedes($1)
      }
      .map { String(decoding: $0, as: UTF8.self) }
    }

    func validate() throws {
      guard abandon || !force else { throw ValidationError("--force needs --abandon") }
      guard !abandon else {
        guard !dryRun else { throw ValidationError("--dry-run excludes --abandon") }
        return
      }
      guard (1...Split.labelsMax).contains(names.count) else {
        throw ValidationError("name 1 to \(Split.labelsMax) namespaces, each with --namespace")
      }
      guard names.allSatisfy(NamespaceName.isValid) else {
        throw ValidationError("a namespace \(NamespaceName.requirement)")
      }
    }

    func perform() throws {
      for name in namespaces { try node.checkIsUnambiguous(name) }
      let view = try SiteCommand.view(node)
      let parents = view.members.filter { $0.site != site }.map(\.address)
      if abandon { return try giveUp(in: view, at: parents) }
      let leaving = view.members.filter { $0.site == site }.map(\.address)
      if let split = view.split, view.repeatsSplit(of: site, namespaces: names) {
        guard !dryRun else {
          return print("the split of the site \(site) has \(split.isOpen ? "begun" : "finished") already")
        }
        return try report(split.isOpen ? try awaitEnd(at: parents, or: leaving) : split)
      }
      guard view.sites.contains(where: { $0.name == site }) else {
        throw NodeError.senseless(view.description(ofUnknownSite: site))
      }
      try check(view)
      guard !dryRun else { return }
      var request = NodeRequest("site", [("action", "split"), ("site", site)])
      request.add("namespaces", names)
      StandardError.write("raftnode: splitting; once that has begun, it goes on without this command")
      try insist(on: request, at: parents)
      try report(try awaitEnd(at: parents, or: leaving, after: view.split?.id))
    }

    private func check(_ view: NodeStatus) throws {
      let preview = SplitPreview(of: site, with: names, in: view, seconds: min(node.patience, 10))
      var obstacles = preview.obstacles + (ignoreClients ? [] : preview.strayClients)
      obstacles += (allowEmpty ? [] : preview.unusedNames).map {
        "the namespace \(Bytes($0.utf8).legibleWord) is empty and unused: check its name, or add --allow-empty"
      }
      if let other = view.split, other.isOpen {
        obstacles.insert("the split of the site '\(other.site)' has not finished", at: 0)
      }
      if !node.json {
        print((preview.lines + (ignoreClients ? preview.strayClients : [])).joined(separator: "\n"))
      } else if dryRun {
        print(
          JSONLine.text(["site": site, "namespaces": names, "checks": preview.lines, "obstacles": obstacles]))
      }
      fflush(nil)
      guard obstacles.isEmpty else {
        for obstacle in obstacles { StandardError.write("raftnode: \(obstacle)") }
        if !ignoreClients, !preview.strayClients.isEmpty {
          StandardError.write(
            "raftnode: point each client at the site that will serve its namespace, or add --ignore-clients")
        }
        StandardError.write("raftnode: nothing was changed")
        throw ExitCode(ExitStatus.negative.rawValue)
      }
      if dryRun, !node.json { print("the site \(site) can split off; nothing was changed") }
      if !dryRun, confirmation.isNeeded { try confirmation.ask("Two clusters cannot be merged again.") }
    }

    /// Repeats a request through elections and other changes.
    private func insist(on request: NodeRequest, at addresses: [String]) throws(NodeError) {
      let deadline = SystemClock.milliseconds + node.patience * 1_000
      while true {
        do throws(NodeError) {
          _ = try NodeRequestClient.ask(request, anyOf: addresses, seconds: min(node.patience, 5))
          return
        } catch {
          if case .refused(let failure) = error, !SiteCommand.passingCodes.contains(failure.code) {
            throw failure.code == "waiting" ? .notInTime("\(failure.message). Nothing has changed") : error
          }
          guard SystemClock.milliseconds < deadline else {
            throw .notInTime(
              "the request is not confirmed within \(node.patience) s: \(error). Run the command again")
          }
        }
        WaitNotice.pause(milliseconds: 50, for: "the cluster to confirm the request")
      }
    }

    /// Returns the status of one of several nodes, and whether they serve this client only with a login or with trust.
    private static func status(at addresses: [String]) -> (view: NodeStatus?, needsLogin: Bool) {
      do throws(NodeError) {
        let reply = try NodeRequestClient.ask(.status, anyOf: addresses, seconds: 2)
        return (try NodeStatus(reply, of: addresses.first ?? ""), false)
      } catch {
        return (nil, error.needsLogin)
      }
    }

    /// Waits until the old cluster knows how the split has ended.
    ///
    /// - Parameter leaving: The site's nodes. Without a key or users, only they go on serving a command on their machines.
    private func awaitEnd(at addresses: [String], or leaving: [String], after former: UInt64? = nil)
      throws(NodeError) -> SplitStatus
    {
      let deadline = SystemClock.milliseconds + node.patience * 1_000
      while true {
        let old = Self.status(at: addresses)
        let view = old.needsLogin ? Self.status(at: leaving).view : old.view
        if let split = view?.split, split.id != former, !split.isOpen { return split }
        guard SystemClock.milliseconds < deadline else {
          throw .notInTime(
            "the split has not finished within \(node.patience) s, and goes on without this command: see "
              + Words.command("raftnode", "status", "--ip", addresses.first ?? node.ip))
        }
        WaitNotice.pause(milliseconds: 50, for: "the split to finish")
      }
    }

    private func report(_ split: SplitStatus) throws(NodeError) {
      guard ![.abandoned, .forced].contains(split.state) else {
        throw .notInTime("the split was abandoned, and the old cluster serves the \(split.title) again")
      }
      let (remaining, refusing) = awaitErasure(after: split)
      show(split, isErased: remaining.isEmpty)
      guard !remaining.isEmpty else { return }
      fflush(nil)
      let place = refusing.map { " on a machine of the site, with --ip \($0)" } ?? ""
      throw .notInTime(
        "the other namespaces may still be on the disks of the site \(site): \(remaining.joined(separator: "; ")). "
          + "Each node erases them by itself once it follows its cluster. To confirm that, run the command again\(place)"
      )
    }

    /// Waits for each node of the site as long as it follows a leader, because the time grows with the data. Returns why the
    /// others haven't finished, and a node that doesn't serve this machine, which is no longer a member's there.
    private func awaitErasure(after split: SplitStatus) -> (remaining: [String], refusing: String?) {
      var refusing: String?
      var (remaining, lastHeard) = ([String](), SystemClock.milliseconds)
      var noticeTime = lastHeard + 5_000
      for address in split.addresses {
        while true {
          let (view, needsLogin) = Self.status(at: [address])
          guard !needsLogin else {
            remaining.append("\(address) does not serve this machine without a login")
            refusing = refusing ?? address
            break
          }
          let own = view?.split.flatMap { $0.id == split.id && $0.state == .taken ? $0 : nil }
          if own?.isErased == true { break }
          let now = SystemClock.milliseconds
          if own?.isErased == false, view?.leaderAddress != nil { lastHeard = now }
          let isOld = own != nil && own?.isErased == nil
          guard !isOld, now < lastHeard + node.patience * 1_000 else {
            let reason =
              isOld
              ? "needs an upgrade" : view == nil ? "does not answer" : "follows no leader of the new cluster"
            remaining.append("\(address) \(reason)")
            break
          }
          if now >= noticeTime {
            StandardError.write(
              "raftnode: the site has split off; waiting until \(address) has erased the other namespaces")
            noticeTime = now + 60_000
          }
          usleep(50_000)
        }
      }
      return (remaining, refusing)
    }

    private func show(_ split: SplitStatus, isErased: Bool) {
      let (cluster, nodes) = (split.cluster?.description ?? "", split.addresses.joined(separator: ","))
      guard !node.json else {
        return print(
          JSONLine.text([
            "site": site, "cluster": cluster, "namespaces": split.namespaces, "nodes": split.addresses,
            "erased": isErased,
          ]))
      }
      let join =
        split.addresses.count > 1
        ? "Give the nodes of \(site) --join \(nodes), so that one with an empty disk finds its cluster."
        : "Start the node of \(site) without --join from now on."
      print(
        """
        the site \(site) is now the cluster \(cluster), and serves the \(split.title)
        \(isErased ? "The other namespaces are gone from its disks, and it" : "Once it has deleted the other namespaces, it") \
        makes its own backups, if there is a schedule. The old cluster deletes the moved ones in the background.
        Still to do:
        - \(join)
        - Those nodes have the old cluster's key, if it has one. Rotate the key in each cluster, with its own copy of the file: raftnode key renew --help
        - Users of all namespaces, such as admins, are now in both clusters. Remove those that each doesn't need: raftnode user list
        - If both clusters back up to one destination, give the nodes of \(site) their own --backup-name, unless they have one.
        - All other namespaces are closed in the new cluster, even new ones. To use one there: raftnode namespaces reopen NAME
        """)
    }

    private func giveUp(in view: NodeStatus, at parents: [String]) throws {
      guard let split = view.split, split.site == site else {
        throw NodeError.senseless("the site \(site) has begun no split")
      }
      if split.isOpen {
        if force, split.state != .frozen, !confirmation.yes {
          print(
            """
            The site \(site) may have split off, and may be serving the \(split.title). This cluster would serve them too, without \
            the writes that \(site) has taken, until it reaches that site. Continue only if the site's nodes are gone for good.
            """)
          try ConfirmationPrompt.demand(site: site)
        }
        var request = NodeRequest("site", [("action", "abandon_split"), ("site", site)])
        // Without the question, the split must not have gone any further meanwhile.
        request.add("force", force && (split.state != .frozen || confirmation.yes))
        try insist(on: request, at: parents)
      } else if ![.abandoned, .forced].contains(split.state) {
        throw NodeError.senseless("the site \(site) has split off already")
      }
      print(
        node.json
          ? JSONLine.text(["site": site])
          : "the split is abandoned, and this cluster serves the \(split.title) again")
    }
  }
}
