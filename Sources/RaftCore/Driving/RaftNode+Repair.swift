// Support for a node whose state machine can't be trusted, although its log can.

extension RaftNode {
  /// Whether this node lets all others campaign first, and declines to take over from a leader.
  ///
  /// It still campaigns in the end. Counter-example to never campaigning: A and this node commit an entry,
  /// and A dies. This node rejects the shorter log of B, so no node can lead.
  package var isReluctant: Bool {
    get { engine.isReluctant }
    set { engine.isReluctant = newValue }
  }

  /// Makes the next write replace the state machine with a snapshot of entries that the log already holds.
  /// The same write keeps the entries after the snapshot, so the node loses nothing that it has acknowledged.
  ///
  /// - Parameter snapshot: Another node's applied state, which the store has received completely.
  /// - Returns: False if that isn't possible now, because this node leads, lacks the snapshot's last entry,
  ///   has handed out later ones or left them in its store, or is busy with a leader's snapshot. Nothing has changed then.
  package mutating func replaceState(with snapshot: Snapshot, into outputs: inout Outputs) -> Bool {
    let index = snapshot.last.index
    guard !isLeader, engine.incoming == nil, !engine.writes.isInstalling, engine.handedOutIndex <= index,
      tail.base <= index, engine.log.contains(snapshot.last),
      configuration(at: index) == snapshot.configuration
    else { return false }
    engine.commit(through: index, into: &outputs)
    engine.log.compact(through: index)
    engine.configurations.compact(through: index)
    tail.trim(through: index)
    engine.snapshot = nil
    engine.writes.logWasReplaced(by: snapshot)
    return true
  }
}
