import RaftCore

/// The latest pages of strings that were overwritten or removed. A watch reports the whole value after each change, but
/// the history has only the head of a ``PagedValueHead``. The current pages and these former ones give the value.
///
/// It isn't replicated, and changes no result. Undoing leaves it alone, because a former page of an undone change is
/// still right for all earlier events.
struct StringPageHistory: Sendable {
  /// A point in the log: a revision, and the number of changes to keys that its command has made.
  typealias Moment = (revision: UInt64, changes: Int)

  private struct OldStringPage {
    let moment: Moment
    let id: UInt64
    let number: Int
    /// The pages of a removed string share its array.
    let content: ArraySlice<UInt8>
  }

  /// A string with an event that needs its stored pages.
  private struct StringRetainedForWatches {
    let value: PagedValueHead
    var id: UInt64 { value.id }
    let namespace: Bytes
    /// The moment of its latest event.
    let moment: Moment
  }

  /// The number of pages that take about 16 MiB, and the number of the shortest paged strings that do.
  static var countMax: Int { 16_384 }
  static var sourcesMax: Int { 1_024 }

  /// Both are in the order of their moments.
  private var pages: [OldStringPage] = []
  private var sources: [StringRetainedForWatches] = []
  /// The moment up to which values can't be rebuilt.
  private(set) var forgottenThrough: Moment = (0, 0)
  /// The number of pages of removed strings that the latest command has read. Nobody is charged for them.
  private var removed: (revision: UInt64, count: Int) = (0, 0)

  /// Notes that the history has got the head of a string.
  mutating func noteEvent(of value: PagedValueHead, in namespace: Bytes, at moment: Moment) {
    if let place = sources.lastIndex(where: { $0.id == value.id && $0.namespace == namespace }) {
      sources.remove(at: place)
    }
    if sources.count == Self.sourcesMax { forget(through: sources.removeFirst().moment) }
    sources.append(StringRetainedForWatches(value: value, namespace: namespace, moment: moment))
  }

  /// Notes the content of a page before a change.
  mutating func add(_ content: ArraySlice<UInt8>, ofPage number: Int, of id: UInt64, at moment: Moment) {
    if pages.count == Self.countMax {
      forget(through: pages[Self.countMax / 16 - 1].moment)
      pages.removeFirst(Self.countMax / 16)
    }
    pages.append(OldStringPage(moment: moment, id: id, number: number, content: content))
  }

  /// Notes all pages of the strings that are being removed, if they have an event after a revision.
  mutating func addAll(
    after revision: UInt64, at moment: Moment, in backend: borrowing NodeBackend,
    where isRemoved: (_ id: UInt64, _ namespace: Bytes) -> Bool
  ) {
    if removed.revision != moment.revision { removed = (moment.revision, 0) }
    let leaving = sources.filter { isRemoved($0.id, $0.namespace) }
    sources.removeAll { isRemoved($0.id, $0.namespace) }
    for source in leaving where source.moment > forgottenThrough && source.moment.revision > revision {
      let numbers = PagedValueHead.pages(of: 0..<source.value.count)
      removed.count += numbers.count
      if removed.count <= Self.countMax {
        let bytes = source.value.allBytes(in: source.namespace, backend)
        for number in numbers {
          let content = bytes.dropFirst(number * PagedValueHead.pageBytes).prefix(PagedValueHead.pageBytes)
          add(content, ofPage: number, of: source.id, at: moment)
        }
      } else {
        (pages, forgottenThrough) = ([], moment)
      }
    }
  }

  private mutating func forget(through moment: Moment) {
    if moment > forgottenThrough { forgottenThrough = moment }
  }

  /// Returns the value that a string had at a moment; nil if that is forgotten.
  func value(of paged: PagedValueHead, in namespace: Bytes, at moment: Moment, _ backend: NodeBackend)
    -> StoredValue?
  {
    guard moment > forgottenThrough else { return nil }
    var value = paged.value(in: namespace, backend)
    // The earliest content of a page comes last. It also hides a later value that has the same number after FLUSHALL.
    for page in pages.reversed() {
      guard page.moment >= moment else { break }
      if page.id == paged.id { PagedValueHead.copy(page.content, ofPage: page.number, to: &value.payload) }
    }
    return value
  }
}
