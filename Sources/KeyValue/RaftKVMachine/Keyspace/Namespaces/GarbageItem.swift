import RaftCore
import RaftStore

/// The records that one deletion has left behind.
struct GarbageItem {
  /// The value of an item that stands for all collections of its namespace up to its number.
  static var allCollections: Bytes { [1] }
  /// The number of the item for the records of flushed keys in the ``ExpiryIndex``. It comes last in its queue, because those
  /// records don't count toward the namespace's own limit.
  static var flushedExpiries: UInt64 { .max }

  /// The number of a collection.
  let id: UInt64
  let namespace: Bytes
  /// It is empty for the members of that collection. Otherwise, it is ``allCollections``, or has ``DetachedPages`` or a
  /// ``StaleScoreSweep``.
  var value: Bytes = []

  /// Removes the records of a collection's item until a budget is spent. Returns whether none is left.
  ///
  /// Counter-example to removing them all at once: a client deletes a set of ten million members, and no node
  /// responds for seconds.
  mutating func remove(
    within work: inout GarbageBudget, in backend: inout NodeBackend, _ counts: inout KeyspaceStatistics,
    _ namespaces: inout NamespaceTable
  ) -> Bool {
    let before = work.bytes
    defer { counts.change(bytes: before - work.bytes) }
    if var detached = DetachedPages(encoded: value) {
      remove(&detached, within: &work, in: &backend, &namespaces)
      value = detached.encoded
      return detached.pages.isEmpty
    }
    let lower = StoredCollection.prefix(of: value.isEmpty ? id : 0, in: namespace)
    let upper = StoredCollection.prefix(of: id, in: namespace).afterAllWithPrefix
    var keys: [Bytes] = []
    backend.scan(from: lower, to: upper, upTo: 0) { key, value in
      keys.append(key)
      namespaces.count(NamespaceUsage(memberBytes: -key.count - value.total), at: key)
      work.spend(onRecordOf: key.count + value.total)
      return !work.isSpent
    }
    // Only an unfinished collection is scanned again.
    if work.isSpent {
      backend.delete(first: keys, from: lower)
    } else {
      for key in keys { backend.delete(key) }
    }
    return !work.isSpent
  }

  /// Removes pages from the top down. Any may be gone already, together with its collection.
  private func remove(
    _ detached: inout DetachedPages, within work: inout GarbageBudget, in backend: inout NodeBackend,
    _ namespaces: inout NamespaceTable
  ) {
    let owner = StoredCollection(.list, id: detached.owner, namespace: namespace, key: Bytes())
    while !work.isSpent, let page = detached.pages.popLast() {
      owner.lendStored(page: page.number) { key in
        var size = 0
        backend.lend(key, upTo: page.height == nil ? 0 : TreeRoot.pageBytesMax) { content, total in
          page.addChildren(in: content, to: &detached.pages)
          size = key.count + total
        }
        work.spend(onRecordOf: size)
        guard size > 0 else { return }
        backend.delete(borrowed: key)
        namespaces.count(NamespaceUsage(memberBytes: -size), at: key)
      }
    }
  }
}

/// The amount of garbage that one command or tick removes, in steps of about one record.
struct GarbageBudget {
  private let stepsMin: Int
  private let stepsMax: Int
  private let wantedBytes: Int
  private(set) var steps = 0
  /// The number and size of the removed records.
  private(set) var records = 0
  private(set) var bytes = 0

  init(steps: Int) { self.init(steps: steps...steps, bytes: 0) }

  /// Creates a budget that lasts beyond its least number of steps until some bytes are freed.
  init(steps: ClosedRange<Int>, bytes: Int) {
    (stepsMin, stepsMax, wantedBytes) = (steps.lowerBound, steps.upperBound, bytes)
  }

  var isSpent: Bool { steps >= stepsMax || steps >= stepsMin && bytes >= wantedBytes }
  /// The steps that are left if no further bytes are wanted.
  var stepsLeft: Int { max(stepsMin - steps, 0) }

  /// A database loads each value that it passes, so a long one counts as many records. A missing record has the size 0.
  mutating func spend(onRecordOf size: Int) {
    (steps, records, bytes) = (steps + 1 + size / 4_096, records + (size > 0 ? 1 : 0), bytes + size)
  }

  mutating func spend(steps count: Int, freeing size: Int = 0) {
    (steps, bytes) = (steps + count, bytes + size)
  }
}
