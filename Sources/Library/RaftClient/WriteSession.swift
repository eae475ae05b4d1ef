import DequeModule

/// The numbering of a client's writes in one session of the cluster. Every copy of a write carries the same
/// number, so the cluster runs it once.
package final class WriteSession {
  package let id: UInt64
  /// The maximum distance between the oldest unfinished write and the newest. The cluster remembers an outcome
  /// for each write in between, and ends a session that needs too many.
  private let window: Int
  /// The number up to which all writes are finished. The cluster ignores late copies of them.
  package private(set) var acknowledged: UInt64 = 0
  /// Whether each later write is finished.
  private var isFinished: Deque<Bool> = []

  package init(id: UInt64, window: Int) { (self.id, self.window) = (id, window) }

  /// Returns the number for a new write, or nil if it has to wait for older ones.
  package func begin() -> UInt64? {
    guard isFinished.count < window else { return nil }
    isFinished.append(false)
    return acknowledged + UInt64(isFinished.count)
  }

  /// Notes that a write won't be sent again.
  package func finish(_ number: UInt64) {
    isFinished[Int(number - acknowledged - 1)] = true
    while isFinished.first == true {
      isFinished.removeFirst()
      acknowledged += 1
    }
  }
}
