import RaftCore
import RaftStore

// Transactions, scripts, and commands that change members: their changes take effect at once, and can be undone.

extension Keyspace {
  /// Starts to apply changes immediately, and to record them so that they can be undone if the command is
  /// rejected. For a script, this includes the changes of all its commands.
  mutating func beginUndo() {
    guard !backend.undoLog.isOpen else { return }
    backend.undoLog.open(in: inMemoryState)
    history.hold()
    messages.hold()
  }

  mutating func releaseEvents() {
    history.release()
    messages.release()
  }

  /// Starts a transaction. Until it ends, its commands can be undone.
  mutating func beginTransaction(hasRoom: Bool = true) {
    beginUndo()
    (isInTransaction, hadRoomForTransaction) = (true, hasRoom)
    markCommandStart()
  }

  /// Starts a command that can fail after it has changed something. In a transaction, that undoes only this command.
  mutating func beginCommand() { if isInTransaction { markCommandStart() } }

  @inline(never)
  private mutating func markCommandStart() { commandStart = mark }

  /// Makes all changes of the transaction permanent, or undoes them.
  mutating func endTransaction(isKept: Bool) {
    (isInTransaction, hadRoomForTransaction) = (false, false)
    if isKept { commit() } else { rollBack() }
  }

  /// The current position among the changes that can be undone.
  var mark: UndoLog.Savepoint {
    mutating get { backend.undoLog.mark(in: inMemoryState) }
  }

  private var inMemoryState: UndoLog.InMemoryState {
    mutating get {
      UndoLog.InMemoryState(
        counts: counts, changes: history.end, messages: messages.end, notableActions: notableActions.count,
        usage: namespaces.mark())
    }
  }

  /// Undoes all changes since a position, because a command of the script was rejected. The script continues.
  mutating func goBack(to mark: UndoLog.Savepoint) {
    forgetChanges()
    if backend.undoLog.hasChanges(since: mark) { undo(to: mark) }
  }

  /// Events are undone too. Counter-example to leaving them: a message is delivered, although the rest of its
  /// transaction was undone.
  mutating func undo(to mark: UndoLog.Savepoint) {
    backend.undo(to: mark)
    counts = mark.inMemoryState.counts
    history.takeBack(to: mark.inMemoryState.changes)
    messages.takeBack(to: mark.inMemoryState.messages)
    notableActions.takeBack(to: mark.inMemoryState.notableActions)
    namespaces.takeBack(to: mark.inMemoryState.usage)
  }

  /// The data that the current command has written, less the members that it has removed.
  ///
  /// A value that it has replaced isn't subtracted. Otherwise, a hundred clients that copy a long value over the same key would
  /// fill the log ahead of all other writes.
  var createdBytes: Int {
    mutating get { meter.heldBytes &- (rules.countsNetGrowth ? tally.undoBytes &+ tally.removedBytes : 0) }
  }

  /// Charges for the old value of a key, which is kept in case the change is undone.
  mutating func chargeForUndo(_ namespace: Bytes, _ key: some ByteString, keepsMembers: Bool = false)
    throws(CommandError)
  {
    guard backend.undoLog.isOpen else { return }
    if !rules.undoesCheaply { try meter.charge(WorkMeter.lookupUnits) }
    var count: Int?
    seek(namespace, key, upTo: keepsMembers || !rules.worksByPages ? 0 : StoredValue.headRange.count) {
      count = $1 + Int(KeyRecordMetadata($0).singlePageBytes)
    }
    guard let count else { return }
    try meter.charge(count)
    try meter.hold(count)
    tally.undoBytes &+= count
  }

  /// Removes keys one by one, because each removal may have to be undone.
  mutating func removeAll(in namespace: Bytes?) throws(CommandError) {
    let names =
      namespace.map { [$0] }
      ?? NamespaceKeyCounts.names(limit: meter.unitsLeft / WorkMeter.visitUnits + 1, in: backend)
    try meter.charge(names.count * WorkMeter.visitUnits)
    for namespace in names {
      var keys: [Bytes] = []
      try scanKeys(namespace: namespace) { key, _, _ in
        keys.append(key.array)
        return true
      }
      for key in keys { try remove(namespace: namespace, key: key) }
    }
  }
}
