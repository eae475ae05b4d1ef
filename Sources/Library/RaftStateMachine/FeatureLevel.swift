/// A number for the features that a cluster's log may use. A version raises it when it adds something that
/// older versions can't read.
///
/// A cluster's level is part of its configuration, so it is in the log and in snapshots, and all members know
/// it. The leader raises it once every member, including learners, supports a higher one. Only then are new
/// features proposed. This allows upgrading a cluster one node at a time. A node that is too old for its log
/// stops before it reaches an entry that it can't read.
///
/// A replica applies the entries of every level, but serves requests only from level 12. If its cluster is below that,
/// the leader raises the level first, for which a majority is enough.
///
/// Counter-example to ignoring unreadable entries: an old node skips an operation, and from then on answers from a
/// different state than the others.
public enum FeatureLevel {
  /// The level of the oldest logs, and of a command that needs no feature.
  public static let lowest: UInt8 = 1
  /// The lowest level at which a replica serves requests, and the lowest that its peers may announce. Lower levels matter
  /// only where entries are applied and files are opened.
  @inlinable package static var lowestServed: UInt8 { 12 }
  /// The highest level that this version supports. Level 2 added users, level 3 backups, level 4 scripts, level 5
  /// collections, level 6 settings, level 7 packed collections and the log archive, level 8 merged request groups and
  /// corrected replies, and level 9 backpressure, exact counts of deliveries, collections as trees, long values in chunks, and
  /// idempotency keys. Level 10 is that of version 0.8, level 11 that of 0.9, level 12 that of 0.10, and level 13 that of 0.11.
  public static let highest: UInt8 = 13
}

// The levels that applying an entry or opening a file has to know. `Rules` has those of single commands.
extension FeatureLevel {
  /// The level from which a command may travel in parts.
  @inlinable package static var ofChains: UInt8 { 6 }
  /// The level from which the outcomes of all sessions together have a limit.
  @inlinable package static var ofBoundedOutcomes: UInt8 { 6 }
  /// The level from which a configuration may state a version of the state machine.
  @inlinable package static var ofMachineVersions: UInt8 { 6 }
  /// The level from which a log may contain reserved calls, such as settings and the marks of transactions.
  @inlinable package static var ofReservedCalls: UInt8 { 6 }
  /// The level from which a transaction notices that an absent key has come and gone.
  @inlinable package static var ofAbsentKeys: UInt8 { 6 }
  /// The level from which a replica keeps a schedule of backups beside any state machine.
  @inlinable package static var ofReplicaBackups: UInt8 { 7 }
  /// The level from which a new schedule of backups stores the log.
  @inlinable package static var ofStoredLog: UInt8 { 7 }
  /// The level from which a member reads the backups back.
  @inlinable package static var ofBackupChecks: UInt8 { 8 }
  /// The level from which options can give settings their first values.
  @inlinable package static var ofFirstSettings: UInt8 { 7 }
  /// The level from which transactions, scripts and blocking commands may be in one request group with other calls.
  @inlinable package static var ofSharedGroups: UInt8 { 8 }
  /// The level from which an operator can correct the cluster's time.
  @inlinable package static var ofTimeOffsets: UInt8 { 8 }
  /// The level from which a database stores long values in chunks.
  @inlinable package static var ofChunkedValues: UInt8 { 9 }
  /// The level from which the limit of a namespace reserves its room.
  @inlinable package static var ofReservedRoom: UInt8 { 12 }
  /// The level from which the snapshot of a `Codable` machine doesn't begin with its number of chunks.
  @inlinable package static var ofUncountedChunks: UInt8 { 12 }
  /// The level from which a snapshot has the initial rows of a new table after the other fields.
  @inlinable package static var ofSeparateRows: UInt8 { 12 }
  /// The level from which an idempotency key counts as 64 bytes, and a command removes only a few keys.
  @inlinable package static var ofPackedKeys: UInt8 { 12 }
  /// The level from which the cluster can skip a command that crashes its nodes.
  @inlinable package static var ofSkippedCommands: UInt8 { 12 }
  /// The level from which a command may have an idempotency key.
  @inlinable package static var ofIdempotencyKeys: UInt8 { 9 }
  /// The level from which the outcomes in the sessions of a program's own state machine are neither compared nor close a session.
  package static var ofUncomparedOutcomes: UInt8 { 12 }
  /// The level from which an end marker precedes the first backup of a log archive.
  package static var ofEarlyEndMarkers: UInt8 { 12 }

  /// Returns whether the cluster can skip a command in an entry of a level. A node may replay an entry of any level, and
  /// must not wait for a decision about one that can't be skipped.
  package static func canSkipCommands(at level: UInt8) -> Bool { level >= ofSkippedCommands }
}
