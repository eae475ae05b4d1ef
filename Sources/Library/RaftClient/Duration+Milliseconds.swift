extension Duration {
  /// The duration in milliseconds, rounded up; 0 if it is negative, and at most 2^40.
  @usableFromInline
  package var wholeMilliseconds: UInt64 {
    let (seconds, attoseconds) = min(max(self, .zero), .milliseconds(UInt64.max.asTimeout)).components
    return UInt64(seconds * 1_000 + (attoseconds + 999_999_999_999_999) / 1_000_000_000_000_000)
  }
}

extension UInt64 {
  /// These milliseconds, but at most some 35 years, so that adding a time to them can't overflow.
  @inline(__always) package var asTimeout: UInt64 { Swift.min(self, 1 << 40) }
}
