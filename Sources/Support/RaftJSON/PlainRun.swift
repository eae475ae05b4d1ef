import RaftCore

extension Bytes {
  /// Returns the position of the first byte in a range that needs an escape in a JSON string, or the end of the range.
  /// Such bytes are controls, quotes, and backslashes.
  ///
  /// - Parameter isASCII: Whether the run also ends at a byte that isn't ASCII.
  package func endOfPlainRun(in range: Range<Int>, isASCII: Bool) -> Int {
    precondition(range.lowerBound >= 0 && range.upperBound <= count, "the range lies within the bytes")
    let ones: UInt64 = 0x0101_0101_0101_0101
    var index = range.lowerBound
    while range.upperBound &- index >= 8 {
      let word = withUnsafeBytes { $0.loadUnaligned(fromByteOffset: index, as: UInt64.self) }.littleEndian
      let (quotes, backslashes) = (word ^ (ones &* 0x22), word ^ (ones &* 0x5C))
      // A byte that is too small borrows, and so gets its highest bit. That can only disturb the bytes after it.
      let borrowed: UInt64 = (word &- ones &* 0x20) | (quotes &- ones) | (backslashes &- ones)
      let found: UInt64 = (isASCII ? borrowed | word : borrowed & ~word) & (ones << 7)
      if found != 0 { return index &+ found.trailingZeroBitCount / 8 }
      index &+= 8
    }
    while index < range.upperBound {
      let byte = self[index]
      if byte < 0x20 || byte == 0x22 || byte == 0x5C || isASCII && byte >= 0x80 { break }
      index &+= 1
    }
    return index
  }
}
