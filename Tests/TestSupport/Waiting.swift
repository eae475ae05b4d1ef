import Foundation

/// The election timeout of clusters whose tests aren't about elections. With the product's 0.3 s, a node that waits
/// for a processor can change the leader.
package let steadyElectionMilliseconds = 1_000

/// An expected event didn't happen in time.
package struct NeverHappened: Error, CustomStringConvertible {
  package var description: String

  package init(_ description: String) { self.description = description }
}

/// The time of a monotonic clock, in nanoseconds.
package func monotonicNanoseconds() -> UInt64 {
  var time = timespec()
  clock_gettime(CLOCK_MONOTONIC, &time)
  return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
}

/// Waits until `condition` returns a value, and checks it every 5 to 50 milliseconds. A long wait checks
/// less often, because each check takes CPU time from the nodes.
///
/// - Throws: ``NeverHappened`` with `what` after `seconds`, or what `condition` throws.
package func eventually<Value>(
  _ what: @autoclosure () -> String, within seconds: Double = 30, _ condition: () throws -> Value?
) throws -> Value {
  let start = monotonicNanoseconds()
  let deadline = start + UInt64(seconds * 1e9)
  while true {
    if let value = try condition() { return value }
    guard monotonicNanoseconds() < deadline else {
      throw NeverHappened("within \(seconds) seconds it never happened that \(what())")
    }
    usleep(UInt32(min(50_000, 5_000 + (monotonicNanoseconds() - start) / 10_000)))
  }
}

/// Waits until `condition` is true. See ``eventually(_:within:_:)-(_,_,()->Value?)``.
package func eventually(
  _ what: @autoclosure () -> String, within seconds: Double = 30, holds condition: () throws -> Bool
) throws {
  _ = try eventually(what(), within: seconds) { try condition() ? () : nil }
}
