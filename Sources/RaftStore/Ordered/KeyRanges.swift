import RaftCore

/// Sorted ranges of keys that neither overlap nor touch.
struct KeyRanges: Sendable {
  private var ranges: [(lower: Bytes, upper: Bytes)] = []

  var isEmpty: Bool { ranges.isEmpty }
  /// All ranges, in ascending order.
  var all: [(lower: Bytes, upper: Bytes)] { ranges }

  /// Adds the keys with `lower <= key < upper`.
  mutating func insert(from lower: Bytes, to upper: Bytes) {
    guard compare(lower, upper) < 0 else { return }
    // Ranges that overlap or touch the new one are merged into it.
    let first = position { compare($0.upper, lower) >= 0 }
    let end = position { compare($0.lower, upper) > 0 }
    var merged = (lower, upper)
    if first < end {
      if compare(ranges[first].lower, lower) < 0 { merged.0 = ranges[first].lower }
      if compare(ranges[end - 1].upper, upper) > 0 { merged.1 = ranges[end - 1].upper }
    }
    ranges.replaceSubrange(first..<end, with: [merged])
  }

  /// Whether a range contains a key.
  ///
  /// - Parameter isBefore: Returns whether the key comes before a bound.
  func containsKey(isBefore: (Bytes) -> Bool) -> Bool {
    let next = position { isBefore($0.upper) }
    return next < ranges.count && !isBefore(ranges[next].lower)
  }

  /// Returns the first part of `lower <= key < upper` that none of these ranges covers, or nil if there is none.
  func firstGap(from lower: Bytes, to upper: Bytes?) -> (lower: Bytes, upper: Bytes?)? {
    func isBeforeUpper(_ key: Bytes) -> Bool { upper.map { compare(key, $0) < 0 } ?? true }
    var (start, next) = (lower, position { compare($0.upper, lower) > 0 })
    if next < ranges.count, compare(ranges[next].lower, lower) <= 0 {
      start = ranges[next].upper
      next += 1
    }
    guard isBeforeUpper(start) else { return nil }
    return (start, next < ranges.count && isBeforeUpper(ranges[next].lower) ? ranges[next].lower : upper)
  }

  /// Returns the position of the first range for which `isBehind` is true. It must also be true for all later
  /// ranges.
  private func position(where isBehind: ((lower: Bytes, upper: Bytes)) -> Bool) -> Int {
    ranges.indices.partitionPoint { isBehind(ranges[$0]) }
  }
}
