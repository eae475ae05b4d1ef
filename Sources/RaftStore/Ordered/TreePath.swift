/// The positions that led from the root of a tree to a pair. A command often reads a key several times and then changes
/// it, and a path saves all searches but the first.
///
/// A path is only a hint. The tree checks the key at its end, so it may be out of date, or belong to another tree.
package struct TreePath: Hashable, Sendable {
  /// One byte for each of the first eight pages, lowest first.
  private var positions: UInt64 = 0

  package init() {}

  /// Adds the position in the page that has `depth` pages above it.
  mutating func append(_ position: Int, at depth: Int) {
    if depth < 8 {
      positions |= UInt64(truncatingIfNeeded: position) &<< UInt64(truncatingIfNeeded: 8 &* depth)
    }
  }

  /// The position in the first page.
  var first: Int { Int(positions & 0xFF) }

  /// The path from the second page on.
  var rest: TreePath {
    var rest = self
    rest.positions >>= 8
    return rest
  }
}
