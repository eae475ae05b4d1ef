import RaftCore
import RaftTransport
import Testing

@testable import RaftReplica

@Suite("Bootstrapping a cluster")
struct BootstrapTests {
  private func member(_ id: UInt64, _ address: String) -> Member {
    Member(id: NodeID(id), address: address, store: .memory)
  }

  private func identity(
    _ id: UInt64, _ address: String, founders: [String] = [], cluster: UInt64? = nil,
    former: FormerClusters? = nil
  ) -> LocalIdentity {
    LocalIdentity(
      node: NodeID(id), boot: 1, cluster: cluster.map { ClusterID($0) }, address: address, founders: founders,
      store: .memory, former: former)
  }

  private func clusters(_ ids: UInt64..., of members: [String]) -> FormerClusters {
    FormerClusters(ids: ids.map { ClusterID($0) }, members: members)
  }

  /// A node that remembers former clusters, and was started with `peers`.
  private func founding(
    _ id: UInt64, _ address: String, peers: [String], former: FormerClusters, isFresh: Bool = false
  ) -> ClusterBootstrap {
    ClusterBootstrap(
      own: member(id, address), peers: peers, note: MemoryNodeSavedMembership(former, isFresh: isFresh))
  }

  private let all = ["a:1", "b:1", "c:1"]

  @Test("a node without peers bootstraps a cluster of one")
  func alone() {
    let founding = ClusterBootstrap(own: member(1, "a:1"), peers: [])
    #expect(founding.decide() == .found([member(1, "a:1")]))
  }

  @Test("the bootstrap waits for all listed nodes, and names the missing ones")
  func waitsForAll() {
    var founding = ClusterBootstrap(own: member(1, "a:1"), peers: ["c:1", "b:1", "a:1"])
    #expect(founding.decide() == .wait(for: ["b:1", "c:1"]))
    #expect(founding.met(identity(2, "b:1", founders: all), at: "b:1") == nil)
    #expect(founding.decide() == .wait(for: ["c:1"]))
    #expect(founding.met(identity(3, "c:1", founders: all), at: "c:1") == nil)
    #expect(founding.decide() == .found([member(1, "a:1"), member(2, "b:1"), member(3, "c:1")]))
  }

  @Test("the bootstrap waits again for a node that went away")
  func waitsAgain() {
    var founding = ClusterBootstrap(own: member(1, "a:1"), peers: ["b:1"])
    _ = founding.met(identity(2, "b:1", founders: ["a:1", "b:1"]), at: "b:1")
    founding.lost("b:1")
    #expect(founding.decide() == .wait(for: ["b:1"]))
  }

  @Test("only the node with the lowest address bootstraps the cluster")
  func lowestFounds() {
    var founding = ClusterBootstrap(own: member(2, "b:1"), peers: ["a:1"])
    _ = founding.met(identity(1, "a:1", founders: ["a:1", "b:1"]), at: "a:1")
    #expect(founding.decide() == .wait(for: []))
  }

  @Test("nodes with different peer lists bootstrap nothing, and report it")
  func differentSets() {
    var founding = ClusterBootstrap(own: member(1, "a:1"), peers: ["b:1"])
    #expect(founding.met(identity(2, "b:1", founders: all), at: "b:1") == all)
    #expect(founding.decide() == .wait(for: ["b:1"]))
  }

  @Test("a node that finds a running cluster asks to join")
  func runningCluster() {
    var founding = ClusterBootstrap(own: member(1, "a:1"), peers: ["b:1"])
    _ = founding.met(identity(2, "b:1", founders: [], cluster: 9), at: "b:1")
    #expect(founding.decide() == .join([.init(node: NodeID(2), address: "b:1")]))
    founding.lost("b:1")
    #expect(founding.decide() == .wait(for: ["b:1"]))
  }

  @Test("a node with a damaged file of members bootstraps no cluster, not even alone")
  func damagedNote() {
    var founding = ClusterBootstrap(own: member(1, "a:1"), peers: [], mustJoin: true)
    #expect(founding.decide() == .join([]))
    #expect(founding.announced.isEmpty)
    _ = founding.met(identity(2, "b:1", cluster: 9), at: "b:1")
    #expect(founding.decide() == .join([.init(node: NodeID(2), address: "b:1")]))
  }

  @Test("a node that has lost its cluster looks for the members, and joins once one of them runs")
  func comesBack() {
    let lost = clusters(9, of: all)
    var founding = founding(1, "a:1", peers: ["d:1"], former: lost)
    #expect(founding.peerAddresses == ["b:1", "c:1", "d:1"])
    #expect(founding.decide() == .wait(for: ["b:1", "c:1"]))
    _ = founding.met(identity(2, "b:1", former: lost), at: "b:1")
    _ = founding.met(identity(3, "c:1", cluster: 9), at: "c:1")
    #expect(founding.decide() == .join([.init(node: NodeID(3), address: "c:1")]))
  }

  @Test("members that have all lost the same cluster bootstrap a new one once all of them are back")
  func formsAgain() {
    let lost = clusters(9, of: all)
    var founding = founding(1, "a:1", peers: ["b:1"], former: lost)
    _ = founding.met(identity(2, "b:1", former: lost), at: "b:1")
    #expect(founding.decide() == .wait(for: ["c:1"]))
    #expect(founding.obstacle?.contains("once c:1 is running") == true)
    _ = founding.met(identity(3, "c:1", former: lost), at: "c:1")
    #expect(founding.obstacle == nil)
    #expect(founding.decide() == .found([member(1, "a:1"), member(2, "b:1"), member(3, "c:1")]))
  }

  @Test(
    "a member that lost another cluster or none, or has another address, does not allow a bootstrap")
  func disagreement() {
    let lost = clusters(9, of: all)
    for other in [
      identity(3, "c:1", former: clusters(8, of: all)), identity(3, "c:1", founders: all),
      identity(3, "c:1", former: clusters(9, of: all + ["d:1"])), identity(3, "c:2", former: lost),
    ] {
      var founding = founding(1, "a:1", peers: ["b:1", "c:1"], former: lost)
      _ = founding.met(identity(2, "b:1", former: lost), at: "b:1")
      _ = founding.met(other, at: "c:1")
      #expect(founding.decide() == .wait(for: ["c:1"]))
      #expect(founding.obstacle?.contains("c:1 is running, but remembers a different cluster") == true)
    }
  }

  @Test("after a cluster with a standby is lost, one site starts the next, once all members are present")
  func lostSites() {
    let lost = clusters(9, of: all)
    var standby = identity(1, "a:1", former: lost)
    (standby.site, standby.onlyJoins) = ("west", true)
    var founding = founding(2, "b:1", peers: ["c:1"], former: lost)
    _ = founding.met(identity(3, "c:1", former: lost), at: "c:1")
    #expect(founding.decide() == .wait(for: ["a:1"]))
    _ = founding.met(standby, at: "a:1")
    #expect(founding.decide() == .found([member(2, "b:1"), member(3, "c:1")]))
    standby.onlyJoins = false
    _ = founding.met(standby, at: "a:1")
    #expect(founding.decide() == .wait(for: []), "the lowest address bootstraps with its own site")
  }

  @Test("a node that was told to join bootstraps nothing")
  func onlyJoins() {
    let founding = ClusterBootstrap(own: member(1, "a:1"), peers: [], joining: ["b:1"])
    #expect(founding.decide() == .wait(for: ["b:1"]) && founding.announced == [])
  }

  @Test("an interrupted bootstrap is repeated, whichever nodes know of it")
  func cutShort() {
    // Node 1 had bootstrapped cluster 9 and notified node 2, but node 3 never learned of it.
    let begun = clusters(9, of: all)
    var founding = founding(1, "a:1", peers: ["b:1", "c:1"], former: begun, isFresh: true)
    #expect(founding.announced == all)
    _ = founding.met(identity(2, "b:1", founders: all, former: begun), at: "b:1")
    _ = founding.met(identity(3, "c:1", founders: all), at: "c:1")
    #expect(founding.decide() == .found([member(1, "a:1"), member(2, "b:1"), member(3, "c:1")]))

    // The same, after a cluster was lost. Some nodes know of the new bootstrap, and others only of the loss.
    var second = self.founding(1, "a:1", peers: [], former: clusters(10, 9, of: all))
    _ = second.met(identity(2, "b:1", former: clusters(10, 9, of: all)), at: "b:1")
    _ = second.met(identity(3, "c:1", former: begun), at: "c:1")
    #expect(second.decide() == .found([member(1, "a:1"), member(2, "b:1"), member(3, "c:1")]))
  }

  @Test("a node that was in a cluster before does not count for a bootstrap, whatever its peers")
  func rememberingIsNoInitialMember() {
    let back = founding(1, "a:1", peers: ["d:1"], former: clusters(9, of: ["a:1", "b:1"]))
    #expect(back.announced.isEmpty)
    for (own, other) in [("d:1", "a:1"), ("a:1", "d:1")] {
      var fresh = ClusterBootstrap(own: member(2, own), peers: [other])
      let met = identity(1, other, founders: back.announced, former: back.former)
      #expect(fresh.met(met, at: other) == nil)
      #expect(fresh.decide() == .wait(for: [other]))
    }
  }

  @Test("the message to bootstrapping nodes survives encoding")
  func bootstrappedRoundTrip() throws {
    let founded = BootstrapPeerMessage(
      cluster: ClusterID(5), configuration: try Configuration(voters: [member(1, "a:1"), member(2, "b:1")]))
    #expect(try BootstrapPeerMessage(decoding: founded.encoded()) == founded)
    #expect(throws: MalformedBytes.self) {
      try BootstrapPeerMessage(decoding: Array(founded.encoded().dropLast()))
    }
  }
}
