extension Duration {
  /// The duration in milliseconds, rounded up; 0 if it is negative, and at most 2^40.
  package var wholeMilliseconds: UInt64 {
    let (seconds, attoseconds) = min(max(self, .zero), .milliseconds(1 << 40)).components
    return UInt64(seconds * 1_000 + (attoseconds + 999_999_999_999_999) / 1_000_000_000_000_000)
  }
}
