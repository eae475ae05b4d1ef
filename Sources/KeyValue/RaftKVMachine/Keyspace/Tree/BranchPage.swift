import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// A place in a tree.
enum TreeSearchTarget {
  case rank(Int)
  /// The first entry whose stored key isn't less than this one.
  case key(BorrowedBytes)
}

/// A page above the leaves. It borrows its bytes.
///
/// | part | content, little-endian |
/// |---|---|
/// | head | the number of children, the index of the *open* one (1 byte each), and the position of the end (4 bytes) |
/// | positions | for each child, that of its first entry (4 bytes). Only their differences matter, and they wrap around |
/// | links | for each child, its number (6 bytes) and the end of its separator (2 bytes) |
/// | separators | for each child but the first, a lower bound of its keys that is also an upper bound of those before it |
///
/// The first child's slot holds a prefix that all separators share, and that the other slots leave out. It may be empty.
///
/// The open child has all entries that the others don't, whatever its positions say. So its count can change without a write,
/// and a queue or a stream rewrites only leaves, until one is full or empty.
struct BranchPage {
  static var headBytes: Int { 6 }
  static var childBytes: Int { 12 }

  private let bytes: BorrowedBytes
  /// The number of entries below the page.
  private let total: Int
  let count: Int
  let open: Int

  /// Returns nil if the bytes are too short for their children.
  init?(_ bytes: BorrowedBytes, total: Int) {
    guard bytes.count >= Self.headBytes else { return nil }
    (self.bytes, self.total, count, open) = (bytes, total, Int(bytes[0]), Int(bytes[1]))
    guard open < count, bytes.count >= Self.headBytes + count * Self.childBytes else { return nil }
  }

  private func position(_ index: Int) -> UInt32 {
    UInt32(truncatingIfNeeded: bytes.littleEndian(at: index < count ? Self.headBytes &+ 4 &* index : 2))
  }

  /// Returns the number of entries before a child, or before the end.
  @inline(__always)
  func rank(ofChild index: Int) -> Int {
    index <= open ? Int(position(index) &- position(0)) : total &- Int(position(count) &- position(index))
  }

  /// Returns the ranks of a child's entries; nil if they are impossible.
  func ranks(ofChild index: Int) -> Range<Int>? {
    let (start, end) = (rank(ofChild: index), rank(ofChild: index &+ 1))
    return 0 <= start && start <= end && end <= total ? start..<end : nil
  }

  private func link(_ index: Int) -> UInt64 {
    bytes.littleEndian(at: Self.headBytes &+ 4 &* count &+ 8 &* index)
  }

  func number(ofChild index: Int) -> UInt64 { link(index) & TreeRoot.numberMax }

  /// The range of the separators' common prefix in the page.
  var prefix: Range<Int> { separator(ofChild: 0) }

  /// Returns the range of a child's separator in the page, without the prefix.
  @inline(__always)
  func separator(ofChild index: Int) -> Range<Int> {
    let base = Self.headBytes &+ count &* Self.childBytes
    let end = min(base &+ Int(link(index) >> 48), bytes.count)
    return (index == 0 ? base : min(base &+ Int(link(index &- 1) >> 48), end))..<end
  }

  /// Returns the index of the child that leads to a place.
  func child(at target: TreeSearchTarget) -> Int {
    switch target {
    case .rank(let sought):
      if sought >= total - 1 { return count - 1 }
      return sought == 0 ? 0 : lastChild { rank(ofChild: $0) <= sought }
    case .key(var sought):
      let prefix = prefix
      if !prefix.isEmpty {
        let order = sought.part(upTo: prefix.count).order(against: bytes.part(prefix))
        guard order == 0 else { return order < 0 ? 0 : count - 1 }
        sought = sought.part(from: prefix.count)
      }
      return lastChild { bytes.part(separator(ofChild: $0)).order(against: sought) <= 0 }
    }
  }

  @inline(__always)
  private func lastChild(where isReached: (Int) -> Bool) -> Int {
    var (low, high) = (0, count)
    while high &- low > 1 {
      let middle = (low &+ high) >> 1
      if isReached(middle) { low = middle } else { high = middle }
    }
    return low
  }

  /// Writes the bytes that make another child the open one, if they replace those from offset 1 on. The count of the formerly
  /// open child becomes explicit, by moving the positions on its shorter side.
  func write(opening index: Int, to page: inout ByteArrayBuilder) {
    let change = UInt32(truncatingIfNeeded: total) &- (position(count) &- position(0))
    page.append(UInt8(index))
    if open < count / 2 {
      page.append(littleEndian: position(count))
      for child in 0..<open + 1 { page.append(littleEndian: position(child) &- change) }
      return
    }
    page.append(littleEndian: position(count) &+ change)
    guard open + 1 < count else { return }
    page.append(string: bytes.part(from: Self.headBytes, upTo: 4 * (open + 1)))
    for child in open + 1..<count { page.append(littleEndian: position(child) &+ change) }
  }
}
