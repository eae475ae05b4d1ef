import RaftSystem

/// The part of the process's `MemoryBudget` that a state machine may use. A committed command gets no answer from it, so its
/// result can't depend on the node.
package enum MachineMemory {
  /// Notes the memory that a committed command holds. This may wait briefly.
  package static func draw(forCommand bytes: Int) { MemoryBudget.shared.draw(forCommand: bytes) }

  /// Notes the memory that a query holds. Returns false if it has to give up.
  package static func draw(forRead bytes: Int) -> Bool { MemoryBudget.shared.draw(forRead: bytes) }
}
