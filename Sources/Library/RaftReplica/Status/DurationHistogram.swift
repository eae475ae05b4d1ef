/// A histogram of durations with fixed buckets.
public struct DurationHistogram: Hashable, Sendable {
  /// The upper bound of each bucket, in microseconds. One more bucket, without a bound, follows the last.
  public static let limits: [UInt64] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000,
    5_000_000, 10_000_000,
  ]

  /// The number of durations in each bucket.
  public private(set) var counts = [UInt64](repeating: 0, count: limits.count + 1)
  /// The sum of all durations, in nanoseconds.
  public private(set) var nanoseconds: UInt64 = 0

  /// Creates an empty histogram.
  public init() {}

  /// The total number of durations.
  public var count: UInt64 { counts.reduce(0, &+) }

  /// Records a duration in nanoseconds.
  public mutating func record(_ duration: UInt64) { record(duration, times: 1) }

  /// Records the same duration, in nanoseconds, for each of `times` operations.
  public mutating func record(_ duration: UInt64, times: UInt64) {
    let position = Self.limits.firstIndex { duration <= $0 * 1_000 } ?? Self.limits.count
    counts[position] &+= times
    nanoseconds &+= duration &* times
  }

  /// Returns the durations recorded since `earlier`, a previous value of this histogram.
  public func since(_ earlier: DurationHistogram) -> DurationHistogram {
    var difference = self
    for position in counts.indices { difference.counts[position] &-= earlier.counts[position] }
    difference.nanoseconds &-= earlier.nanoseconds
    return difference
  }

  /// Returns a quantile (`part` is between 0 and 1) in microseconds, or nil if the histogram is empty.
  /// Assumes that durations are spread evenly within each bucket.
  public func quantile(_ part: Double) -> UInt64? {
    let all = count
    guard all > 0 else { return nil }
    let rank = part * Double(all)
    var below: UInt64 = 0
    var lower: UInt64 = 0
    for (limit, count) in zip(Self.limits, counts) {
      if count > 0, Double(below + count) >= rank {
        return lower + UInt64(Double(limit - lower) * (rank - Double(below)) / Double(count))
      }
      below += count
      lower = limit
    }
    return lower
  }
}
