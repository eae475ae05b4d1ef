/// A state machine that deletes the data of the old cluster once its site has split off.
package protocol SplittableMachine {
  /// Returns whether the machine has followed the split with this ID, and has deleted all that belongs to the other cluster.
  func hasPruned(afterSplit id: UInt64) -> Bool
}
