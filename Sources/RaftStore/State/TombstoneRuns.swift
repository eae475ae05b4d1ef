import RaftCore

/// The ranges in which a scan has passed many tombstones, and has found keys only in the newest layer.
///
/// The state marks each of them as removed, and later scans skip it in one step. Counter-example to keeping
/// the tombstones: 100,000 keys expire, a few with each command. Every search for the next one passes all
/// that have already expired, and the node slows down to seven writes per second.
final class TombstoneRuns {
  /// The number of tombstones that makes a range worth its own record.
  private static let lengthMin = 32
  /// The cost of starting to scan an older layer, in tombstones. It lets nearby ranges merge.
  private static let seekCost = 4
  /// The ``debt`` at which a short run is merged too.
  private static let debtMax = 1_024

  /// The tombstones that this scan and earlier ones have passed at their starts, and left in place. Counter-example to
  /// forgetting them: a short queue has twenty, and each pop opens all files to pass them, which triples its cost.
  private(set) var debt: Int
  private(set) var ranges: [(lower: Bytes, upper: Bytes)] = []
  /// Returns the device's ``StateDevice/skippedTombstones``.
  private let deviceCount: () -> Int
  private let lower: Bytes
  /// The key at which the previous run ended. It's a copy, so that the scan can use its own array again.
  private var previous: Bytes = []
  private var isFirst = true
  /// The tombstones of the current run, without those on the device.
  private var length = 0
  private var seeks = 0
  /// The device's count at the start of the current run.
  private var skippedBefore: Int

  init(from lower: Bytes, on device: any StateDevice, _ database: RocksDatabase?, debt: Int) {
    self.debt = debt
    deviceCount = database?.tombstoneCounter() ?? { device.skippedTombstones }
    (self.lower, skippedBefore) = (lower, deviceCount())
  }

  func countTombstone() { length += 1 }

  func countSeek() { seeks += 1 }

  /// Ends the current run at a key that may exist. The next run starts after that key.
  func end(at key: Bytes) {
    let skipped = deviceCount()
    let passed = length &+ (skipped &- skippedBefore)
    if passed &+ seeks &* Self.seekCost >= Self.lengthMin {
      ranges.append((isFirst ? lower : previous + [0], key))
    } else if isFirst, passed > 0 {
      debt += passed
      if debt >= Self.debtMax { (ranges, debt) = ([(lower, key)], 0) }
    }
    key.withUnsafeBytes { BorrowedKeyOrValue($0).copy(into: &previous) }
    (isFirst, length, seeks, skippedBefore) = (false, 0, 0, skipped)
  }
}
