import RaftServer

// Problems of a cluster, worded for an operator who was just woken up: one sentence for the problem, one for
// the fix.

extension ClusterReport {
  package var foundProblems: [Problem] {
    var reported: [Problem] = []
    for view in findings.compactMap(\.view) { reported.merge(view.problems) }
    guard asked.clusterID != nil else {
      // The other advice would be to start a node that doesn't exist.
      reported.merge(problemsOfPeers.isEmpty ? problemsWithoutCluster : problemsOfPeers)
      return reported
    }
    guard !asked.isStranded else { return reported.filter(\.isOfFailover) }
    var found =
      problemOfQuorum + problemOfLeadership
    for problem in findings.compactMap(problem) { found.merge([problem]) }
    found += problemsOfLinks
    found += views.flatMap(foundProblems(with:)) + problemsOfChecks + problemsOfOutsider
    found.merge(reported)
    found.merge(problemsOfVerdict(besides: found))
    found.dropEffects()
    return found
  }

  // MARK: - Commands

  /// Returns the name of a member in a command. That is its address, or its id if another member has the same
  /// address.
  private func name(of member: NodeStatus.MemberStatus) -> String {
    newest.members.contains { $0.address == member.address && $0.id != member.id }
      ? "\(member.id)" : member.address
  }

  /// Returns the command that replaces the member at an address with a new node there.
  func replaceCommand(_ address: String) -> String {
    let member = newest.member(at: address).map(name) ?? address
    return Words.command("raftnode", "member", "replace", member, address, "--ip", contact)
  }

  // MARK: - Without a cluster

  /// Nodes that were started with the address of a node that doesn't exist. No node answers there, and no
  /// other list contains it. If there are none, the nodes whose lists are too short.
  private var problemsOfPeers: [Problem] {
    let waiting = findings.compactMap(\.view).filter {
      $0.clusterID == nil && $0.founders.contains($0.address)
    }
    let mistyped = waiting.compactMap { view -> Problem? in
      let others = waiting.filter { $0.id != view.id }
      let strays = view.founders.filter { address in
        findings.contains { $0.address == address && $0.view == nil }
          && !others.contains { $0.founders.contains(address) }
      }
      // Two lists with the same mistake say nothing about a third.
      guard !strays.isEmpty, let right = others.map(\.founders).first(where: { $0.contains(view.address) })
      else {
        return nil
      }
      return Problem(
        .wrongPeers, at: view.address,
        "\(view.address) was started with \(Words.list(strays)) in --peers, but no node answers there, and no other node "
          + "lists it.",
        advice: Self.restart(view, among: right))
    }
    guard mistyped.isEmpty else { return mistyped }
    let all = Set(waiting.flatMap(\.founders)).sorted()
    return waiting.compactMap { view -> Problem? in
      let lacking = waiting.map(\.address).filter { !view.founders.contains($0) }
      guard !lacking.isEmpty else { return nil }
      return Problem(
        .wrongPeers, at: view.address,
        "\(view.address) was started without \(Words.list(lacking)) in --peers, but a new cluster needs the same set of "
          + "addresses on all nodes.",
        advice: Self.restart(view, among: all))
    }
  }

  private static func restart(_ view: NodeStatus, among founders: [String]) -> String {
    "Stop \(view.address), and start it again with --peers \(founders.filter { $0 != view.address }.joined(separator: ","))."
  }

  private var problemsWithoutCluster: [Problem] {
    guard !asked.awaited.isEmpty || asked.joinObstacle == nil else {
      return [.notAdmitted(asked.address, reason: asked.joinObstacle)]
    }
    let others = findings.filter { $0.address != asked.address && $0.view == nil }
    let running = asked.awaited.filter { address in !others.contains { $0.address == address } }
    let advice =
      asked.joinObstacle.map { "\($0.prefix(1).uppercased())\($0.dropFirst())." }
      ?? (others.isEmpty
        ? "If all of them are running, check the log of \(asked.address) for nodes that were started with different --peers."
        : "Start \(Words.list(others.map(\.address))), with the same set of addresses in --ip and --peers.")
    return [
      Problem(
        .notFounded, at: asked.address,
        asked.awaited.isEmpty
          ? "\(asked.address) is not in a cluster yet: it is waiting for the cluster to form, or to be admitted."
          : "\(asked.address) is not in a cluster yet: it waits for \(Words.list(asked.awaited))"
            + (running.isEmpty || others.isEmpty ? "." : " (already running: \(Words.list(running)))."),
        advice: advice)
    ]
  }

  // MARK: - The cluster as a whole

  private var problemOfQuorum: [Problem] {
    guard aliveVoters.count < quorum else { return [] }
    let missing = voters.filter { !answers($0) && !isHidden($0) }
    let names = Words.list(missing.map(\.address))
    let gone = missing.filter { $0.store == .memory && isEnded($0) }
    let rescue = views.max { $0.appliedIndex < $1.appliedIndex }
      .map { "First, copy the data: \(Problem.staleSnapshotCommand(at: $0.address)). " }
    // An in-memory survivor has no directory to recover from, and loses the only copy when it stops.
    let isRecoverable = adviceOnLostDisks == nil || views.contains { $0.store == .durable }
    let isLost = isMajorityLostFromMemory || !isRecoverable
    return [
      Problem(
        .noQuorum, at: nil,
        "\(aliveVoters.count) of \(voters.count) voters answer, and \(quorum) are needed: "
          + "nothing can be written or read.",
        advice: isLost
          ? "The data \(isRecoverable ? "in the memory of \(Words.list(gone.map(\.address)))" : "of \(names)") is lost: this cluster cannot come back. "
            + (rescue ?? "")
            + "Stop all nodes. Then start them again with the same commands to bootstrap a new, empty cluster, and load "
            + "the keys of that file or a backup with raftnode import FILE. To keep users and settings too, see raftnode snapshot restore --help."
          : adviceOnLostDisks
            ?? newest.adviceOnFailover
            + "Get \(names) back: run the same command as before. You need at least "
            + "\(quorum - aliveVoters.count) of them. Only if their data is lost for "
            + "good, see raftnode recover --help. If they crash again at each start, "
            + "search their logs for 'recover --before' instead.")
    ]
  }

  /// If the process of an in-memory node has ended, the node can never return as the same voter.
  private var isMajorityLostFromMemory: Bool {
    voters.count { $0.store == .durable || answers($0) || isHidden($0) || !isEnded($0) } < quorum
  }

  /// The recovery if so many voters run without their data that the others are no majority; otherwise nil.
  private var adviceOnLostDisks: String? {
    let empty = findings.compactMap(\.view).filter { $0.clusterID == nil }.map(\.address)
    let lost = voters.filter { !answers($0) && empty.contains($0.address) }.map(\.address).sorted()
    guard voters.count - lost.count < quorum else { return nil }
    let survivors = Words.list(newest.members.map(\.address).filter { !lost.contains($0) }.sorted())
    return
      "There is no data on \(Words.list(lost)). If the directories still exist, start those nodes with the right --volume. "
      + "Otherwise, the data survives only on \(survivors), perhaps without the latest writes. Stop the survivors, and leave the empty "
      + "nodes running. On the survivor for which raftnode check shows the newest entry, run raftnode recover --force-new-cluster --volume DIR, and "
      + "start it. Start other survivors with empty directories. Restart each node with that survivor in --peers, unless it has it there or in "
      + "--other-peers, and admit it with raftnode member add."
  }

  /// Whether the process of a member that doesn't answer is known to have ended. Its successor may be a learner already.
  private func isEnded(_ member: NodeStatus.MemberStatus) -> Bool {
    guard let finding = findings.first(where: { $0.address == member.address }) else { return false }
    switch finding.result {
    case .failure(.unreachable(_, .refused)): return true
    case .success(let view): return view.id != member.id
    case .failure: return lastWords(of: member.address) != nil
    }
  }

  private var problemOfLeadership: [Problem] {
    var foundProblems: [Problem] = []
    for view in views where view.isLeader && view.term < newest.term {
      foundProblems.append(
        Problem(
          .formerLeader, at: view.address,
          "\(view.address) still believes that it leads, in term \(view.term), but the others are in term \(newest.term).",
          advice:
            "It steps down by itself within a second. If it does not, check the network between it and the other nodes."
        ))
    }
    if let leader, let silence = leader.silenceMilliseconds, silence > Self.silenceMillisecondsMax {
      foundProblems.append(
        Problem(
          .leaderAlone, at: leader.address,
          "\(leader.address) leads, but has not heard from a majority for \(Words.time(silence)).",
          advice: "Check the network between it and the other nodes."))
    }
    guard leaderAddress == nil, aliveVoters.count >= quorum else { return foundProblems }
    let cuts = views.filter { view in
      !reached(by: view).isEmpty && 1 + reached(by: view).filter(\.isVoter).count < quorum
    }
    let elsewhere = views.compactMap(\.leaderAddress).first { address in
      !views.contains { $0.address == address }
    }
    let what: String
    if let elsewhere {
      what = "\(elsewhere) is the leader according to the other nodes, but does not answer here."
    } else {
      what = "There is no leader at the moment: nothing can be written or read until one is elected."
    }
    foundProblems.append(
      Problem(
        .noLeader, at: elsewhere, what,
        advice: cuts.isEmpty
          ? "An election takes about a second. If this lasts longer, check the network between the nodes, and their disks."
          : "\(Words.list(cuts.map(\.address))) cannot reach enough of the others: check the network between them."
      ))
    return foundProblems
  }

  private func reached(by view: NodeStatus) -> [NodeStatus.MemberStatus] {
    view.members.filter { $0.address != view.address && $0.isReachable }
  }

  // MARK: - Nodes that don't answer as they should

  private static var adviceWithoutMajority: String {
    "It can't get its vote back, because the majority is lost."
  }

  private func problem(with finding: AddressResult) -> Problem? {
    let address = finding.address
    guard let member = newest.member(at: address) ?? asked.member(at: address) else { return nil }
    switch finding.result {
    case .failure(let error):
      guard !answers(member), !isVouchedFor(member) else { return nil }
      var problem = silence(of: member, error)
      problem.advice = newest.adviceOnRejoining(member.site) + problem.advice
      return problem
    case .success(let view) where views.contains(view):
      if let known = newest.members.first(where: { $0.id == view.id }) {
        let isSuccessor =
          known.address == address && !known.isVoter && voters.contains { $0.address == address }
        guard isSuccessor else { return move(of: known, to: address) }
      }
      return Problem(
        .newIncarnation, at: address,
        "\(address) was restarted without its previous data, and is not a voter yet.",
        advice: isMajorityLostFromMemory
          ? Self.adviceWithoutMajority
          : "It joins by itself, and gets its vote back. If that takes long, check its log.")
    case .success(let view):
      if let fork = newest.fork, view.clusterID.map(fork.formerClusters.contains) == true {
        return .unfenced(address, besides: fork.site)
      }
      if let fork = view.fork, asked.clusterID.map(fork.formerClusters.contains) == true {
        return view.isStranded ? nil : .unfenced(asked.address, besides: fork.site)
      }
      let joining = newest.hasSites ? "--site \(member.site), with a member in --join" : "a member in --peers"
      guard view.clusterID == nil else {
        return Problem(
          .otherCluster, at: address,
          "The node at \(address) belongs to another cluster, \(view.clusterID.map { "\($0)" } ?? "").",
          advice:
            "If you have recovered or restored that node, keep its directory, and move those of the old members aside. "
            + "Otherwise, it has the directory of another node. Start it with the right --volume. If its data is "
            + "lost, start it with an empty --volume and \(joining), and replace it:",
          commands: [replaceCommand(address)])
      }
      let needsOperator = member.store == .durable && !view.isLogStore
      // Without a majority, no member can be replaced.
      let canBeReplaced = needsOperator && aliveVoters.count >= quorum
      let obstacle = adviceOnLostDisks == nil ? view.joinObstacle : nil
      return Problem(
        .emptyMember, at: address,
        "The node at \(address) has no data, and is trying to join"
          + (obstacle.map { ". It is waiting: \($0)." } ?? "."),
        advice: needsOperator
          ? "If it was started with the wrong --volume, or with another --store"
            + (newest.hasSites ? " or --site \(member.site)" : "") + ", start it with the right options. "
            + "If its data is lost, replace it\(canBeReplaced ? ":" : " once a majority answers.")"
          : isMajorityLostFromMemory
            ? Self.adviceWithoutMajority
            : "It joins by itself, and gets its vote back, as long as the others are a majority.",
        commands: canBeReplaced ? [replaceCommand(address)] : [])
    }
  }

  private func move(of member: NodeStatus.MemberStatus, to address: String) -> Problem? {
    guard member.address != address else { return nil }
    return Problem(
      .moved, at: address,
      "The member \(member.address) runs at \(address) now, which is the address of another member.",
      advice:
        "The leader records the move once it finds that other member at a new address. Start it there, or remove it."
    )
  }

  private func silence(of member: NodeStatus.MemberStatus, _ error: NodeError) -> Problem {
    let address = member.address
    let isHeard =
      (leader?.member(at: address)?.silenceMilliseconds).map { $0 < Self.silenceMillisecondsMax } ?? false
    var problem = Problem(
      .noAnswer, at: address, "", advice: "")
    guard case .unreachable(_, let obstacle) = error else {
      problem = Problem(
        .noNode, at: address, "\(address) answers, but not as a node of this cluster: \(error).")
      problem.advice =
        "Check which program listens at that address. Start the node there, or elsewhere with a new --ip."
      if case .refused(let failure) = error, failure.code == "too_many_connections" {
        problem.what = "\(address) has reached its limit of clients, and accepts no more."
        problem.advice = "Close client connections, or restart it with a larger --max-clients."
      } else if error.needsLogin {
        problem.what = "\(address) refuses this shell: \(error)."
        problem.advice = "Log in, or restart that node with the same --trust as the others."
      }
      return problem
    }
    problem.what = "\(address) does not answer: \(obstacle)."
    // A container takes its name and its route with it.
    if let words = lastWords(of: address), obstacle == .refused || obstacle.isOfNetwork && !member.isReachable
    {
      return stopped(member, words)
    }
    if isHeard, member.isReachable, obstacle.isOfNetwork {
      problem.advice =
        "It is running: the leader hears from it. Check the network between this machine and the node."
      return problem
    }
    switch obstacle {
    case .refused:
      problem.advice =
        "Check the end of its log, and its disk. If the log gives no reason, the node was killed: see journalctl -k. "
      addWayBack(of: member, to: &problem)
    case .silent:
      problem.advice =
        "Its process is suspended (to resume it: kill -CONT PID), its disk hangs, or its machine is overloaded. If it does "
        + "not recover, kill it and start it again."
    case .noConnection, .noWay:
      problem.advice =
        "Its machine is off, or the network to it is down. Check both, and any firewalls. "
      addWayBack(of: member, to: &problem)
    case .noAddress:
      problem.what =
        "\(address) is down: \(newest.address) does not hear from it, and its name does not resolve here."
      addWayBack(of: member, to: &problem)
    case .notSecure:
      problem.advice =
        "Start it with the same --key as the other nodes, and give this command their current CA certificate as --authority."
    case .closed, .endless, .other:
      problem.advice = "Check its log. If it does not recover, start it again with the same command."
    }
    return problem
  }

  private func addWayBack(of member: NodeStatus.MemberStatus, to problem: inout Problem) {
    if member.isVoter, voters.count > 3,
      findings.contains(where: { $0.address == member.address && $0.isUnresolved })
    {
      problem.what +=
        " If the cluster was scaled down, it still counts as one of \(voters.count) voters until it is removed."
    }
    problem.advice += "Start it again with the same command."
    if !member.isVoter, !newest.isStandby(member) {
      problem.advice +=
        " If you have scaled down, and use --remove-dead-after, just wait for its removal."
    }
    // Without a majority, no member can be removed.
    guard aliveVoters.count >= quorum else { return }
    problem.commands = [
      Words.command("raftnode", "member", "remove", name(of: member), "--ip", contact)
    ]
    if member.store == .durable {
      problem.advice +=
        " If it is gone for good, either remove it, or replace it with a new node that you start there with an empty --volume:"
      problem.isChoice = true
      problem.commands.append(replaceCommand(member.address))
    } else {
      problem.advice += " If it is gone for good, remove it:"
    }
  }

  private func stopped(_ member: NodeStatus.MemberStatus, _ words: NodeStatus.LastWords) -> Problem {
    let address = member.address
    let time = Words.ago(words.ageMilliseconds)
    guard words.isFailure else {
      var problem = Problem(
        .stopped, at: address, "\(address) does not answer: it was shut down \(time), by SIGTERM or SIGINT.",
        advice: "")
      addWayBack(of: member, to: &problem)
      return problem
    }
    let isFull = ["No space left", "Disk quota", "File too large", "disk is full"].contains {
      words.reason.contains($0)
    }
    if words.cause == .tooOld {
      return Problem(
        .tooOld, at: address,
        "\(address) does not answer: it stopped \(time), because its version is too old for the cluster.",
        advice:
          "Install the version that the other nodes run, and start it again with the same command. Its data is intact."
      )
    }
    if words.cause == .machine, !isFull {
      return Problem(
        .machineFailed, at: address,
        "\(address) does not answer: it stopped \(time), because \(words.reason).",
        advice:
          "The cause is in the program's state machine. Fix it, and start the node again with the same directory: "
          + "it repeats that step. To reject a command, apply must return an outcome instead of throwing.")
    }
    return Problem(
      isFull ? .diskFull : .storeFailed, at: address,
      "\(address) does not answer: it stopped \(time), because "
        + (isFull ? "its disk is full (\(words.reason))." : "its store failed: \(words.reason)."),
      advice: isFull
        ? "Free space on the disk of its --volume, outside of that directory, then start it again with the same command."
        : "Check its disk, and its --volume with raftnode check. If the data is lost, start a new node there with "
          + "an empty --volume, and replace it:",
      commands: isFull ? [] : [replaceCommand(address)])
  }

  // MARK: - Nodes that answer, but have a problem

  /// The missing connections between nodes that both answer here.
  private var problemsOfLinks: [Problem] {
    views.compactMap { view in
      let cut = view.members.filter { !$0.isReachable && $0.address != view.address && answers($0) }
      guard !cut.isEmpty else { return nil }
      let isAlone =
        voters.contains { $0.id == view.id } && 1 + reached(by: view).filter(\.isVoter).count < quorum
      return Problem(
        isAlone ? .cutOff : .cut, at: view.address,
        "\(view.address) does not reach \(Words.list(cut.map(\.address))), although this command does"
          + (isAlone ? ". The node is cut off from the majority, and cannot serve its clients." : "."),
        advice: "Check the network and the firewalls between them, in this direction.")
    }
  }

  private func foundProblems(with view: NodeStatus) -> [Problem] {
    var foundProblems = view.problemsOfStorage
    if leader != nil, view.leaderAddress == nil {
      foundProblems.append(
        Problem(
          .knowsNoLeader, at: view.address,
          "\(view.address) knows no leader, although there is one, and cannot serve its clients.",
          advice:
            "This normally resolves within a second. If it does not, check the "
            + "network between it and \(newest.address)."
        ))
    }
    return foundProblems
  }

  // MARK: - Notes

  package var notes: [String] {
    guard asked.clusterID != nil else { return [] }
    var notes: [String] = []
    if aliveVoters.count == quorum, voters.count > aliveVoters.count {
      notes.append("If one more voter fails, the cluster stops.")
    }
    if voters.count == 1 {
      notes.append("There is only one voter: if it fails, no other node can take over.")
    }
    if voters.count == 2 {
      notes.append("There are only two voters: if one of them fails, the cluster stops.")
    }
    for member in newest.activeMembers where !member.isVoter {
      let state = leader.map { " (\($0.state(of: member)))" } ?? ""
      notes.append("\(member.address) is a learner: it receives all data, but has no vote\(state).")
    }
    if let change = newest.changeIndex {
      notes.append("A membership change is in progress, in entry \(change).")
    }
    notes += notesOfSites + notesOfPeers + notesOfPriorities + notesOfReach
    notes += newest.notesOfQueues
    notes += notesOfOptions + notesOfMemory + notesOfRefusedClients
    // All nodes have the same notes about users.
    for note in views.flatMap(\.notes) where !notes.contains(note) { notes.append(note) }
    return notes + notesOfLag + notesOfBackups + notesOfChecks + notesOfLevel
  }
}
