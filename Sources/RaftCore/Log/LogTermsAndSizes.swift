/// The shape of the retained log: run lengths of the entries' terms, and their sizes. It holds no payloads
/// and never reads from storage.
///
/// It covers `(base.index, lastIndex]`. The term of `base`, the last compacted entry, is still known.
@usableFromInline
struct LogTermsAndSizes: Sendable {
  /// The entry before the first retained one.
  @usableFromInline private(set) var base: EntryID
  /// The index of the last entry, or `base.index` if none is retained.
  @usableFromInline private(set) var lastIndex: LogIndex
  /// The start of each term. First indexes and terms both ascend.
  private var runs: [TermRun] = []
  /// The cumulative sizes in bytes. `totals[head + i]` covers all entries in `(origin, base.index + i]`.
  private var totals: [UInt64] = [0]
  private var head = 0

  private struct TermRun: Sendable {
    var first: LogIndex
    var term: Term
  }

  init(base: EntryID) {
    self.base = base
    lastIndex = base.index
  }

  /// The last entry, or `base` if none is retained.
  @usableFromInline var last: EntryID { EntryID(term: runs.last?.term ?? base.term, index: lastIndex) }

  /// Returns the term of the entry at `index`, which may be `base`. Nil if it isn't retained.
  @usableFromInline
  func term(at index: LogIndex) -> Term? {
    guard index >= base.index, index <= lastIndex else { return nil }
    guard index > base.index else { return base.term }
    return runs[runPosition(of: index)].term
  }

  /// Returns whether the log holds exactly this entry.
  func contains(_ entry: EntryID) -> Bool { term(at: entry.index) == entry.term }

  /// Returns the index of the last entry in the run of equal terms that contains `index`, which must be
  /// retained.
  func endOfRun(containing index: LogIndex) -> LogIndex {
    let position = runPosition(of: index)
    return position + 1 < runs.count ? runs[position + 1].first.previous : lastIndex
  }

  /// Returns the highest entry at or before `index` whose term is at most `term`. Two diverged logs may match
  /// there.
  ///
  /// Both sides use this after a rejected append. The follower replies with its own such entry, and the
  /// leader looks up the same in its log, so that each round trip skips at least one whole term.
  func highestEntry(at index: LogIndex, termAtMost term: Term) -> EntryID {
    var candidate = min(index, lastIndex)
    while candidate > base.index {
      let run = runs[runPosition(of: candidate)]
      if run.term <= term { return EntryID(term: run.term, index: candidate) }
      candidate = run.first.previous
    }
    return base
  }

  /// Returns the first index in `(after, through]` whose entry isn't of `term` or is beyond the log, or nil
  /// if all match.
  func firstDisagreement(after: LogIndex, through: LogIndex, term: Term) -> LogIndex? {
    var index = after.next
    while index <= through {
      guard index <= lastIndex, self.term(at: index) == term else { return index }
      index = endOfRun(containing: index).next
    }
    return nil
  }

  /// Returns the size in bytes of the entries in `(after, through]`, which must be retained.
  @usableFromInline
  func bytes(after: LogIndex, through: LogIndex) -> UInt64 {
    totals[slot(of: through)] - totals[slot(of: after)]
  }

  /// Returns the last index, up to `through`, for which `(after, index]` takes at most `limit` bytes. The
  /// range always has at least one entry.
  func lastIndex(after: LogIndex, through: LogIndex, bytesAtMost limit: Int) -> LogIndex {
    let start = totals[slot(of: after)]
    guard totals[slot(of: through)] - start > UInt64(limit) else { return through }
    var low = after.next
    var high = through
    while low < high {
      let middle = LogIndex((low.rawValue + high.rawValue + 1) / 2)
      if totals[slot(of: middle)] - start <= UInt64(limit) { low = middle } else { high = middle.previous }
    }
    return low
  }

  /// Returns the lowest index for which `(index, through]` takes at most `limit` bytes.
  @usableFromInline
  func firstIndex(through: LogIndex, bytesAtMost limit: UInt64) -> LogIndex {
    let end = totals[slot(of: through)]
    var low = base.index
    var high = through
    while low < high {
      let middle = LogIndex((low.rawValue + high.rawValue) / 2)
      if end - totals[slot(of: middle)] <= limit { high = middle } else { low = middle.next }
    }
    return low
  }

  mutating func append(term: Term, bytes: UInt32) {
    assert(term >= last.term, "terms in a log only grow")
    lastIndex = lastIndex.next
    if runs.last?.term != term { runs.append(TermRun(first: lastIndex, term: term)) }
    totals.append(totals[totals.count - 1] + UInt64(bytes))
  }

  mutating func truncate(after index: LogIndex) {
    precondition(index >= base.index, "what has been compacted away cannot be cut off")
    guard index < lastIndex else { return }
    totals.removeLast(index.distance(to: lastIndex))
    lastIndex = index
    while let run = runs.last, run.first > index { runs.removeLast() }
  }

  mutating func compact(through index: LogIndex) {
    guard index > base.index, let term = term(at: index) else { return }
    head = slot(of: index)
    base = EntryID(term: term, index: index)
    if index == lastIndex {
      runs.removeAll(keepingCapacity: true)
    } else {
      let position = runPosition(of: index.next)
      runs.removeFirst(position)
      runs[0].first = max(runs[0].first, index.next)
    }
    // Removing the front elements shifts the rest, so wait until there are more to remove than to shift.
    if head > 1024, head > totals.count / 2 {
      totals.removeFirst(head)
      head = 0
    }
  }

  private func slot(of index: LogIndex) -> Int { head + base.index.distance(to: index) }

  /// Returns the position in `runs` of the run that contains `index`, which must be retained. Checks the last
  /// run first, because it is requested most often.
  private func runPosition(of index: LogIndex) -> Int {
    if let last = runs.last, last.first <= index { return runs.count - 1 }
    var low = 0
    var high = runs.count - 1
    while low < high {
      let middle = (low + high + 1) / 2
      if runs[middle].first <= index { low = middle } else { high = middle - 1 }
    }
    return low
  }
}
