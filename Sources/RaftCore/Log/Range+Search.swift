extension Range<Int> {
  /// Returns the first number that passes a test, or the end. All later numbers must pass too.
  @inlinable @inline(__always)
  package func partitionPoint(where isReached: (Int) -> Bool) -> Int {
    var (low, high) = (lowerBound, upperBound)
    while low < high {
      let middle = (low &+ high) >> 1
      if isReached(middle) { high = middle } else { low = middle &+ 1 }
    }
    return low
  }
}
