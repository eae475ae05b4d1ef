import RaftCore

/// The conditions of one run of whole nodes, which its seed decides.
package struct NodeSimulationPlan: Sendable {
  package let seed: UInt64
  /// The time for which clients work and faults happen, in milliseconds.
  package var milliseconds = 3_000
  /// Whether the user `app` has a password. Checking one takes a tenth of a second of real time, so few runs do.
  package var hasPassword: Bool
  /// The maximum numbers of long reads, and of JSON requests of megabytes. They are rare for the same reason.
  package var longReads: Int
  package var largeRequests = 0
  package private(set) var hasDisks: Bool
  /// Whether nodes with disks have the store `log` instead of a database.
  package var hasLogStore = false
  /// Whether syncs take well below a millisecond, so that an idle loop writes inline. Other disks are near that limit.
  package private(set) var hasFastDisks = false
  package private(set) var usesLeases: Bool
  /// Which of five eviction policies an operator switches on and off; nil if the data has no limit.
  package let policyIndex: Int?
  /// The size of the buffers of clients' sockets.
  package let socketBytes: Int
  /// One in this many commands and queries takes so long that the stand-in runs the loop.
  package let standbyRarity: Int
  /// The time that bytes take from node to node, besides short random delays, in nanoseconds.
  package private(set) var distance: UInt64 = 0
  /// Whether the nodes have their real limits, and no packet or disk is ever held up.
  package private(set) var isUncongested = false
  /// The number of machines for nodes.
  package private(set) var hosts = 3
  /// Whether no volume is ever copied or rolled back, and all nodes have the right peers.
  package private(set) var hasOneHistory = true

  package init(seed: UInt64) {
    var random = RandomSource(seed: seed)
    self.seed = seed
    (hasDisks, usesLeases) = (random.oneIn(2), random.oneIn(3))
    policyIndex = random.oneIn(2) ? random.draw(0...4) : nil
    socketBytes = random.pick([512, 4 << 10, 64 << 10])
    standbyRarity = random.pick([15, 60, 400])
    (hasPassword, longReads) = (random.oneIn(50), random.pick([0, 0, 1, 4]))
    if allowsLargeRequests, random.oneIn(16) { largeRequests = 1 }
    hasFastDisks = hasDisks && !random.oneIn(4)
    hasLogStore = Self.hasLogStore(seed: seed)
  }

  /// Returns the store of a random run. It draws from no source of that run, whose other choices therefore don't depend on it.
  package static func hasLogStore(seed: UInt64) -> Bool { seed % 3 == 2 }

  /// Creates a calm plan, in which time goes almost only to the distance. Any four seeds in a row have both stores, with
  /// and without leases.
  package init(seed: UInt64, distance: UInt64) {
    self.seed = seed
    (hasDisks, usesLeases, policyIndex) = (seed & 1 != 0, seed & 2 != 0, nil)
    (socketBytes, standbyRarity, hasPassword, longReads) = (64 << 10, .max, false, 0)
    (self.distance, isUncongested) = (distance, true)
  }

  /// Creates a calm plan for machines whose conditions the caller sets.
  package init(seed: UInt64, hosts: Int, hasDisks: Bool) {
    self.init(seed: seed, distance: 0)
    (self.hosts, self.hasDisks, usesLeases, hasOneHistory) = (hosts, hasDisks, false, false)
  }

  /// Whether the sockets suit requests of megabytes. Through small ones, each would take thousands of turns.
  package var allowsLargeRequests: Bool { socketBytes >= 64 << 10 }
}

extension RandomSource {
  package mutating func draw(_ range: ClosedRange<Int>) -> Int {
    range.lowerBound + Int(next() % UInt64(range.count))
  }
  package mutating func oneIn(_ count: Int) -> Bool { draw(1...count) == 1 }
  package mutating func pick<Choice>(_ choices: [Choice]) -> Choice { choices[draw(0...choices.count - 1)] }
  /// Returns a source whose numbers don't depend on how many this one draws later.
  package mutating func split() -> RandomSource { RandomSource(seed: next()) }

  /// Returns a duration in nanoseconds.
  package mutating func duration(microseconds range: ClosedRange<Int>) -> UInt64 {
    UInt64(draw(range.lowerBound * 1_000...range.upperBound * 1_000))
  }

  /// Returns a duration in nanoseconds.
  package mutating func duration(milliseconds range: ClosedRange<Int>) -> UInt64 {
    duration(microseconds: range.lowerBound * 1_000...range.upperBound * 1_000)
  }
}

extension UInt64 {
  /// Returns a duration in nanoseconds.
  package static func milliseconds(_ count: Int) -> UInt64 { UInt64(count) * 1_000_000 }
}
