/// The positions that led from the root of a tree to a pair. A command often reads a key several times and then changes
/// it, and a path saves all searches but the first.
///
/// A path is only a hint. The tree checks the key at its end, so it may be out of date, or belong to another tree.
package struct OrderedTreeSearchHint: Hashable, Sendable {
  /// One byte for each of the first eight pages, lowest first. It is the position plus one, or 0 if that is unknown.
  private var positions: UInt64 = 0

  package init() {}

  /// Adds the position in the page that has `depth` pages above it.
  mutating func append(_ position: Int, at depth: Int) {
    if depth < 8 {
      positions |= UInt64(truncatingIfNeeded: position &+ 1) &<< UInt64(truncatingIfNeeded: 8 &* depth)
    }
  }

  /// The position in the first page; nil if it's unknown.
  var first: Int? { positions & 0xFF == 0 ? nil : Int(positions & 0xFF) - 1 }

  /// The path from the second page on.
  var rest: OrderedTreeSearchHint {
    var rest = self
    rest.positions >>= 8
    return rest
  }
}
