import RaftCore
import RaftReplica

/// A state machine that lists its commands. Outcomes and answers are the length of the list.
struct CommandListMachine: StateMachine {
  var commands: [Int] = []

  mutating func apply(_ command: Int, at context: ApplyContext) -> Int {
    commands.append(command)
    return commands.count
  }

  func read(_ query: Void) -> Int { commands.count }
  func snapshot(into writer: inout SnapshotWriter) { writer.write(contentsOf: commands) }

  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    commands = try reader.readArray()
  }
}

/// The promises to clients, checked against their requests, their answers, and every node's ``CommandListMachine``.
struct RequestInvariants {
  /// A broken rule.
  struct Violation: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
  }

  /// A request without an answer.
  struct Request {
    let number: Int
    let node: Int
    let ticket: UInt64
    /// The errors that the node has a reason to return.
    var excused: [ReplicaError]
    /// The longest journal that any client had seen when the request began.
    let seen: Int
  }

  private(set) var pending: [Request] = []
  /// The number of the next request. A write uses it as its command.
  private(set) var nextNumber = 1
  /// The longest journal of any node.
  private(set) var journal: [Int] = []
  private var notExecuted: [Int] = []
  private var acknowledged: [Request] = []
  private var seen = 0

  mutating func begin(_ ticket: UInt64, at node: Int, excused: [ReplicaError] = []) {
    pending.append(Request(number: nextNumber, node: node, ticket: ticket, excused: excused, seen: seen))
    nextNumber += 1
  }

  /// Lets the pending requests of a node end with an error.
  mutating func excuse(_ error: ReplicaError, at node: Int) {
    for place in pending.indices where pending[place].node == node { pending[place].excused.append(error) }
  }

  /// Forgets the requests of a node that has crashed. Its writes may still run.
  mutating func abandon(at node: Int) { pending.removeAll { $0.node == node } }

  /// Checks the journal of a node.
  mutating func check(_ commands: [Int]) throws(Violation) {
    guard commands != journal, !journal.starts(with: commands) else { return }
    guard commands.starts(with: journal) else {
      throw Violation("state-machine safety: nodes have applied \(journal) and \(commands)")
    }
    for command in commands[journal.count...] {
      if journal.contains(command) { throw Violation("exactly once: write \(command) runs twice") }
      journal.append(command)
    }
    try checkNotExecuted()
  }

  private func checkNotExecuted() throws(Violation) {
    guard let write = notExecuted.first(where: journal.contains) else { return }
    throw Violation("exactly once: write \(write) runs, but its client was told that it doesn't")
  }

  /// Checks the answer to a write.
  mutating func check(_ completion: FinishedWriteResult<CommandListMachine>, at node: Int)
    throws(Violation)
  {
    switch completion {
    case .write(let ticket, .success(.outcome(let count))):
      let write = try end(ticket, at: node)
      guard journal.firstIndex(of: write.number) == count - 1 else {
        throw Violation("own outcome: write \(write.number) is told place \(count) in \(journal)")
      }
      guard !acknowledged.contains(where: { $0.node == node && $0.number > write.number }) else {
        throw Violation("order of writes: a later write of the same node overtakes write \(write.number)")
      }
      acknowledged.append(write)
      seen = max(seen, count)
    case .write(let ticket, .failure(let error)): try check(error, of: ticket, at: node)
    case .write(let ticket, .success): throw Violation("own outcome: ticket \(ticket) gets no outcome")
    }
  }

  /// Checks the answer to a read.
  mutating func check(read ticket: UInt64, count: Int, at node: Int) throws(Violation) {
    let read = try end(ticket, at: node)
    guard count >= read.seen else {
      throw Violation("current reads: read \(read.number) sees \(count) of \(read.seen) known writes")
    }
    seen = max(seen, count)
  }

  /// Checks the error of a write or a read.
  mutating func check(_ error: ReplicaError, of ticket: UInt64, at node: Int) throws(Violation) {
    let request = try end(ticket, at: node)
    guard request.excused.contains(error) else {
      throw Violation("availability: request \(request.number) ends as \(error)")
    }
    if case .notExecuted = error { notExecuted.append(request.number) }
    try checkNotExecuted()
  }

  private mutating func end(_ ticket: UInt64, at node: Int) throws(Violation) -> Request {
    guard let place = pending.firstIndex(where: { $0.node == node && $0.ticket == ticket }) else {
      throw Violation("own outcome: node \(node + 1) answers a request that isn't pending")
    }
    return pending.remove(at: place)
  }
}
