import RaftCore

extension DurableStore<RocksBackend> {
  /// Rids the files of compacted entries and of removed snapshots. Parts of that run in the background, so call this until it
  /// returns true.
  ///
  /// - Parameters:
  ///   - round: A number other than 0. A new one starts over, and so covers all that was removed since the last.
  ///   - index: The snapshots that end before this entry must be gone too, so it waits until callers have released them.
  package func eraseRemovedData(round: UInt64, olderThan index: LogIndex) throws(StoreError) -> Bool {
    try expectNoFailure()
    let snapshots = (kept + held).map(\.snapshot) + folders.map(\.snapshot)
    guard snapshots.allSatisfy({ $0.last.index >= index }) else { return false }
    do throws(StoreError) {
      guard try consensus.eraseRemovedData(round: round) else { return false }
      return try data.eraseRemovedData(round: round)
    } catch {
      failure.note(error)
      throw error
    }
  }
}
