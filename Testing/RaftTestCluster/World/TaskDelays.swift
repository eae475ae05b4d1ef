import RaftCore

/// The delays with which tasks resume, as on a machine whose threads are busy with other work.
struct TaskDelays {
  /// One in this many wake-ups is late.
  let rarity: Int
  private var random: RandomSource

  init(_ random: inout RandomSource) {
    rarity = random.pick([1, 2, 4])
    self.random = random.split()
  }

  /// Returns the delay of the next wake-up in nanoseconds; nil if it has none.
  mutating func next() -> UInt64? {
    guard random.oneIn(rarity) else { return nil }
    // Most delays are about as long as a write takes, and a few outlast an election.
    let longest = random.oneIn(300) ? 1_000_000 : random.pick([1_000, 10_000, 20_000])
    return random.duration(microseconds: 1...longest)
  }
}
