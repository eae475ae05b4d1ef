import RaftCore
import RaftProcess
import RaftServer
import Testing

@testable import RaftOperator

@Suite("The verdict on a cluster")
struct VerdictTests {
  /// The statuses of sound voters, of which the first leads.
  private func cluster(of count: Int = 3) -> [NodeStatus] {
    let members = (1...count).map { number in
      var member = NodeStatus.MemberStatus()
      (member.id, member.address) = (NodeID(UInt64(number)), "n:\(number)")
      (member.isVoter, member.isReachable, member.clockMilliseconds) = (true, true, 0)
      member.isCaughtUp = number == 1 ? nil : true
      return member
    }
    return members.map { member in
      var status = NodeStatus()
      (status.id, status.address, status.clusterID) = (member.id, member.address, ClusterID(1))
      (status.role, status.leaderAddress) = (member.address == "n:1" ? .leader : .follower, "n:1")
      (status.commitIndex, status.appliedIndex) = (LogIndex(500), LogIndex(500))
      (status.members, status.version) = (members, "1")
      return status
    }
  }

  private func report(_ views: [NodeStatus]) -> ClusterReport {
    ClusterReport(asked: views[0], findings: views.map { .init(address: $0.address, result: .success($0)) })
  }

  @Test("while a member receives a snapshot, status and the page say that only this one can stop")
  func snapshot() {
    var views = cluster()
    #expect(report(views).text.hasSuffix("- The cluster can lose any one node now.\nNo problems found."))
    (views[0].members[2].isCaughtUp, views[0].members[2].snapshot) = (false, .init())
    (views[2].appliedIndex, views[2].receivedSnapshotBytes) = (LogIndex(40), 1)
    let (report, page) = (report(views), ClusterHealthVerdict(views[0]))
    #expect(
      report.foundProblems.map(\.code) == ["catching_up"] && page.problems.map(\.code) == ["catching_up"])
    #expect(report.verdict.stoppable == ["n:3"] && page.stoppable == ["n:3"])
    #expect(report.text.hasSuffix("- The cluster can lose only n:3 now: n:3 is catching up."))
  }

  @Test("paused backups are a problem, except while a split's child deletes the other namespaces")
  func pausedBackups() throws {
    let text = #"{"data":{"now":1,"to":"file:///backups","paused":true}}"#
    let reply = try #require(NodeReply(Array(text.utf8)))
    func codes(during split: SplitStatus?) -> [String] {
      var views = cluster()
      for place in views.indices { views[place].split = split }
      var paused = report(views)
      paused.backup = BackupStatus(reply)
      return paused.problemsOfBackups.map(\.code)
    }
    #expect(codes(during: nil) == ["backup_late"])
    var split = SplitStatus()
    (split.state, split.isErased) = (.taken, false)
    #expect(codes(during: split).isEmpty)
    split.isErased = true
    #expect(codes(during: split) == ["backup_late"])
  }

  @Test("a node can stop exactly if the others have a majority that is up to date", arguments: 1...6)
  func majorities(_ count: Int) {
    for late in 0..<count {
      var status = cluster(of: count)[0]
      for position in count - late..<count { status.members[position].isCaughtUp = false }
      let stoppable = status.members.filter { member in
        2 * status.members.count { $0.id != member.id && $0.isCaughtUp != false } > count
      }
      #expect(ClusterHealthVerdict(status).stoppable == stoppable.map(\.address))
    }
  }

  @Test(
    "no node can stop without a leader or during a change, a learner otherwise can, and someone must serve")
  func obstacles() {
    func obstacle(_ change: (inout NodeStatus) -> Void) -> String? {
      var status = cluster()[0]
      change(&status)
      return ClusterHealthVerdict(status).obstacle(toStopping: "n:3")
    }
    #expect(obstacle { $0.leaderAddress = nil } == "there is no leader")
    #expect(obstacle { $0.changeIndex = LogIndex(9) } == "a membership change is in progress")
    #expect(obstacle { $0.members[1].isVoter = false } == "there are only 2 voters")
    #expect(obstacle { ($0.members[1].isReachable, $0.members[2].isVoter) = (false, false) } == nil)
    #expect(obstacle { $0.members[1].isWithdrawn = true } == nil)
    let withdrawn = obstacle { ($0.members[0].isWithdrawn, $0.members[1].isWithdrawn) = (true, true) }
    #expect(withdrawn == "no other voter serves clients")
  }

  @Test("a node that may have lost entries doesn't count, although the leader hasn't noticed")
  func regaining() {
    var views = cluster()
    views[1].isRegaining = true
    #expect(report(views).verdict.stoppable == ["n:2"])
  }

  @Test("nodes at each other's address count for the majority")
  func exchanged() {
    var views = cluster()
    (views[1].address, views[2].address) = ("n:3", "n:2")
    #expect(report(views).foundProblems.map(\.code) == ["moved", "moved"])
  }

  @Test("verify passes only if all members agree, and without a majority calls no node outvoted")
  func results() {
    func report(_ digests: [String?]) -> VerifyMembersReport {
      var checks = StateCheckStatus()
      checks.latest = .init()
      for (number, digest) in digests.enumerated() {
        var member = StateCheckStatus.Digest()
        (member.address, member.digest) = ("n:\(number + 1)", digest)
        checks.latest?.members.append(member)
      }
      return VerifyMembersReport(checks, askedAt: "n:1")
    }
    #expect(report(["a", "a", "a"]).status == .success)
    #expect(report(["a", "a", nil]).status == .refused)
    let tie = report(["a", "b", nil])
    #expect(tie.status == .negative && !tie.text.contains("DIFFERS from the majority"))
    #expect(tie.text.contains("raftnode member repair n:2 --from n:1 --ip n:1"))
  }
}
