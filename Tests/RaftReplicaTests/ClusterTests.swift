import RaftCore
import RaftStore
import RaftTransport
import Testing

@testable import RaftReplica

/// A node. The test acts as its disk, network and clock.
private struct Host {
  var cluster: ClusterMembership
  var node: RaftNode<Bytes>?
  private var outputs = Outputs()
  private var now: UInt64 = 0
  private(set) var events: [ReplicaEvent] = []
  private(set) var written: [MemoryNodeSavedMembership?] = []
  private(set) var replies: [JoinReply] = []

  init(_ number: UInt64, peers: [String] = [], file: ClusterMembership.MemberFileState? = nil) {
    var options = ReplicaOptions()
    options.joiningNeedsPermission = false
    cluster = ClusterMembership(
      NodeIdentity(node: NodeID(number), cluster: nil, address: "h\(number):1"), boot: 1, store: .memory,
      isMember: false, peers: peers, file: file, options: options, seed: number)
    input { $0.start() }
  }

  mutating func input(_ input: (inout ClusterMembership) -> Void) {
    now += 10
    node?.advance(to: Ticks(now / 10), into: &outputs)
    while let write = node?.takeWrite() { node?.didPersist(write.assumeDurable(), into: &outputs) }
    cluster.advance(to: now, node.map { MembershipInputs($0) }, peers: node?.status.peers ?? [])
    input(&cluster)
    for action in cluster.takeActions() {
      switch action {
      case .write(let note): written.append(note)
      case .enter(let beginning):
        node = try? RaftNode(
          id: beginning.identity.node, recovered: beginning.state, options: RaftOptions(), seed: 1,
          now: Ticks(now / 10))
        self.input { $0.entered() }
      case .propose(let proposal):
        let refusal = refusal(of: proposal.changes)
        self.input { $0.proposed(proposal, refusal: refusal) }
      case .report(let event): events.append(event)
      case .send(let bytes, _):
        var decoder = FrameDecoder(frameBytesMax: 1 << 20)
        decoder.append(bytes)
        if let frame = try? decoder.next(), frame.header.kind == .joinReply,
          let reply = try? JoinReply(decoding: frame.body)
        {
          replies.append(reply)
        }
      default: break
      }
    }
  }

  private mutating func refusal(of changes: [ConfigurationChange]) -> ConfigurationChangeError? {
    do throws(ConfigurationChangeError) {
      try node?.changeConfiguration(changes, into: &outputs)
      return nil
    } catch {
      return error
    }
  }
}

@Suite("Membership as a value")
struct ClusterTests {
  private func peer(_ number: UInt64, in cluster: ClusterID? = nil) -> RemotePeer {
    let identity = LocalIdentity(
      node: NodeID(number), boot: 1, cluster: cluster, address: "h\(number):1", founders: [], store: .memory,
      level: FeatureLevel.highest)
    return RemotePeer(address: identity.address, identity: identity, version: 1, features: 0)
  }

  private func member(_ number: UInt64) -> Member {
    Member(id: NodeID(number), address: "h\(number):1", store: .memory)
  }

  private func message(_ body: some ByteCodable, _ kind: FrameKind, from sender: UInt64, to target: UInt64)
    throws -> Frame
  {
    var writer = ByteWriter()
    writer.writeFrame(
      FrameHeader(
        kind: kind, trafficClass: .consensus, target: NodeID(target), sender: NodeID(sender), boot: 1)
    ) { body.encode(into: &$0) }
    var decoder = FrameDecoder(frameBytesMax: 1 << 20)
    decoder.append(writer.bytes)
    return try #require(try decoder.next())
  }

  @Test("a node without peers bootstraps a cluster once its file of members is written")
  func alone() {
    var host = Host(1, file: .init(note: nil, isDamaged: false))
    #expect(host.node != nil, "it was alone, and nothing is to be written down")
    #expect(host.cluster.identity.cluster != nil)
    host = Host(1, file: .init(note: nil, isDamaged: true))
    #expect(host.node == nil, "it cannot tell in which cluster it was")
  }

  @Test(
    "a founder that restarts with a further peer learns of its cluster from a member, and not from a stranger"
  )
  func furtherPeer() throws {
    var host = Host(2, peers: ["h1:1", "h3:1"])
    let founded = BootstrapPeerMessage(
      cluster: ClusterID(7), configuration: try Configuration(voters: [member(1), member(2)]))
    let frame = try message(founded, .founded, from: 1, to: 2)
    host.input { $0.receive(frame, from: NodeID(1)) }
    #expect(host.cluster.identity.cluster == nil)
    host.input { $0.connected(to: peer(1, in: founded.cluster)) }
    host.input { $0.receive(frame, from: NodeID(1)) }
    #expect(host.cluster.identity.cluster == founded.cluster)
  }

  @Test("an answer to a join without a link to its sender is a fault only if that is no member")
  func lateAnswer() throws {
    var host = Host(1, file: .init(note: nil, isDamaged: false))
    for _ in 0..<500 where host.node?.isLeader != true { host.input { _ in } }
    let asking = try message(JoinRequest(member: member(2)), .join, from: 2, to: 1)
    host.input { $0.connected(to: peer(2)) }
    host.input { $0.receive(asking, from: NodeID(2)) }
    host.input { $0.disconnected(from: "h2:1") }
    host.input { $0.notice() }
    let faults = try [NodeID(2), NodeID(3)].map { sender in
      let answer = try message(JoinReply.wait(reason: "later"), .joinReply, from: sender.rawValue, to: 1)
      host.input { $0.receive(answer, from: sender) }
      return host.events.count { if case .violation = $0 { true } else { false } }
    }
    #expect(faults == [0, 1])
  }

  @Test("a leader admits no node while its file of members is outdated or could not be written")
  func fileFirst() throws {
    var host = Host(1, file: .init(note: nil, isDamaged: false))
    for _ in 0..<500 where host.node?.isLeader != true { host.input { _ in } }
    try #require(host.node?.isLeader == true)
    host.cluster.file?.writes = 1
    host.input { $0.connected(to: peer(2)) }
    let frame = try message(JoinRequest(member: member(2)), .join, from: 2, to: 1)
    host.input { $0.receive(frame, from: NodeID(2)) }
    let isPut: (JoinReply) -> Bool = {
      if case .wait(let reason) = $0 { reason.contains("--volume") } else { false }
    }
    #expect(host.replies.map(isPut) == [true])
    host.input { $0.didWrite(isFailure: true) }
    host.input { $0.receive(frame, from: NodeID(2)) }
    #expect(host.replies.map(isPut) == [true, true])
    #expect(host.node?.configuration.members.count == 1)
  }
}
