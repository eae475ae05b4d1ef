import RaftCore

extension MachineState {
  /// The database for quick scans, if there is one.
  var unchecked: (any OrderedView)? {
    #if RocksDB
    database.map { UncheckedDatabaseView(database: $0) }
    #else
    nil
    #endif
  }

  /// Whether ``sample(from:to:upTo:isWanted:_:)`` finds anything.
  package var canSample: Bool { database != nil }

  /// Goes through the flushed pairs of a range for an estimate. It takes about half the time of a scan, and leaves the
  /// caches alone. No result may depend on it, because it lacks the recent changes, and doesn't notice damage.
  ///
  /// - Parameters:
  ///   - length: The number of bytes to read of each value.
  ///   - isWanted: Gets the size of each pair, and returns whether to visit it.
  ///   - visit: Returns whether to go on.
  package func sample(
    from lower: Bytes, to upper: Bytes, upTo length: Int, isWanted: (Int) -> Bool,
    _ visit: (Bytes, ValuePart) -> Bool
  ) {
    #if RocksDB
    guard let database else { return }
    let cursor = RocksCursor(database, at: nil, before: BorrowedStateKey.machineEnd(upper), fillsCache: false)
    cursor.seek(BorrowedStateKey.KeyOwnerPrefix.machine.stored(lower))
    while cursor.isValid {
      if isWanted(cursor.pairBytes), let key = cursor.key {
        guard let value = try? cursor.value(upTo: length), visit(BorrowedStateKey.content(of: key), value)
        else {
          return
        }
      }
      cursor.advance()
    }
    #endif
  }
}
