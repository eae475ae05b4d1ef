import RaftCore
import RaftTransport
import Testing

@testable import RaftReplica

/// A node of a cluster whose nodes 1 to 3 vote at "main", and whose nodes 4 to 6 are the designated standby "west".
private struct Node {
  static let parent = ClusterID(7)
  static let fork = Fork(of: parent, by: "west", from: "main")
  static let members = (1...6 as ClosedRange<UInt64>).map { number in
    var member = Member(id: NodeID(number), address: "n\(number)", store: .durable)
    member.site = number <= 3 ? "main" : "west"
    return member
  }

  var participant = ForkParticipant()
  var view: ForkView
  /// The effects so far, except for the reminders of the next turn, which have run.
  var effects: [ForkParticipant.Effect] = []

  init(_ number: Int, silentFor ticks: UInt64 = 1_000, split: Split? = nil) throws {
    var policy = SitePolicy()
    (policy.designatedSite, policy.split) = ("west", split)
    let (member, ids) = (Self.members[number - 1], Self.members.map(\.id))
    let configuration = try Configuration(
      members: Self.members, voters: Array(ids.prefix(3)), learners: Array(ids.suffix(3)),
      level: FeatureLevel.highest
    ).with(policy)
    var state = RecoveredState<Bytes>.founding(configuration)
    state.commitIndex = LogIndex(1)
    let node = try RaftNode(id: member.id, recovered: state, seed: 1)
    view = ForkView(
      now: 0, identity: Self.identity(of: member), address: member.address, site: member.site,
      tickMilliseconds: 10, electionTimeoutTicksMax: 30, log: ForkView.Log(node))
    view.log?.ticksWithoutLeader = ticks
  }

  static func identity(of member: Member) -> LocalIdentity {
    LocalIdentity(
      node: member.id, boot: 1, cluster: parent, address: member.address, founders: [], store: .durable)
  }

  /// Runs an input, and follows its new standings as the host does.
  mutating func input(_ body: (inout ForkParticipant, ForkView) throws -> Void) rethrows {
    try body(&participant, view)
    var due: [ForkParticipant.Reminder] = []
    for effect in participant.takeEffects() {
      if case .remind(let reminder, 0) = effect { due.append(reminder) } else { effects.append(effect) }
      guard case .take(let standing) = effect else { continue }
      view.identity.fork = standing
      if standing.phase != .fenced { view.identity.cluster = standing.latest.child }
    }
    for reminder in due { input { $0.wake(for: reminder, $1) } }
  }

  mutating func meet(_ standing: ForkStanding, at address: String) {
    input { _ = $0.note(refusalBy: .init(standing.latest.child, fork: standing), at: address, $1) }
  }

  mutating func continueFailover(at now: UInt64, hearing others: [Node] = []) throws {
    view.now = now
    for other in others {
      let report = try #require(other.view.report)
      input { $0.receive(.report(report), from: report.node, $1) }
    }
    input { $0.wake(for: .continueFailover, $1) }
  }

  var phase: ForkStanding.Phase? { view.standing?.phase }
  var holdsCampaigns: Bool? {
    effects.compactMap { if case .holdCampaigns(let holds) = $0 { holds } else { nil } }.last
  }
  var campaignedFork: Fork? {
    effects.compactMap { if case .campaign(let fork, _) = $0 { fork } else { nil } }.last
  }
  var campaigns: Int { effects.count { if case .campaign = $0 { true } else { false } } }
  var answers: [String] {
    effects.compactMap { if case .answer(let failure) = $0 { failure?.description ?? "done" } else { nil } }
  }
}

@Suite("A node's part in forks")
struct ForkParticipantTests {
  @Test("a restarted voter campaigns once a majority of the designated site has answered")
  func start() throws {
    var node = try Node(1)
    node.input { $0.resume($1) }
    for address in ["n4", "n4", "n2"] {
      node.input { participant, _ in participant.didDial(address, isAnswered: true) }
    }
    #expect(node.holdsCampaigns == true)
    node.input { participant, _ in participant.didDial("n5", isAnswered: true) }
    #expect(node.holdsCampaigns == false)
  }

  @Test("a restarted voter doesn't wait for a silent site for ever")
  func silentStandby() throws {
    var node = try Node(1)
    node.input { $0.resume($1) }
    #expect(node.effects == [.remind(.endStart, after: 10_000), .holdCampaigns(true)])
    node.input { $0.wake(for: .endStart, $1) }
    #expect(node.holdsCampaigns == false)
  }

  @Test("a committed failover fences a former voter, but only if a member shows it")
  func fencing() throws {
    var (node, notice) = (try Node(1), ForkStanding(.committed, after: [], Node.fork))
    node.meet(notice, at: "elsewhere")
    #expect(node.effects.isEmpty)
    node.meet(notice, at: "n4")
    notice.phase = .fenced
    #expect(node.view.standing == notice && node.holdsCampaigns == true)
    #expect(node.participant.problems(besides: [], node.view).map(\.kind) == [.fenced])
  }

  @Test("a standby's node follows only a running request, and only without a leader")
  func invitation() throws {
    for (phase, ticks, follows) in [
      (ForkStanding.Phase.inviting, 100, true), (.inviting, 99, false), (.sealed, 100, false),
    ] {
      var node = try Node(5, silentFor: UInt64(ticks))
      node.meet(ForkStanding(phase, after: [], Node.fork), at: "n4")
      #expect(node.phase == (follows ? .sealed : nil) && node.campaigns == 0)
    }
  }

  @Test("a failover invites a willing majority, and then campaigns")
  func failover() throws {
    var (node, other) = (try Node(6), try Node(5))
    try node.input { try $0.failOver(to: "west", $1) }
    #expect(node.phase == nil)
    try node.continueFailover(at: 20, hearing: [other])
    #expect(node.phase == .inviting && node.holdsCampaigns == true && node.campaigns == 0)
    other.meet(try #require(node.view.standing), at: "n6")
    try node.continueFailover(at: 40, hearing: [other])
    #expect(node.campaigns == 1 && node.answers.isEmpty)
    // Nobody is invited once the request has ended.
    try node.continueFailover(at: 20_000)
    #expect(node.phase == .sealed && node.answers.count == 1 && node.answers[0].contains("unfinished"))
  }

  /// Returns the fork that a sealed node campaigns for.
  private func campaign(at now: UInt64) throws -> Fork {
    var node = try Node(4)
    node.meet(ForkStanding(.inviting, after: [], Node.fork), at: "n5")
    node.view.now = now
    node.input { $0.receive(.campaign(after: .zero), from: NodeID(5), $1) }
    return try #require(node.campaignedFork)
  }

  @Test("two failovers of one site campaign in one cluster, and end in two")
  func identity() throws {
    let (drill, real) = (try campaign(at: 1), try campaign(at: 2))
    #expect(drill.provisionalChild == real.provisionalChild)
    #expect(Set([drill.child, real.child, real.provisionalChild]).count == 3)
    let standing = ForkStanding(.committed, after: [Node.fork], real)
    #expect(try ForkStanding(decoding: standing.encoded()) == standing)
  }

  @Test("a stored fork without a nonce keeps its ID and its bytes")
  func formerIdentity() throws {
    var fork = try campaign(at: 1)
    fork.nonce = 0
    #expect(fork.child == fork.provisionalChild)
    #expect(ForkStanding(.sealed, after: [], fork).encoded().starts(with: [1, 1]))
  }

  @Test("a sealed node takes the lasting ID from its log, or from any node that has it")
  func lastingID() throws {
    var (fork, sites) = (try campaign(at: 1), SitePolicy())
    fork.committed = LogIndex(1)
    sites.forks = [fork]
    var (follower, absent) = (try Node(5), try Node(6))
    follower.meet(ForkStanding(.inviting, after: [], Node.fork), at: "n4")
    absent.meet(ForkStanding(.inviting, after: [], Node.fork), at: "n4")
    follower.input { $0.note(committed: sites, $1) }
    absent.meet(ForkStanding(.committed, after: [], fork), at: "a later member")
    for node in [follower, absent] {
      #expect(node.phase == .committed && node.view.identity.cluster == fork.child)
    }
  }

  @Test("a failover changes nothing while a leader is heard, and two requests get one answer")
  func refusal() throws {
    var node = try Node(4, silentFor: 0)
    for _ in 1...2 { try node.input { try $0.failOver(to: "west", $1) } }
    #expect(node.effects == [.remind(.continueFailover, after: FailoverAttempt.askMilliseconds)])
    #expect(throws: MembershipError.self) { try node.input { try $0.failOver(to: "main", $1) } }
    try node.continueFailover(at: 1_500, hearing: [Node(5)])
    #expect(
      node.phase == nil && node.answers.count == 1 && node.answers[0].contains("still hears from a leader"))
  }

  @Test("only the nodes of the leaving site follow a split, and they refuse a failover then")
  func split() throws {
    let split = Split(
      id: 9, of: Node.parent, by: "west", from: "main", labels: ["1"],
      members: Array(Node.members.suffix(3))
    ).entering(.forking)
    var (voter, leaver) = (try Node(1, split: split), try Node(4, split: split))
    let sites = try #require(voter.view.log?.configuration.sites)
    voter.input { $0.note(committed: sites, $1) }
    leaver.input { $0.note(committed: sites, $1) }
    #expect(voter.effects.isEmpty)
    #expect(leaver.phase == .sealed && leaver.view.identity.cluster == split.fork.child)
    #expect(leaver.effects.last == .remind(.continueSplit, after: FailoverAttempt.askMilliseconds))
    #expect(throws: MembershipError.self) { try leaver.input { try $0.failOver(to: "west", $1) } }
  }
}
