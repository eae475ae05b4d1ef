import RaftCore

/// The latest pages of strings that were overwritten or removed. A watch reports the whole value after each change, but
/// the history has only the head of a ``PagedValue``. The current pages and these former ones give the value.
///
/// It isn't replicated, and changes no result. Undoing leaves it alone, because a former page of an undone change is
/// still right for all earlier events.
struct FormerPages: Sendable {
  /// A point in the log: a revision, and the number of changes to keys that its command has made.
  typealias Moment = (revision: UInt64, changes: Int)

  private struct Page {
    let moment: Moment
    let prefix: Bytes
    let number: Int
    let content: Bytes
  }

  /// The number of pages that take about 16 MiB.
  static var countMax: Int { 16_384 }

  private var pages: [Page] = []
  /// The moment up to which values can't be rebuilt.
  private(set) var forgottenThrough: Moment = (0, 0)
  /// The number of pages of removed strings that the latest command has read. Nobody is charged for them.
  private var removed: (revision: UInt64, count: Int) = (0, 0)

  /// Notes the content of a page before a change.
  mutating func add(_ content: Bytes, ofPage number: Int, after prefix: Bytes, at moment: Moment) {
    if pages.count == Self.countMax {
      forgottenThrough = pages[Self.countMax / 16 - 1].moment
      pages.removeFirst(Self.countMax / 16)
    }
    pages.append(Page(moment: moment, prefix: prefix, number: number, content: content))
  }

  /// Notes all pages of a string that is being removed, and was last changed at `version`.
  mutating func addAll(after prefix: Bytes, version: UInt64, at moment: Moment, in backend: NodeBackend) {
    guard version >= forgottenThrough.revision else { return }
    if removed.revision != moment.revision { removed = (moment.revision, 0) }
    backend.scan(from: prefix, to: prefix.afterAllWithPrefix) { stored, content in
      add(content, ofPage: PagedValue.page(at: stored[...]), after: prefix, at: moment)
      removed.count += 1
      return removed.count <= Self.countMax
    }
    if removed.count > Self.countMax { forget(through: moment) }
  }

  mutating func forget(through moment: Moment) { (pages, forgottenThrough) = ([], moment) }

  /// Returns the value that a string had at a moment; nil if that is forgotten.
  func value(of paged: PagedValue, in namespace: Bytes, at moment: Moment, _ backend: NodeBackend)
    -> StoredValue?
  {
    guard moment > forgottenThrough else { return nil }
    var value = paged.value(in: namespace, backend)
    let prefix = PagedValue.prefix(of: paged.id, in: namespace)
    for page in pages.reversed() {
      guard page.moment >= moment else { break }
      if page.prefix == prefix { PagedValue.copy(page.content, ofPage: page.number, to: &value.payload) }
    }
    return value
  }
}
