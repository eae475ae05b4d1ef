// The files of a state that is in a database.

extension MachineState {
  /// Starts to return the space that a former process has left in use. It does nothing for a machine that keeps no
  /// ``counts``, because a size of 0 may then mean that the size is unknown.
  package func reclaimSpace(keeping liveBytes: Int) {
    if let database, storedCounts != nil { database.reclaimSpace(keeping: liveBytes) }
  }

  /// Rewrites the device's files in the background, without the data that is removed and flushed. Call this with the same
  /// number until it returns true.
  package func eraseRemovedData(round: UInt64) -> Bool { database?.eraseRemovedData(round: round) ?? true }

  /// Whether the device's files can serve as a snapshot.
  package var hasFiles: Bool { database?.copies != nil }

  /// Copies the device's files. They hold the state as of the last ``didFlush()`` or later. Returns nil if
  /// there are none. Can be called from any thread.
  ///
  /// - Throws: ``StoreError``.
  package func copyFiles() throws(StoreError) -> SnapshotFolder? {
    guard let database, let copies = database.copies else { return nil }
    return try copies.copy(database)
  }
}
