import RaftCore

/// The numbers of bytes at the start and at the end that two versions of a record share.
struct CommonPrefixAndSuffix: Sendable {
  var start = 0
  var end = 0

  /// Returns the part between the ends, in a version with some length.
  func middle(of count: Int) -> Range<Int> { start..<count - end }
}

extension CommonPrefixAndSuffix {
  /// Compares two versions, eight bytes at a time.
  init(_ one: BorrowedBytes, _ other: BorrowedBytes) {
    let shorter = min(one.count, other.count)
    var (start, end) = (0, 0)
    while start &+ 8 <= shorter, one.littleEndian(at: start) == other.littleEndian(at: start) { start &+= 8 }
    while start &+ end &+ 8 <= shorter,
      one.littleEndian(at: one.count &- end &- 8) == other.littleEndian(at: other.count &- end &- 8)
    { end &+= 8 }
    self.init(start: start, end: end)
  }
}
