import RaftCore
import RaftTransport
import Testing

@testable import RaftReplica

@Suite("Who may join")
struct JoinRuleTests {
  private static let cluster = ClusterID(7)
  private static let members = ["10.0.0.1:1", "two.test:1", "[fd00::3]:1"].enumerated().map {
    Member(id: NodeID(UInt64($0.offset + 1)), address: $0.element, store: .durable)
  }

  private func link(
    _ id: UInt64 = 9, at address: String, machine: String? = nil, in cluster: ClusterID? = nil,
    contacts: [String] = [], former: ClusterID? = nil
  ) -> RemotePeer {
    var identity = LocalIdentity(
      node: NodeID(id), boot: 1, cluster: cluster, address: address, founders: [], store: .durable,
      former: former.map { FormerClusters(ids: [$0], members: [address]) })
    identity.setContacts(contacts)
    var peer = RemotePeer(address: address, identity: identity, version: 2, features: 0)
    peer.machine = machine.flatMap { IPAddress($0) }
    return peer
  }

  private func objection(
    to node: RemotePeer, of site: String = "main", _ admission: JoinAdmission = .open, hasKey: Bool = false,
    split: Split.Phase? = nil, isPermitted: Bool = false
  ) throws -> String? {
    var policy = SitePolicy()
    policy.split = split.map {
      Split(id: 1, of: Self.cluster, by: "west", from: "main", labels: ["1"], members: []).entering($0)
    }
    let rule = JoinRule(
      admission: admission, hasKey: hasKey, cluster: Self.cluster,
      configuration: try Configuration(voters: Self.members).with(policy),
      links: [
        link(2, at: "two.test:1", machine: "10.0.0.2"), link(8, at: "x.test:1", machine: "10.0.0.8"), node,
      ])
    var newcomer = Member(id: node.node, address: node.address, store: .durable)
    newcomer.site = site
    return rule.objection(to: newcomer, isPermitted: isPermitted)
  }

  @Test(
    "by default, only a node on a member's machine joins by itself, and only without a key",
    arguments: [
      ("10.0.0.1:2", nil, true), ("two.test:2", nil, true), ("[fd00:0::3]:2", nil, true),
      ("[::ffff:10.0.0.1]:2", nil, true), ("127.0.0.2:2", nil, true), ("10.0.0.2:2", "10.0.0.2", true),
      ("alias.test:2", "10.0.0.1", true), ("alias.test:2", "::1", true), ("10.0.0.9:1", "10.0.0.9", false),
      ("10.0.0.8:2", "10.0.0.8", false), ("alias.test:2", nil, false), ("[fd00::9]:1", nil, false),
    ] as [(String, String?, Bool)])
  func machines(_ address: String, _ machine: String?, _ isOfMember: Bool) throws {
    let node = link(at: address, machine: machine)
    let refusal = "it needs permission to join: raftnode member add \(address)"
    #expect(try objection(to: node, .ask) == (isOfMember ? nil : refusal))
    #expect(try objection(to: node, .ask, hasKey: true) == refusal)
    #expect(try objection(to: node, .askAlways) == refusal)
    #expect(try objection(to: node, .askAlways, hasKey: true, isPermitted: true) == nil)
    #expect(try objection(to: node, .open, hasKey: true) == nil)
  }

  @Test("a node at a member's address needs no permission")
  func ownAddress() throws {
    #expect(try objection(to: link(at: "10.0.0.1:1"), .askAlways, hasKey: true, split: .moved) == nil)
  }

  @Test("a node that claims an address at which it doesn't answer is refused, even with a permission")
  func claimedAddress() throws {
    let rule = JoinRule(
      admission: .open, hasKey: false, cluster: Self.cluster,
      configuration: try Configuration(voters: Self.members), links: [link(at: "10.0.0.9:1")])
    let newcomer = Member(id: NodeID(9), address: "10.0.0.1:1", store: .durable)
    #expect(rule.objection(to: newcomer, isPermitted: true) != nil)
  }

  @Test(
    "after a split, a node joins by itself only if its options name a member of its site",
    arguments: [Split.Phase.moved, .taken, .contested, .abandoned, .forced])
  func split(_ phase: Split.Phase) throws {
    let node = link(at: "10.0.0.9:1", contacts: ["10.0.0.1:1"])
    #expect(try objection(to: node, split: phase) == nil)
    #expect(try objection(to: link(at: "10.0.0.9:1", contacts: ["10.0.0.7:1"]), split: phase) != nil)
    #expect(try objection(to: link(at: "10.0.0.9:1", in: Self.cluster), split: phase) == nil)
    for site in ["west", "east"] {
      #expect(try objection(to: node, of: site, split: phase)?.hasSuffix("member add 10.0.0.9:1") == true)
      #expect(try objection(to: node, of: site, split: phase, isPermitted: true) == nil)
    }
  }

  @Test("a member file leads a node only back to its own cluster, and only if its options name no other")
  func memberFile() throws {
    func isAdmitted(contacts: [String], former: ClusterID) throws -> Bool {
      try objection(to: link(at: "10.0.0.9:1", contacts: contacts, former: former)) == nil
    }
    #expect(try isAdmitted(contacts: [], former: Self.cluster))
    #expect(try isAdmitted(contacts: ["10.0.0.1:1"], former: ClusterID(8)))
    #expect(try !isAdmitted(contacts: [], former: ClusterID(8)))
    #expect(try !isAdmitted(contacts: ["10.0.0.8:1"], former: Self.cluster))
  }

  @Test("a handshake carries the contacts, up to their limit")
  func handshake() throws {
    let node = link(at: "10.0.0.9:1", contacts: (1...500).map { "h\($0):1" })
    var writer = ByteWriter()
    Hello(identity: node.identity, trafficClass: .consensus).writeFrame(into: &writer)
    var decoder = FrameDecoder(frameBytesMax: 1 << 20)
    decoder.append(writer.bytes)
    let frame = try #require(try decoder.next())
    let identity = try Hello(frame).identity
    #expect(identity == node.identity)
    #expect(identity.hasContact("h192:1") && !identity.hasContact("h193:1"))
  }
}
