import ArgumentParser
import RaftJSON
import RaftProcess
import RaftServer
import RaftSystem
import RaftTransport

/// The options of commands that wait for a node to become a member.
struct MemberWaitOptions: ParsableArguments {
  @Option(
    name: .customLong("ip"),
    help: ArgumentHelp(
      "Any node of the cluster, or several, separated by commas. The first one that can serve is used. "
        + NodeAddressParser.defaultHelp, valueName: "host:port,..."))
  var givenIP: String?

  var ip: String { NodeAddressParser.list(givenIP ?? NodeAddressParser.standard).joined(separator: ",") }

  @Flag(help: "Print the answer as a JSON object.")
  var json = false

  @Option("How long to wait for the change; 1 to 86400.", valueName: "seconds", read: QuantityParser.seconds)
  var patience = 300

  @OptionGroup var login: LoginOptions

  @OptionGroup var security: SecurityOptions

  func validate() throws { try NodeAddressParser.validate(givenIP, patience) }

  var addresses: [String] { NodeAddressParser.list(ip) }

  /// Repeats a step until it is done, or the time is up. It reports what it is waiting for whenever that
  /// changes.
  ///
  /// - Parameter step: Returns nil if it is done, or else what it is waiting for.
  func wait(for goal: String, _ step: () throws(NodeError) -> String?) throws(NodeError) {
    try Self.wait(for: goal, within: patience, step)
  }

  /// The same for a command with other options.
  static func wait(for goal: String, within seconds: Int, _ step: () throws(NodeError) -> String?)
    throws(NodeError)
  {
    let deadline = SystemClock.milliseconds + seconds * 1_000
    let line = ProgressLine()
    defer { line.end() }
    var told: String?
    while let reason = try reasonToWait(step, hasBegun: told != nil) {
      // If only the numbers differ, the progress line shows them.
      if reason.filter({ !$0.isNumber }) != told?.filter({ !$0.isNumber }) {
        line.end()
        StandardError.write("waiting: \(reason)")
      }
      told = reason
      line.tell(reason)
      guard SystemClock.milliseconds < deadline else {
        line.end()
        throw .notInTime("\(goal) within \(seconds) s: \(reason)")
      }
      usleep(200_000)
    }
  }

  private static func reasonToWait(
    _ step: () throws(NodeError) -> String?, hasBegun: Bool
  ) throws(NodeError) -> String? {
    do throws(NodeError) {
      return try step()
    } catch {
      switch error {
      // An election is worth waiting for.
      case .refused(let failure) where passes(failure): return failure.message
      // So is a node that has answered before.
      case .unreachable where hasBegun: return error.description
      case .nobody where hasBegun: return error.description
      default: throw error
      }
    }
  }

  private static func passes(_ failure: NodeErrorReply) -> Bool {
    [
      "waiting", "no_leader", "not_leader", "leader_changed", "no_answer", "busy", "deadline",
      "snapshot",
    ]
    .contains(failure.code)
  }

  /// Returns these options with members in place of a node that is in no cluster.
  func reachingMembers() throws(NodeError) -> Self {
    var options = self
    options.givenIP = try ClusterProbe.contacts(through: addresses, seconds: min(patience, 5)).joined(
      separator: ",")
    return options
  }

  func view() throws(NodeError) -> NodeStatus {
    try NodeStatus(try NodeRequestClient.ask(.status, anyOf: addresses, seconds: min(patience, 5)), of: ip)
  }

  func show(_ words: String, _ object: [String: any JSONConvertible]) {
    print(json ? JSONLine.text(object) : words)
  }
}

extension MemberCommand {
  struct Add: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Let new nodes join, and wait until each is a voter, or has caught up as a standby.",
      discussion: """
        Start a node at each address, with an empty directory and any member in --peers, before or after this command. \
        The command reports their progress, and why a node is refused. The nodes may join within an hour, even if the command \
        exits earlier.
        """)

    @OptionGroup var node: MemberWaitOptions
    @Argument(help: ArgumentHelp("The addresses of the new nodes.", valueName: "host:port")) var address:
      [String]

    func perform() throws {
      var pending: [String] = []
      for text in address.flatMap(NodeAddressParser.list) {
        let endpoint = try ArgumentParsing.endpoint(text).description
        if !pending.contains(endpoint) { pending.append(endpoint) }
      }
      guard !pending.isEmpty else { throw ValidationError("Missing the address of a new node") }
      let node = try node.reachingMembers()
      let goal = pending.count == 1 ? "\(pending[0]) does not vote" : "not all nodes have joined"
      try node.wait(for: goal) { () throws(NodeError) in
        let view = try node.view()
        guard view.clusterID != nil else {
          throw .senseless(
            "\(view.address) is not in a cluster itself: see \(Words.command("raftnode", "status", "--ip", node.ip))"
          )
        }
        var obstacles: [String] = []
        for address in pending {
          if let obstacle = try Self.admit(address, to: view, through: node) {
            obstacles.append(obstacle)
          } else {
            pending.removeAll { $0 == address }
          }
        }
        return obstacles.isEmpty ? nil : obstacles.joined(separator: "; ")
      }
    }

    /// Permits a node to join, and returns what it waits for. If it has joined, prints that, and returns nil.
    private static func admit(_ address: String, to view: NodeStatus, through node: MemberWaitOptions)
      throws(NodeError) -> String?
    {
      let newcomer = Result { () throws(NodeError) in try ClusterProbe.view(of: address, seconds: 2) }
      if case .success(let newcomer) = newcomer, let cluster = newcomer.clusterID, cluster != view.clusterID {
        throw .senseless(
          "\(address) is a node of another cluster, \(cluster): start it with an empty directory, and --peers \(view.address)"
        )
      }
      let members = view.members.filter { $0.address == address }
      if let joined = members.first(where: view.hasJoined), isRunning(joined, newcomer) {
        node.show(
          joined.isVoter ? "\(address) votes" : "\(address) is up to date in the standby \(joined.site)",
          ["addr": address, "id": joined.id, "role": joined.isVoter ? "voter" : "learner"])
        return nil
      }
      guard members.isEmpty else { return obstacle(newcomer, at: address, members, view) }
      let permission = NodeRequest("member", [("action", "add"), ("addr", address)])
      _ = try NodeRequestClient.ask(permission, anyOf: node.addresses, seconds: min(node.patience, 5))
      if case .success(let newcomer) = newcomer, newcomer.awaited.isEmpty {
        return obstacle(.success(newcomer), at: address, members, view)
      }
      // The members know the reason even if the new node doesn't answer this command.
      let problems = view.problems + view.members.flatMap { $0.problems ?? [] }
      return problems.first { $0.kind == .notAdmitted && $0.node == address }?.what
        ?? obstacle(newcomer, at: address, members, view)
    }

    /// Returns whether the node at a member's address is that member. If this machine can't reach it, the cluster decides.
    private static func isRunning(_ member: NodeStatus.MemberStatus, _ answer: Result<NodeStatus, NodeError>)
      -> Bool
    {
      switch answer {
      case .success(let view): view.id == member.id
      case .failure(.unreachable(_, let obstacle)): obstacle.isOfNetwork && member.isReachable
      // The node may serve fewer clients than the others.
      case .failure(.refused): member.isReachable
      case .failure: false
      }
    }

    private static func obstacle(
      _ newcomer: Result<NodeStatus, NodeError>, at address: String, _ members: [NodeStatus.MemberStatus],
      _ view: NodeStatus
    ) -> String {
      switch newcomer {
      // The node's own advice would be to trust this machine, which the join doesn't need.
      case .failure(.refused(let failure)) where failure.code == "not_ready":
        return "\(address) has not caught up yet"
      case .failure(let error):
        guard case .unreachable(_, let obstacle) = error else { return "\(error)" }
        return obstacle == .refused
          ? "no node is running there; start it: raftnode --ip \(address) "
            + (view.hasSites ? "--site NAME --join" : "--peers") + " \(view.address)"
            + (view.storeName == .log ? "" : " --store \(view.storeName.rawValue)")
            + (view.isEncrypted == true ? " (and the cluster's --key or TLS options)" : "")
          : "\(address) does not answer: \(obstacle)"
      case .success(let newcomer):
        if let learner = members.first(where: { $0.id == newcomer.id }) {
          if let received = newcomer.receivedSnapshotBytes {
            return "\(address) is a learner, and has received \(received) bytes of a snapshot"
          }
          let behind = newcomer.appliedIndex.distance(to: view.commitIndex)
          return
            "\(address) is a \(learner.isVoter ? "voter" : "learner"), \(TextFormatting.count(behind, "entry", "entries")) behind"
            + (learner.isVoter || view.isStandby(learner) || view.members.count(where: \.isVoter) < 3
              ? "" : "; it becomes a voter once it has kept up for ten seconds")
        }
        if let obstacle = newcomer.joinObstacle { return "\(address) is waiting to join: \(obstacle)" }
        return newcomer.awaited.isEmpty
          ? "\(address) is trying to join"
          : "\(address) is waiting for \(Words.list(newcomer.awaited)): do its --peers belong to this cluster?"
      }
    }
  }

  struct Replace: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Replace a member with a new node, in one change.",
      discussion: """
        Use this if a member has lost its data. Start the new node with an empty directory and any other member in --peers, \
        at the address of the lost one or elsewhere, before or after this command. The command waits until the new node has \
        caught up and votes, and the old one is removed. The cluster never has fewer members than before.
        """)

    @OptionGroup var node: MemberWaitOptions
    @Argument(help: "Address or id of the member to replace.", transform: NodeAddressParser.member) var old:
      String
    @Argument(help: ArgumentHelp("The address of the new node.", valueName: "host:port")) var new: String

    func perform() throws {
      let place = try ArgumentParsing.endpoint(new).description
      let node = try node.reachingMembers()
      let before = try node.view()
      // The queried node may be the one to replace, so all other members follow.
      let addresses = node.addresses + before.members.map(\.address).filter { !node.addresses.contains($0) }
      let named = before.members.filter { $0.address == old || "\($0.id)" == old }
      // The new node may already be a member, at the same address.
      guard let member = named.first(where: { !$0.isReachable }) ?? named.first else {
        throw NodeError.senseless(
          "no member has the address or id \(old); the members are \(Self.names(before))")
      }
      if let voter = before.members.first(where: { $0.address == place && $0.isVoter }), voter.id != member.id
      {
        throw NodeError.senseless(
          "\(place) is already a voter, and cannot replace another one. To remove the other member: "
            + Words.command("raftnode", "member", "remove", "\(member.id)", "--ip", node.ip))
      }
      let request = NodeRequest(
        "member", [("action", "replace"), ("addr", "\(member.id)"), ("with", place)])
      var newcomer: NodeStatus.MemberStatus?
      try node.wait(for: "\(member.address) was not replaced") { () throws(NodeError) in
        do throws(NodeError) {
          _ = try NodeRequestClient.ask(request, anyOf: addresses, seconds: 15)
        } catch {
          // This command has admitted the new node, which may have taken the place when it joined.
          guard case .refused(let failure) = error, failure.code == "not_a_member" else { throw error }
        }
        let view = try NodeStatus(
          try NodeRequestClient.ask(.status, anyOf: addresses, seconds: 5), of: node.ip)
        if view.members.contains(where: { $0.id == member.id }) {
          return "\(member.address) is being removed"
        }
        newcomer = view.members.first { $0.address == place && view.hasJoined($0) }
        if newcomer == nil, !view.members.contains(where: { $0.address == place }) {
          throw .notInTime("\(member.address) was removed, but there is no member at \(place)")
        }
        return newcomer == nil ? "\(place) is not a voter yet" : nil
      }
      let role = newcomer?.isVoter == false ? "learner" : "voter"
      node.show(
        "\(place) is a \(role), and replaces \(member.address)",
        ["addr": place, "id": newcomer?.id, "role": role, "replaced": member.id])
    }

    private static func names(_ view: NodeStatus) -> String { Words.list(view.members.map(\.address)) }
  }
}
