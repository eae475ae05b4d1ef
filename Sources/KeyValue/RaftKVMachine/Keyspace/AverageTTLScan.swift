import RaftCore
import RaftStore

/// A walk through the ``ExpiryIndex``, in short steps, that adds up the remaining lifetimes in each numbered database.
///
/// Counter-example to a sample: the first records of the index are the shortest lifetimes, and neighboring keys have the
/// same purpose. A running sum would make every write with an expiry slower.
package struct AverageTTLScan: Sendable {
  /// The size of the records of one step, each of which counts 256 bytes more.
  private static let stepBytes = 512 << 10

  /// The time from which lifetimes count.
  private let start: UInt64
  private var next: Bytes?
  private var sums = [(milliseconds: Double, keys: Double)](repeating: (0, 0), count: NumberedDatabases.count)
  /// The number of records so far.
  package private(set) var visited = 0

  /// Starts at a time of the log.
  package init(at time: UInt64) {
    (start, next) = (time, ExpiryIndex.key(at: time, of: StoredTable.values.prefix))
  }

  package var isComplete: Bool { next == nil }

  /// The average so far for each database, in milliseconds.
  package var averages: [UInt64] { sums.map { UInt64(min($0.milliseconds / max($0.keys, 1), 0x1p62)) } }

  package mutating func step(in keyspace: borrowing Keyspace) {
    guard let lower = next.take() else { return }
    var budget = Self.stepBytes
    ExpiryIndex.scan(keyspace.backend, from: lower) { expiry, stored in
      guard budget > 0 else {
        next = ExpiryIndex.key(at: expiry, of: stored)
        return false
      }
      (budget, visited) = (budget - stored.count - 256, visited + 1)
      if let name = KeyLayout.splitNamespace(stored),
        let database = NumberedDatabases.number(of: name.namespace, among: NumberedDatabases.countMax)
      {
        if database >= sums.count {
          sums += repeatElement((milliseconds: 0.0, keys: 0.0), count: database + 1 - sums.count)
        }
        sums[database].milliseconds += Double(expiry - start)
        sums[database].keys += 1
      }
      return true
    }
  }
}
