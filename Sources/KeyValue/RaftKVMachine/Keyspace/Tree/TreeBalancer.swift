import RaftCore

/// Splits, merges and removes pages after a change of a page that the open children lead to.
struct TreeBalancer {
  /// Whether the leaf is the first or the last one. Its pages may then be nearly empty. Otherwise, each pop from a queue would
  /// merge pages that are about to go.
  let isAtEnd: Bool
  /// The end of the tree at which an entry was added, if any.
  var growth: MutableTreePage.End?
  /// Whether the change has added many entries at the end, so that all new pages but the last should be full.
  var fillsPages = false

  /// Balances the tree after its leaf has changed.
  func run(on collection: inout StoredCollection, _ store: inout Keyspace) throws(CommandError) {
    try change(atDepth: collection.tree.height, by: 0, in: &collection, &store) { _ in }
  }

  /// Edits a page so that the tree has `added` more entries, and balances it.
  func change(
    atDepth depth: Int, by added: Int, in collection: inout StoredCollection, _ store: inout Keyspace,
    _ edit: (inout MutableTreePage) -> Void
  ) throws(CommandError) {
    var path = try Self.openPath(toDepth: depth, in: collection, &store)
    var page = path.removeLast()
    var draft = try MutableTreePage(page, isLeaf: depth == collection.tree.height)
    edit(&draft)
    collection.tree.count += added
    for level in path.indices { path[level].count += added }
    while let parent = path.popLast() {
      let merges = !isAtEnd && !draft.rows.isEmpty && draft.isUnderfull
      guard merges || draft.rows.isEmpty || draft.isOverfull else {
        return try store.rewrite(&page, of: &collection, as: draft.encoded(draft.rows.indices))
      }
      var above = try MutableTreePage(parent, isLeaf: false)
      var (children, pages) = (above.open..<above.open + 1, [page])
      if merges, above.rows.count > 1 {
        let index = above.open > 0 ? above.open - 1 : 1
        let sibling = try Self.child(above.rows[index], in: collection, &store)
        var other = try MutableTreePage(sibling, isLeaf: draft.isLeaf)
        if index < above.open { swap(&draft, &other) }
        pages.insert(sibling, at: index < above.open ? 0 : 1)
        children = min(index, above.open)..<max(index, above.open) + 1
        draft.append(other, separator: above.separator(before: children.upperBound - 1))
      }
      try write(draft, over: pages, as: children, of: &above, in: &collection, &store)
      (page, draft) = (parent, above)
    }
    try replace(root: &page, with: draft, in: &collection, &store)
  }

  private static func openPath(toDepth end: Int, in collection: StoredCollection, _ store: inout Keyspace)
    throws(CommandError)
    -> [LoadedTreePage]
  {
    var path = [LoadedTreePage(number: 0, count: collection.tree.count, bytes: collection.tree.page)]
    for depth in 0..<end {
      let row = path[depth].bytes.lend { bytes -> MutableTreePage.Row? in
        guard let branch = BranchPage(bytes, total: path[depth].count),
          let ranks = branch.ranks(ofChild: branch.open)
        else { return nil }
        return MutableTreePage.Row(
          range: 0..<0, count: ranks.count, number: branch.number(ofChild: branch.open))
      }
      guard let row else { throw .damagedCollection }
      path.append(try child(row, in: collection, &store))
    }
    return path
  }

  private static func child(
    _ row: MutableTreePage.Row, in collection: StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError) -> LoadedTreePage
  {
    LoadedTreePage(
      number: row.number, count: row.count, bytes: try TreeReader.page(row.number, of: collection, &store))
  }

  /// Stores a draft in as many pages as it needs, which replace some children of a branch.
  private func write(
    _ draft: MutableTreePage, over pages: [LoadedTreePage], as children: Range<Int>,
    of branch: inout MutableTreePage,
    in collection: inout StoredCollection, _ store: inout Keyspace
  ) throws(CommandError) {
    try store.meter.charge(WorkMeter.memberUnits)
    let parts = fillsPages ? draft.fullParts : draft.parts(growingAt: growth)
    assert(
      parts.map(\.lowerBound) + [draft.rows.count] == [0] + parts.map(\.upperBound), "each row gets one page")
    assert(parts.allSatisfy { !$0.isEmpty && !draft.isOverfull($0) }, "no page is empty or overfull")
    var (unused, numbers) = (pages[...], [UInt64]())
    for part in parts {
      // The full page keeps its record, so that undoing needs little.
      let isNew = growth == .front && numbers.isEmpty && parts.count > 1
      if !isNew, var page = unused.popFirst() {
        try store.rewrite(&page, of: &collection, as: draft.encoded(part))
        numbers.append(page.number)
      } else {
        numbers.append(try store.addRecord(draft.encoded(part), to: &collection))
      }
    }
    for page in unused { try store.removeMember(collection.stored(page: page.number)) }
    branch.replace(children, with: parts, of: draft, numbers: numbers)
    if growth == .back { branch.open = branch.rows.count - 1 }
  }

  private func replace(
    root: inout LoadedTreePage, with changed: MutableTreePage, in collection: inout StoredCollection,
    _ store: inout Keyspace
  ) throws(CommandError) {
    var draft = changed
    while draft.isOverfull {
      guard collection.tree.height < TreeRoot.heightMax else { throw .damagedCollection }
      var above = MutableTreePage()
      try write(draft, over: [], as: 0..<0, of: &above, in: &collection, &store)
      (draft, collection.tree.height) = (above, collection.tree.height + 1)
    }
    while !draft.isLeaf, draft.rows.count == 1 {
      let only = try Self.child(draft.rows[0], in: collection, &store)
      try store.removeMember(collection.stored(page: only.number))
      collection.tree.height -= 1
      draft = try MutableTreePage(only, isLeaf: collection.tree.height == 0)
    }
    if draft.rows.isEmpty { collection.tree.height = 0 }
    let page = draft.encoded(draft.rows.indices)
    guard page.count <= TreeRoot.pageBytesMax else { throw .damagedCollection }
    try store.rewrite(&root, of: &collection, as: page)
  }
}
