/// The pages that a large log entry has changed.
///
/// A database keeps each of them in memory, however little of it has changed. If only the changes counted, one command could
/// remove a member from each of a million pages, and take gigabytes.
struct ChangedPageCounter: Sendable {
  /// The number of changed members up to which an entry's pages aren't counted.
  static var freeChanges: Int { 2_048 }

  private struct PageID: Hashable {
    let collection: UInt64
    let number: UInt64
  }

  private var pages: Set<PageID>?
  private var revision: UInt64 = 0

  /// Whether all bytes of a page are counted already.
  func contains(_ number: UInt64, of collection: UInt64, at revision: UInt64) -> Bool {
    revision == self.revision && pages?.contains(PageID(collection: collection, number: number)) == true
  }

  /// Notes a change of a page, and returns whether it's the first one that counts.
  mutating func insert(_ number: UInt64, of collection: UInt64, at revision: UInt64, changes: Int) -> Bool {
    if revision != self.revision { (pages, self.revision) = (nil, revision) }
    guard changes > Self.freeChanges else { return false }
    if case .none = pages { pages = [] }
    return pages?.insert(PageID(collection: collection, number: number)).inserted == true
  }
}
