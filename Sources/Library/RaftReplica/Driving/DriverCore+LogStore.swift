import RaftCore

// The snapshots of a node that starts from them, and the members that have the store `log`.

/// The durable peers that a node has met, and whether each has the store `log`. Only handshakes tell.
struct PeerStores: Sendable {
  private var all: [(node: NodeID, isLogStore: Bool)] = []

  mutating func note(_ node: NodeID, isLogStore: Bool, in configuration: Configuration) {
    let isFull = all.count >= 2 * Configuration.memberLimit
    all.removeAll { $0.node == node || isFull && !configuration.contains($0.node) }
    all.append((node, isLogStore))
  }

  func isLogStore(_ node: NodeID) -> Bool? { all.first { $0.node == node }?.isLogStore }
}

extension DriverCore {
  /// The getter is `mutating` because each turn calls it, and would otherwise copy the driver.
  var snapshotPacing: SnapshotPacing {
    mutating get {
      var pacing = SnapshotPacing(
        entries: (disk.newest?.last.index ?? .zero).distance(to: lastApplied.index),
        payloadBytes: disk.bytesSinceSnapshot, applyMilliseconds: disk.applyMilliseconds)
      if options.isLogStore {
        (pacing.dataBytes, pacing.formerDataBytes) = (machine.dataBytes, disk.peakBytes)
      } else {
        // Few machines tell their size. The first mebibyte is free, because it costs little more than the sync.
        pacing.dataBytes = max(Int(disk.newest?.bytes ?? 0) - 1 << 20, 0)
      }
      return pacing
    }
  }

  /// Whether a node that starts from snapshots takes the next one.
  mutating func isPeriodicSnapshotDue() -> Bool {
    // A snapshot keeps the values that the replay overwrites, so a start could need twice the memory of the data.
    guard !isReplayingFromStore else { return false }
    if options.isLogStore, needsSnapshotForErasure { return true }
    let (pacing, id) = (snapshotPacing, id)
    return pacing.isDue(options, position: node.configuration.members.firstIndex { $0.id == id } ?? 0)
  }
}

extension Driver {
  /// Records the store of a peer that this node has connected to.
  mutating func noteStore(of peer: NodeID, isLogStore: Bool) {
    core.peerStores.note(peer, isLogStore: isLogStore, in: core.node.configuration)
  }

  /// Returns the work that follows ``makeLastSnapshot()``. Without it, the next start would read a log as large as the data.
  mutating func makeLastCompaction() -> [DiskWorkItem] {
    guard core.options.isLogStore else { return [] }
    core.extendFingerprints()
    let record = core.history.shelf.map { DiskWorkItem.check(.record(core.history.record.encoded(), $0)) }
    let index = min(core.compactor.lastIndexToDropAtStop(of: &core.node), core.lastApplied.index)
    return (record.map { [$0] } ?? []) + [.compact(through: index), .retain(fingerprints: [])]
  }
}
