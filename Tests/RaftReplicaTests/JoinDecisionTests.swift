import RaftCore
import RaftTransport
import Testing

@testable import RaftReplica

@Suite("Admission of joining nodes")
struct JoinDecisionTests {
  private func member(_ id: UInt64, _ address: String, _ store: StoreKind = .memory) -> Member {
    Member(id: NodeID(id), address: address, store: store)
  }

  private func configuration(
    _ voters: [Member], learners: [Member] = [], outgoing: [NodeID] = []
  ) throws -> Configuration {
    try Configuration(
      members: voters + learners, voters: voters.map(\.id), outgoingVoters: outgoing,
      learners: learners.map(\.id))
  }

  @Test("a node that the leader is still adding isn't reported as refused")
  func waitingIsNoRefusal() {
    #expect(
      Problem.notAdmitted("a:1", reason: "the leader is adding this node").what
        == "a:1 is not in a cluster yet. It is trying to join, and is waiting: the leader is adding this node"
    )
  }

  @Test("a new node becomes a learner, then a voter, and then no changes are left")
  func steps() throws {
    let new = member(4, "d:1")
    let three = [member(1, "a:1"), member(2, "b:1"), member(3, "c:1")]
    #expect(JoinDecision(of: new, in: try configuration(three)) == .change([.addLearner(new)]))
    #expect(
      JoinDecision(of: new, in: try configuration(three, learners: [new])) == .change([.promote(new.id)]))
    #expect(JoinDecision(of: new, in: try configuration(three + [new])) == .votes)
  }

  @Test(
    "a restarted memory node takes the vote of its former self in the change that gives it its own"
  )
  func replacement() throws {
    let old = member(2, "b:1")
    let new = member(5, "b:1")
    let three = [member(1, "a:1"), old, member(3, "c:1")]
    #expect(JoinDecision(of: new, in: try configuration(three)) == .change([.addLearner(new)]))
    #expect(
      JoinDecision(of: new, in: try configuration(three, learners: [new]))
        == .change([.promote(new.id), .remove(old.id)]))
  }

  @Test("earlier learners at the address are removed when it joins")
  func staleLearners() throws {
    let stale = member(4, "d:1")
    let new = member(5, "d:1")
    let one = [member(1, "a:1")]
    #expect(
      JoinDecision(of: new, in: try configuration(one, learners: [stale]))
        == .change([.remove(stale.id), .addLearner(new)]))
  }

  @Test(
    "a node does not replace a durable member just by being at its address",
    arguments: [StoreKind.memory, .durable])
  func durableOwner(store: StoreKind) throws {
    let three = [member(1, "a:1"), member(2, "b:1", .durable), member(3, "c:1")]
    guard case .refused(let reason) = JoinDecision(of: member(5, "b:1", store), in: try configuration(three))
    else {
      Issue.record("it is let in")
      return
    }
    #expect(reason.contains("b:1"))
    #expect(reason.contains("remove it first"))
  }

  @Test("a replaced member is removed in the change that makes the joining node a voter")
  func replacedByOperator() throws {
    let lost = member(2, "b:1", .durable)
    let three = [member(1, "a:1", .durable), lost, member(3, "c:1", .durable)]
    for new in [member(5, "b:1", .durable), member(6, "d:1", .durable)] {
      let asLearner = JoinDecision(of: new, in: try configuration(three), replacing: [lost.id])
      #expect(asLearner == .change([.addLearner(new)]))
      let asVoter = JoinDecision(
        of: new, in: try configuration(three, learners: [new]), replacing: [lost.id, NodeID(77)])
      #expect(asVoter == .change([.promote(new.id), .remove(lost.id)]))
    }
  }

  @Test(
    "an operator's permission is for one address and a limited time; parting messages last until contact")
  func knownPeers() {
    var around = KnownPeers()
    around.replace(member(2, "b:1", .durable), at: "b:1", now: 0)
    let limit = KnownPeers.replacementMilliseconds
    let replaced = [("b:1", 0), ("c:1", 0), ("b:1", limit)].map { around.replaced(at: $0, now: $1) }
    #expect(replaced == [[NodeID(2)], [], []])
    around.replace(member(2, "a:1", .durable), at: "b:1", now: 0)
    #expect(around.replacedInPlace(at: "b:1", now: 0) == nil, "it was elsewhere")
    around.stops(NodeID(2), ShutdownNotice(isFailure: true, reason: "full"), now: 5)
    let words = around.lastWords(of: NodeID(2), now: 9)
    #expect(words?.isFailure == true && words?.reason == "full" && words?.ageMilliseconds == 4)
    for node in UInt64(3)..<200 {
      around.stops(NodeID(node), ShutdownNotice(isFailure: false, reason: ""), now: 5)
    }
    #expect(
      around.lastWords(of: NodeID(2), now: 9) == nil, "strangers must not have a node remember without end")
  }

  @Test("an objection keeps a new node out, but no learner from its vote")
  func objection() throws {
    let new = member(5, "d:1")
    let three = [member(1, "a:1"), member(2, "b:1"), member(3, "c:1", .durable)]
    #expect(JoinDecision(of: new, in: try configuration(three), objection: "no") == .refused("no"))
    let promotion = JoinDecision(of: new, in: try configuration(three, learners: [new]), objection: "no")
    #expect(promotion == .change([.promote(new.id)]))
  }

  @Test(
    "memory nodes do not join members with databases, but database nodes join members with memory"
  )
  func stores() throws {
    let durable = [member(1, "a:1", .durable), member(2, "b:1", .durable)]
    let new = member(5, "d:1")
    for learners in [[], [new]] {
      let admission = JoinDecision(
        of: new, in: try configuration(durable, learners: learners), replacing: [NodeID(2)])
      guard case .refused(let reason) = admission else {
        Issue.record("it is let in")
        continue
      }
      #expect(reason.contains("the --store of the members"))
    }
    let mixed = try configuration(durable + [member(3, "c:1")])
    let back = member(6, "c:1")
    #expect(JoinDecision(of: back, in: mixed) == .change([.addLearner(back)]), "a memory node comes back")
    let other = member(7, "e:1", .durable)
    #expect(JoinDecision(of: other, in: try configuration([new])) == .change([.addLearner(other)]))
  }

  @Test("a fourth voter must be healthy for a while; a third one, or a replacement, need not wait")
  func probation() throws {
    let three = [member(1, "a:1"), member(2, "b:1"), member(3, "c:1")]
    func waits(_ new: Member, _ voters: [Member], learns: Bool = true) throws -> Bool {
      let configuration = try configuration(voters, learners: learns ? [new] : [])
      return JoinDecision(of: new, in: configuration).isProbation(of: new, in: configuration)
    }
    #expect(try waits(member(4, "d:1"), three))
    #expect(try !waits(member(4, "d:1"), three, learns: false), "it may learn at once")
    #expect(try !waits(member(4, "d:1"), Array(three.dropLast())))
    #expect(try !waits(member(4, "b:1"), three))
  }

  @Test("a learner's healthy time restarts after a second of silence or lag")
  func health() {
    var learners = HealthyLearners()
    let node = NodeID(4)
    let looks: [(isHealthy: Bool, now: UInt64)] = [
      (true, 100), (true, 1_100), (true, 2_000), (false, 2_100), (true, 2_200), (false, 3_000), (true, 3_201),
    ]
    let times = looks.map { learners.note(node, isHealthy: $0.isHealthy, now: $0.now) }
    #expect(times == [0, 1_000, 1_900, 0, 2_100, 0, 0])
    #expect(learners.note(NodeID(5), isHealthy: true, now: 3_300) == 0)
  }

  @Test("permissions end after an hour or when revoked, and their number is limited")
  func permissions() throws {
    var permissions = JoinPermissions()
    let hour = JoinPermissions.lifetimeMilliseconds
    permissions.add(JoinPermission(address: "a:1", milliseconds: hour), now: 5)
    #expect(permissions.current(now: 15) == [JoinPermission(address: "a:1", milliseconds: hour - 10)])
    #expect([hour + 4, hour + 5].map { permissions.contains("a:1", now: $0) } == [true, false])
    #expect(!permissions.contains("b:1", now: 5))
    permissions.end("a:1")
    #expect(!permissions.contains("a:1", now: 5))
    for number in 0...JoinPermissions.countMax {
      permissions.add(JoinPermission(address: "h:\(number + 1)", milliseconds: hour), now: 5)
    }
    #expect(permissions.current(now: 5).count == JoinPermissions.countMax)
    #expect(!permissions.contains("h:1", now: 5), "the oldest one has ended")
    let permission = JoinPermission(address: "a:1", milliseconds: hour)
    let bytes = permission.encoded()
    #expect(try JoinPermission(decoding: bytes) == permission)
    for count in bytes.indices {
      #expect(throws: MalformedBytes.self) { try JoinPermission(decoding: Array(bytes[..<count])) }
    }
    for wrong in [("nowhere", hour), ("a:1", hour + 1)] {
      let bytes = JoinPermission(address: wrong.0, milliseconds: wrong.1).encoded()
      #expect(throws: MalformedBytes.self) { try JoinPermission(decoding: bytes) }
    }
  }

  @Test("a parting message is one short line, whatever arrives, and survives encoding")
  func lastWords() throws {
    let words = ShutdownNotice(
      isFailure: true, reason: "no\nspace\u{1B}[2J" + String(repeating: "é", count: 600))
    #expect(words.reason.hasPrefix("no space [2Jé"))
    #expect(words.reason.utf8.count <= ShutdownNotice.bytesMax)
    for words in [words, ShutdownNotice(isFailure: false, reason: "")] {
      let bytes = words.encoded()
      #expect(try ShutdownNotice(decoding: bytes) == words)
      for count in bytes.indices {
        #expect(throws: MalformedBytes.self) { try ShutdownNotice(decoding: Array(bytes[..<count])) }
      }
    }
    #expect(throws: MalformedBytes.self) { try ShutdownNotice(decoding: [3, 0, 0, 0, 0]) }
  }

  @Test("the number of members is limited")
  func limit() throws {
    let full = (1...Configuration.memberLimit).map { member(UInt64($0), "h\($0):1") }
    guard case .refused(let reason) = JoinDecision(of: member(99, "x:1"), in: try configuration(full)) else {
      Issue.record("it is let in")
      return
    }
    #expect(reason.contains("64"))
  }

  @Test("each request gets one reply, and the nodes that ask are remembered for a limited time and number")
  func joiningNodes() {
    var joiningNodes = JoiningNodes()
    let new = member(4, "d:1")
    joiningNodes.asked(new, now: 0)
    let answered = [false, true, true].map { isLinked in joiningNodes.takeAsking { _ in isLinked } }
    #expect(answered == [[], [new], []])
    let lifetime = JoiningNodes.lifetimeMilliseconds
    let dialed = [lifetime - 1, lifetime].map { joiningNodes.addresses(now: $0) }
    #expect(dialed == [["d:1"], []])
    for id in 0...JoiningNodes.countMax { joiningNodes.asked(member(UInt64(id + 1), "x:1"), now: 0) }
    #expect(joiningNodes.all.count == JoiningNodes.countMax)
    #expect(joiningNodes.all.first?.member.id == NodeID(2))
  }

  @Test("requests and replies survive encoding, and truncated ones are rejected")
  func encoding() throws {
    let request = JoinRequest(member: member(4, "d:1", .durable))
    #expect(try JoinRequest(decoding: request.encoded()) == request)
    let replies: [JoinReply] = [
      .admitted(ClusterID(7), try configuration([member(1, "a:1")])), .ask(address: "a:1"),
      .wait(reason: "later"), .refused(reason: "never"),
    ]
    for reply in replies {
      let bytes = reply.encoded()
      #expect(try JoinReply(decoding: bytes) == reply)
      for count in bytes.indices {
        #expect(throws: MalformedBytes.self) { try JoinReply(decoding: Array(bytes[..<count])) }
      }
    }
  }

  @Test("fake joining nodes do not keep out a real one that keeps asking")
  func flood() {
    var joiningNodes = JoiningNodes()
    func member(_ number: UInt64) -> Member {
      Member(id: NodeID(number), address: "10.0.0.1:\(number)", store: .memory)
    }
    for time in 0..<100 as Range<UInt64> {
      for stranger in 0..<50 {
        joiningNodes.asked(member(1_000 + 50 * time + UInt64(stranger)), now: 200 * time)
      }
      joiningNodes.asked(member(1), now: 200 * time)
      #expect(joiningNodes.all.count <= JoiningNodes.countMax)
      #expect(joiningNodes.all.contains { $0.member.id == NodeID(1) })
    }
  }

  @Test("connected strangers do not take the members' slots")
  func callers() {
    var around = KnownPeers()
    func peer(_ number: UInt64, cluster: ClusterID?) -> RemotePeer {
      let identity = LocalIdentity(
        node: NodeID(number), boot: 1, cluster: cluster, address: "10.0.0.1:\(number)", founders: [],
        store: .memory)
      return RemotePeer(address: identity.address, identity: identity, version: 1, features: 0)
    }
    for number in 100..<300 as Range<UInt64> { around.called(peer(number, cluster: nil)) }
    around.called(peer(1, cluster: ClusterID(7)))
    for number in 300..<500 as Range<UInt64> { around.called(peer(number, cluster: nil)) }
    #expect(around.callers.count == KnownPeers.triedMax)
    #expect(around.callers.contains { $0.node == NodeID(1) })
  }
}
