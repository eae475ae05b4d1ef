import RaftCore

/// The shortage and the load of one run of ``OverloadSimulation``, which its seed decides.
package struct OverloadPlan: Sendable {
  /// Any nine seeds in a row have all of these.
  package enum Shortage: String, CaseIterable, Sendable {
    /// Flushes take seconds, while clients push and pop large jobs.
    case slowFlushes = "slow flushes"
    /// More large requests arrive than the memory holds, and a narrow link slows each down.
    case scarceMemory = "scarce memory"
    /// The data leaves no room for the snapshot that a restarted member needs.
    case noRoomForSnapshot = "no room for a snapshot"
    /// Both followers apply slowly, while the leader gets large writes.
    case laggingMajority = "lagging majority"
    /// One tenant has many more writers than another.
    case busyNeighbor = "busy neighbor"
    /// Short requests create much data in a cache that has to evict.
    case fullCache = "full cache"
    /// Tenants repeat slow scripts on a hundred connections, while another one writes.
    case slowCommands = "slow commands"
    /// A tenant repeats long reads on fifty connections, while another one sends some.
    case longReads = "long reads"
    /// Tenants with limits delete large collections and flush expiring keys, and go on writing.
    case garbage
  }

  package let seed: UInt64
  package let shortage: Shortage
  package let hasDisks: Bool
  /// Whether the clients use the leader.
  package let isAtLeader: Bool
  /// A number from 0 to 100 that scales the sizes and the numbers of clients.
  package let intensity: Int

  package init(seed: UInt64, shortage chosen: Shortage? = nil) {
    var random = RandomSource(seed: RandomSource.mix(seed))
    self.seed = seed
    shortage = chosen ?? Shortage.allCases[Int(seed % UInt64(Shortage.allCases.count))]
    let needsDisks = shortage == .slowFlushes || shortage == .laggingMajority
    hasDisks = needsDisks || shortage != .noRoomForSnapshot && random.oneIn(2)
    isAtLeader = shortage == .laggingMajority || random.oneIn(2)
    intensity = random.draw(0...100)
  }

  /// Whether all clients use one namespace, as in every other nine seeds. With several, a namespace's share also limits large writes,
  /// and hides mistakes in the other limits.
  var hasOneNamespace: Bool {
    ![.busyNeighbor, .slowCommands, .longReads, .garbage].contains(shortage)
      && (seed / UInt64(Shortage.allCases.count)).isMultiple(of: 2)
  }

  /// Returns the number in a range that belongs to the ``intensity``.
  func scaled(_ range: ClosedRange<Int>) -> Int { range.lowerBound + (range.count - 1) * intensity / 100 }
}
