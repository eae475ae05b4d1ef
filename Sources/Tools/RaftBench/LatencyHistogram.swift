/// Counts latencies in buckets whose width grows with the latency. There are 128 buckets per doubling, so
/// every percentile is accurate to within one percent over the whole range.
package struct LatencyHistogram: Sendable {
  private static let bitsPerDoubling = 7
  private var counts = [UInt64](repeating: 0, count: (64 - 6) << 7)
  /// The number of recorded latencies.
  package private(set) var count: UInt64 = 0
  /// The highest latency, in nanoseconds.
  package private(set) var longest: UInt64 = 0
  private var sum: UInt64 = 0

  /// Creates an empty histogram.
  package init() {}

  /// Records a latency in nanoseconds.
  package mutating func record(_ nanoseconds: UInt64) {
    counts[Self.bucket(of: nanoseconds)] += 1
    count += 1
    sum &+= nanoseconds
    longest = max(longest, nanoseconds)
  }

  /// Adds the counts of another histogram.
  package mutating func add(_ other: LatencyHistogram) {
    for position in counts.indices { counts[position] += other.counts[position] }
    count += other.count
    sum &+= other.sum
    longest = max(longest, other.longest)
  }

  /// The mean latency in nanoseconds; 0 if the histogram is empty.
  package var mean: UInt64 { count == 0 ? 0 : sum / count }

  /// Returns the latency that `percent` of all requests didn't exceed, in nanoseconds.
  package func percentile(_ percent: Double) -> UInt64 {
    guard count > 0 else { return 0 }
    let rank = max(1, UInt64((percent / 100 * Double(count)).rounded(.up)))
    var seen: UInt64 = 0
    for (position, number) in counts.enumerated() where number > 0 {
      seen += number
      if seen >= rank { return min(Self.upperBound(of: position), longest) }
    }
    return longest
  }

  private static func bucket(of value: UInt64) -> Int {
    guard value >= 1 << UInt64(bitsPerDoubling) else { return Int(value) }
    let exponent = 63 - value.leadingZeroBitCount - bitsPerDoubling
    return (exponent << bitsPerDoubling) + Int(value >> UInt64(exponent))
  }

  private static func upperBound(of bucket: Int) -> UInt64 {
    guard bucket >= 2 << bitsPerDoubling else { return UInt64(bucket) }
    let exponent = (bucket >> bitsPerDoubling) - 1
    let mantissa = UInt64(bucket - (exponent << bitsPerDoubling))
    // For the last bucket, the shift overflows to 0 and the subtraction wraps around to the maximum value.
    return ((mantissa + 1) << UInt64(exponent)) &- 1
  }
}
