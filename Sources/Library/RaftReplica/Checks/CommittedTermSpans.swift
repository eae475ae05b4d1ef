import RaftCore

/// An outline of a node's committed entries, which outlasts their compaction.
///
/// All that it says stays true, and holds on every node of one history. So two outlines can be compared however old either is,
/// and a delayed or repeated message can't cause a false alarm.
struct CommittedTermSpans: Hashable, Sendable {
  /// Committed entries of one term. The term may have more at both ends.
  struct Span: Hashable, Sendable {
    let term: Term
    let first: LogIndex
    var last: LogIndex
    /// The checksum of the header of the term's first batch, which has a random number and a time; nil if it is unknown.
    ///
    /// Counter-example to comparing only terms: B elects A in term 3, is rolled back, and elects C in term 3.
    var opening: UInt64?
  }

  static let spansMax = 64

  /// The latest terms, in ascending order.
  private(set) var spans: [Span] = []
  /// Whether the last span begins with its term, and has no batch so far.
  private var awaitsOpening = false

  var lastIndex: LogIndex { spans.last?.last ?? .zero }

  /// Adds the entries that were committed since the last call.
  ///
  /// - Parameters:
  ///   - base: The index before the log's first entry.
  ///   - term: Returns the term at an index from `base` through `commit`.
  ///   - entry: Returns an entry; nil if it isn't at hand.
  /// - Returns: Whether there is a new term or opening.
  @discardableResult
  mutating func extend(
    from base: LogIndex, through commit: LogIndex, term: (LogIndex) -> Term?,
    entry: (LogIndex) -> Entry<Bytes>?
  ) -> Bool {
    var isNews = false
    while lastIndex < commit, case let next = max(lastIndex.next, base), let current = term(next) {
      let isAdjacent = next == lastIndex.next
      if current != spans.last?.term {
        spans = spans.suffix(Self.spansMax - 1) + [Span(term: current, first: next, last: next)]
        (awaitsOpening, isNews) = (true, true)
      }
      let content = awaitsOpening && isAdjacent && next > base ? entry(next)?.content : nil
      awaitsOpening = content != nil
      if case .payload(let batch)? = content {
        let header = 0..<min(batch.count, WriteBatchFormat.headerBytes)
        spans[spans.count - 1].opening = UInt64(Checksum.crc32c(batch, in: header))
        (awaitsOpening, isNews) = (false, true)
      }
      spans[spans.count - 1].last =
        awaitsOpening ? next : Self.last(from: next, through: commit) { term($0) == current }
    }
    return isNews
  }

  private static func last(from first: LogIndex, through end: LogIndex, where holds: (LogIndex) -> Bool)
    -> LogIndex
  {
    if holds(end) { return end }
    var (low, high) = (first, end)
    while low.next < high {
      let middle = low.advanced(by: low.distance(to: high) / 2)
      if holds(middle) { low = middle } else { high = middle }
    }
    return low
  }

  mutating func forget(after index: LogIndex) {
    spans.removeAll { $0.first > index }
    if lastIndex > index { spans[spans.count - 1].last = index }
    awaitsOpening = false
  }

  func contains(_ entry: EntryID) -> Bool {
    spans.contains { $0.term == entry.term && $0.first <= entry.index && entry.index <= $0.last }
  }

  /// Returns an index near which two histories part; nil if both outlines can be of one.
  func conflict(with other: CommittedTermSpans) -> LogIndex? {
    spans.flatMap { own in other.spans.compactMap(own.conflict) }.min()
  }
}

extension CommittedTermSpans.Span {
  fileprivate func conflict(with other: Self) -> LogIndex? {
    if term == other.term {
      return opening == nil || other.opening == nil || opening == other.opening ? nil : first
    }
    let (earlier, later) = term < other.term ? (self, other) : (other, self)
    return earlier.last < later.first ? nil : later.first
  }
}

extension CommittedTermSpans: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    writer.write(UInt32(spans.count))
    for span in spans {
      EntryID(term: span.term, index: span.first).encode(into: &writer)
      writer.write(span.last.rawValue)
      span.opening.encode(into: &writer)
    }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    for _ in 0..<(try reader.readCount(elementBytes: 25)) {
      let (first, last) = (try EntryID(from: &reader), LogIndex(try reader.readUInt64()))
      guard spans.count < Self.spansMax, lastIndex < first.index, first.index <= last,
        spans.last.map({ $0.term < first.term }) ?? true
      else {
        throw MalformedBytes("the log's list of terms is too long, or out of order", offset: reader.offset)
      }
      spans.append(
        Span(term: first.term, first: first.index, last: last, opening: try UInt64?(from: &reader)))
    }
  }
}
