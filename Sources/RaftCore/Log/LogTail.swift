/// The retained entries with their payloads, `(base, last]`. This window grows at the end and is trimmed at
/// the front.
@usableFromInline
struct LogTail<Payload: Sendable>: Sendable {
  /// The index of the entry before the first one held.
  @usableFromInline private(set) var base: LogIndex
  private var entries: [Entry<Payload>] = []
  /// The number of trimmed entries at the front of `entries`.
  private var head = 0

  init(base: LogIndex) { self.base = base }

  var lastIndex: LogIndex { base.advanced(by: entries.count - head) }

  /// Returns the entries `(after, through]`, or nil if some of them aren't held.
  ///
  /// - Complexity: O(1). Don't keep the slice while the log changes, or the change copies all entries.
  @usableFromInline
  @specialized(where Payload == Bytes)
  func slice(after: LogIndex, through: LogIndex) -> ArraySlice<Entry<Payload>>? {
    guard after >= base, through <= lastIndex, after <= through else { return nil }
    let start = head + base.distance(to: after)
    return entries[start..<(start + after.distance(to: through))]
  }

  mutating func append(_ entry: Entry<Payload>) {
    assert(entry.id.index == lastIndex.next, "entries are appended without a gap")
    entries.append(entry)
  }

  mutating func append(contentsOf newEntries: ArraySlice<Entry<Payload>>) {
    assert(
      newEntries.first.map { $0.id.index == lastIndex.next } ?? true, "entries are appended without a gap")
    entries.append(contentsOf: newEntries)
  }

  mutating func truncate(after index: LogIndex) {
    guard index < lastIndex else { return }
    entries.removeLast(index.distance(to: lastIndex))
  }

  /// Discards everything through `index`.
  mutating func trim(through index: LogIndex) {
    guard index > base else { return }
    let count = min(base.distance(to: index), entries.count - head)
    // Free the payloads now, and remove the empty slots once there are many.
    for position in head..<(head + count) { entries[position].content = .empty }
    head += count
    base = index
    if head > 1024, head > entries.count / 2 {
      entries.removeFirst(head)
      head = 0
    } else if head == entries.count {
      entries.removeAll(keepingCapacity: true)
      head = 0
    }
  }
}
