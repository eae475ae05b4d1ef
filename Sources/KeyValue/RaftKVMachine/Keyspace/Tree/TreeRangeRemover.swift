import RaftCore

/// Removes a long range of a tree by cutting off whole subtrees, which the garbage collection then frees.
///
/// Counter-example to removing leaf by leaf: undoing needs them all. A stream that has outgrown the memory of a command can
/// never be trimmed, and each XADD with MAXLEN fails.
enum TreeRangeRemover {
  /// The number of entries up to which removing their leaves costs less than collecting them later.
  static var keptCountMax: Int { 256 }

  /// Neighboring children of a branch.
  private struct SubtreesToCut {
    let depth: Int
    let children: Range<Int>
    let count: Int
  }

  /// Removes the whole leaves within some ranks. Returns the ranks that are left of them, in at most two leaves.
  static func prune(_ ranks: Range<Int>, from collection: inout StoredCollection, _ store: inout Keyspace)
    throws(CommandError) -> Range<Int>
  {
    let first = try TreeReader.seek(.rank(ranks.lowerBound), in: collection, &store)
    let start = first.index == 0 ? ranks.lowerBound : first.endRank
    var end = ranks.upperBound
    while start < end, let found = try subtrees(atStartOf: start..<end, in: collection, &store) {
      try TreeEditor.open(levels: found.depth, toRank: start, in: &collection, &store)
      let (height, balancer) = (
        collection.tree.height - found.depth - 1,
        TreeBalancer(isAtEnd: start == 0 || end == collection.tree.count)
      )
      var pages: [PageReference] = []
      try balancer.change(atDepth: found.depth, by: -found.count, in: &collection, &store) { branch in
        pages = branch.remove(found.children).map { PageReference(number: $0.number, height: height) }
      }
      try store.detach(pages, from: collection)
      end -= found.count
    }
    return ranks.lowerBound..<end
  }

  /// Returns the highest subtrees that begin with a range and stay within it; nil if not even a leaf does.
  private static func subtrees(
    atStartOf ranks: Range<Int>, in collection: StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError) -> SubtreesToCut?
  {
    var (page, rank) = (
      LoadedTreePage(number: 0, count: collection.tree.count, bytes: collection.tree.page), 0
    )
    for depth in 0..<collection.tree.height {
      if depth > 0 { page.bytes = try TreeReader.page(page.number, of: collection, &store) }
      var rows = try MutableTreePage(page, isLeaf: false).rows[...]
      while let row = rows.first, rank + row.count <= ranks.lowerBound { rank += rows.removeFirst().count }
      guard let child = rows.first else { throw .damagedCollection }
      var (end, count) = (rows.startIndex, 0)
      while rank == ranks.lowerBound, end < rows.endIndex, count + rows[end].count <= ranks.count {
        (end, count) = (end + 1, count + rows[end].count)
      }
      if count > 0 { return SubtreesToCut(depth: depth, children: rows.startIndex..<end, count: count) }
      (page.number, page.count) = (child.number, child.count)
    }
    return nil
  }
}
