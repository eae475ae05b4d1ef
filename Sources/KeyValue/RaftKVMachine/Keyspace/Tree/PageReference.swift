import RaftCore

/// A page or an overflow record of a tree, for a walk through all records below it.
struct PageReference: Hashable, Sendable {
  let number: UInt64
  /// The number of levels below the page; nil for an overflow record.
  let height: Int?

  /// Adds the records that its content refers to. A damaged page may yield any numbers.
  func addChildren(in content: BorrowedBytes, to references: inout [PageReference]) {
    guard let height, content.count <= TreeRoot.pageBytesMax else { return }
    guard height == 0 else {
      guard let branch = BranchPage(content, total: 0) else { return }
      for child in (0..<branch.count).reversed() {
        references.append(PageReference(number: branch.number(ofChild: child), height: height - 1))
      }
      return
    }
    var reader = LeafReader(bytes: content)
    while !reader.isAtEnd {
      let entry = reader.next()
      if entry.keyRecord != 0 { references.append(PageReference(number: entry.keyRecord, height: nil)) }
      if entry.valueRecord != 0 { references.append(PageReference(number: entry.valueRecord, height: nil)) }
    }
  }
}
