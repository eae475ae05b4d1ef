import RaftCore

// Copies of short ranges. Making a slice and counting its references would cost more than the copy.

extension Bytes {
  /// Returns a copy of the bytes in a range.
  func copy(of range: Range<Int>) -> Bytes { lend(range) { Bytes($0) } }

  /// Appends the bytes in a range of another array.
  @inline(__always)
  mutating func append(_ range: Range<Int>, of source: Bytes) {
    source.lend(range) { append(contentsOf: $0) }
  }

  @inline(__always)
  private func lend<Result>(_ range: Range<Int>, to body: (UnsafeBufferPointer<UInt8>) -> Result) -> Result {
    precondition(range.lowerBound >= 0 && range.upperBound <= count, "the range lies within the bytes")
    return withUnsafeBufferPointer { body(UnsafeBufferPointer(rebasing: $0[range])) }
  }
}
