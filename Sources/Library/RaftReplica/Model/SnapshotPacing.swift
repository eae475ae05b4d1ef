/// The rules by which a node that starts from snapshots takes them. Each one writes all data, so the log must have grown by as much.
///
/// Counter-example to fixed intervals: a node with a gigabyte of data writes it again after every 64 MiB of log.
struct SnapshotPacing {
  /// The least that an entry takes on the disk besides its payload, and the most that it takes in memory.
  private static var entryOverhead: (disk: Int, memory: Int) { (32, 128) }

  /// The number of entries since the last snapshot, and the size of their payloads.
  var entries = 0
  var payloadBytes = 0
  /// The time that applying them took.
  var applyMilliseconds = 0
  /// The size of the data, which is about that of a snapshot: now, and at the last snapshot.
  var dataBytes = 0
  var formerDataBytes = 0

  private var loggedBytes: Int { payloadBytes + entries * Self.entryOverhead.disk }

  /// Returns whether a running node takes a snapshot.
  ///
  /// - Parameter position: The member's position in the configuration. All members apply the same entries, so with equal limits,
  ///   they would write at the same moment, and leave no majority that answers quickly.
  func isDue(_ options: ReplicaOptions, position: Int) -> Bool {
    let turn = position % 3
    // Except with the store `log`, the entries after the snapshot stay in memory.
    let replayBytes = payloadBytes + entries * Self.entryOverhead.memory
    if replayBytes >= options.replayBytesMax / 8 * (8 - turn) { return true }
    // A few scripts can take longer than a snapshot is worth. And a restart shouldn't load much data that was deleted.
    if applyMilliseconds >= 3_500 + dataBytes / 10_000 || formerDataBytes >= 2 * dataBytes + 16 << 20 {
      return true
    }
    return (entries >= options.snapshotEntries || payloadBytes >= options.snapshotBytes)
      && loggedBytes >= dataBytes + dataBytes / 4 * turn
  }

  /// Whether a node that stops takes a snapshot. It doesn't if the log adds little to the time of the next start.
  var isDueAtStop: Bool {
    loggedBytes >= dataBytes / 32 || applyMilliseconds >= 250 || formerDataBytes >= 2 * dataBytes
  }
}
