import RaftServer

// The verdict that the status page shows too, and the results of the checks that compare the members' data.

extension ClusterReport {
  /// The verdict on the leader's status, corrected by what the members say about themselves.
  package var verdict: ClusterHealthVerdict {
    var status = newest
    status.leaderAddress = leaderAddress
    status.checks = checks
    status.problems.merge(views.flatMap(\.problems).filter { $0.kind == .conflictingHistory })
    status.members = status.members.map(corrected)
    return ClusterHealthVerdict(status)
  }

  private func corrected(_ known: NodeStatus.MemberStatus) -> NodeStatus.MemberStatus {
    var member = known
    guard let view = views.first(where: { $0.id == member.id }) else {
      member.isReachable = isVouchedFor(known)
      return member
    }
    (member.problems, member.space) = (nil, nil)
    if view.receivedSnapshotBytes != nil, member.snapshot == nil { member.snapshot = .init() }
    if view.isRegaining || view.isDiskHanging {
      member.isCaughtUp = false
    }
    // Under load, a sound follower lacks entries at any moment, and has them half a second later.
    if (later.first { $0.id == view.id } ?? view).appliedIndex >= newest.commitIndex { member.lag = 0 }
    member.isWithdrawn = view.members.first { $0.id == view.id }?.isWithdrawn
    return member
  }

  /// The checks, as the leader knows them. If it takes no part in them, another node may.
  private var checks: StateCheckStatus? { newest.checks ?? views.lazy.compactMap(\.checks).first }

  /// Returns the problems that only the verdict finds. A node that has a problem among `others` is late for
  /// that reason.
  func problemsOfVerdict(besides others: [Problem]) -> [Problem] {
    verdict.problems.compactMap { problem in
      var detailed = problem
      let verify = Words.command("raftnode", "verify", "--ip", askedAt)
      switch problem.kind {
      // The answers of all nodes say more about these.
      case .noQuorum, .noLeader, .noAnswer, .notFounded: return nil
      case .catchingUp:
        guard !others.contains(where: { $0.node == problem.node }) else { return nil }
        detailed.advice =
          "This resolves by itself. Until then, check with --can-stop before you stop another node."
      case .dataDiffers:
        detailed.advice =
          "Until all nodes agree, the feature level stays, and no old backup is deleted. To see the keys, and how to repair them:"
        detailed.commands = [verify]
      case .notServing:
        let repair = views.first { $0.address == problem.node }?.checks?.repair
        if let repair, repair.isRunning {
          detailed.what =
            "\(problem.node ?? "") serves no clients while it copies the data of \(repair.source)."
          detailed.advice = "It serves again once a verification has confirmed the copy."
        } else {
          detailed.advice =
            "It still stores the log, and votes. It serves again once a verification finds that it agrees."
        }
      default: break
      }
      return detailed
    }
  }

  var notesOfChecks: [String] {
    guard let checks, let latest = checks.latest else { return [] }
    var notes: [String] = []
    if let complete = checks.complete {
      let result = complete.groups.count == 1 ? "they agreed" : "they differed"
      let age = Words.ago(complete.ageMilliseconds)
      let compared = complete.members.map(\.id)
      let added = newest.members.filter { !compared.contains($0.id) }.map(\.address).sorted()
      notes.append(
        added.isEmpty
          ? "The data of all members was last compared \(age): \(result)."
          : "\(Words.list(added)) joined after the last complete verification of "
            + "the data, \(age). To compare all members now, run raftnode verify."
      )
    } else {
      notes.append("The data of all members has not been compared yet.")
    }
    let missing = latest.members.filter { $0.digest == nil }.map(\.address)
    guard !checks.isRunning, !missing.isEmpty else { return notes }
    return notes + [
      "\(Words.list(missing)) took no part in the last verification of the "
        + "data. The feature level only rises after a complete one."
    ]
  }
}
