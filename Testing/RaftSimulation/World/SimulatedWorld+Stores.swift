import RaftCore
import RaftReplica

// The operator of a cluster that mixes members with and without disks.

extension SimulatedWorld {
  /// Draws the store of a host at the beginning of a cluster.
  func drawStore() -> StoreKind {
    switch plan.profile.stores {
    case .durable: .durable
    case .memory: .memory
    case .mixed: Int.random(in: 0..<5, using: &clusterRandom) < 2 ? .memory : .durable
    }
  }

  /// Sometimes gives the other store to a stopped host that has lost its data. Memory nodes lose theirs far more
  /// often, so they change less readily, or the cluster would soon have none.
  func reconsiderStore(of slot: Int) {
    let isInMemory = nodes[slot].kind == .memory
    guard Int.random(in: 0..<(isInMemory ? 10 : 2), using: &clusterRandom) == 0 else { return }
    install(isInMemory ? .durable : .memory, at: slot)
  }

  /// Restarts the hosts that can't become members as they are. A memory node can't join voters that all have disks,
  /// and no node can leave the cluster that its disk names.
  func tendStores(_ configuration: Configuration) {
    let hasOnlyDisks = configuration.voters.allSatisfy { configuration.member($0)?.store == .durable }
    for (slot, node) in nodes.enumerated() where node.isWanted && node.isRunning {
      if node.kind == .memory, node.isJoining, hasOnlyDisks, !configuration.isVoter(node.id) {
        crash(slot)
        install(.durable, at: slot)
      } else if node.kind == .durable, node.cluster != nil, !isCurrent(slot) {
        crash(slot)
        replaceDisk(slot)
      }
    }
  }

  /// Starts all hosts empty. The members with disks would otherwise wait forever for the votes of the lost ones.
  func wipeAllHosts() {
    for slot in nodes.indices {
      invite(slot)
      crash(slot)
      replaceDisk(slot)
      install(drawStore(), at: slot)
    }
  }

  /// Sets the store of a stopped, empty host. It has no member file, so it needs the addresses of the others.
  private func install(_ kind: StoreKind, at slot: Int) {
    nodes[slot].kind = kind
    nodes[slot].peers = nodes.map(\.address)
  }
}
