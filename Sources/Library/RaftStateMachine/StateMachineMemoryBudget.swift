import RaftSystem

/// The part of the process's `MemoryBudget` that a state machine may use. A committed command gets no answer from it, so its
/// result can't depend on the node.
package enum StateMachineMemoryBudget {
  /// Notes the memory that a committed command holds, and the size of the value that it is about to copy. This may wait.
  package static func draw(forCommand bytes: Int, valueBytes: Int) {
    MemoryBudget.shared.draw(forCommand: bytes, valueBytes: valueBytes)
  }

  /// Does the same for a query. Returns false if it has to give up.
  package static func draw(forRead bytes: Int, valueBytes: Int) -> Bool {
    MemoryBudget.shared.draw(forRead: bytes, valueBytes: valueBytes)
  }
}
