import RaftCore

/// The calls that the latest command has run, including those of its scripts. No result depends on them.
///
/// Only the replay of a log archive keeps them. Events aren't enough to undo a command, because there is none for a write that
/// finds nothing to change, and none for most changes of a consumer group.
package struct ExecutedCallsForUndo: Sendable {
  package struct Call: Sendable {
    package let namespace: Bytes
    package let arguments: Words
    /// The number of the command's events before this call.
    package fileprivate(set) var firstEvent: Int
    /// The number of calls that it has made itself, as a script. They follow it.
    package fileprivate(set) var innerCount = 0
    /// The reply; nil if the call has failed, or was rolled back.
    package fileprivate(set) var reply: Reply?
  }

  package private(set) var calls: [Call] = []

  package init() {}

  mutating func clear() { calls.removeAll() }

  /// Adds a call, and returns its position.
  mutating func begin(_ arguments: Words, in namespace: Bytes, after eventCount: Int) -> Int {
    calls.append(Call(namespace: namespace, arguments: arguments, firstEvent: eventCount))
    return calls.count - 1
  }

  mutating func end(at position: Int, with reply: Reply?) {
    (calls[position].innerCount, calls[position].reply) = (calls.count - position - 1, reply)
    if reply == nil { rollBack(from: position) }
  }

  /// Notes that the calls from a position on have had no effect.
  mutating func rollBack(from first: Int) {
    for position in first..<calls.count {
      (calls[position].reply, calls[position].firstEvent) = (nil, calls[first].firstEvent)
    }
  }
}
