import RaftStateMachine

/// The rules by which a log entry runs, which are those of the time when it was written.
///
/// This is the only list of the differences between versions in how an entry runs. Other code compares levels only to decide what a
/// node may propose or read. To change
/// a result, a charge, or a stored byte, add a property that is true from the level in development on, and keep
/// the old behavior while it is false.
///
/// Counter-example to one set of rules for all entries: version 0.2 acknowledges an MSET of 20,000 keys, and a
/// follower stops before it has applied it. After the upgrade, the follower rejects the entry as too much work,
/// and is the only node without the keys.
struct Rules: Hashable, Sendable {
  /// The feature level of the entry; 0 if version 0.2 wrote it.
  private let level: UInt8

  /// The rules for reads, which are in no log.
  static let latest = Rules(ApplyContext(revision: 0, time: 0))

  /// The level of the latest entry. It differs from ``level`` only for reads.
  private var logLevel: UInt8

  init(_ context: ApplyContext) {
    level = context.isOfFirstFormat ? 0 : context.level
    logLevel = level
  }

  /// The rules for reads that follow an entry with these rules.
  var forReads: Rules {
    var rules = Self.latest
    rules.logLevel = logLevel
    return rules
  }

  /// Whether an entry can run a command. If not, the command is unknown, as it was to the entry's author.
  /// Version 0.3 ran all of its commands at every level, and only proposed none too early.
  func knows(commandOf needed: UInt8) -> Bool { needed <= (level == 0 ? FeatureLevel.lowest : max(level, 5)) }

  /// Whether a script can call a command.
  func letsScriptsCall(commandOf needed: UInt8) -> Bool { needed <= level }

  /// Whether the fields of hashes can expire, so that RESTORE accepts the dump of such a hash.
  var expiresFields: Bool { level >= 6 }

  // MARK: - Values of Redis, since version 0.4

  /// Whether DUMP writes, and RESTORE also reads, the format of Redis. Reads follow the log in this. Otherwise, a
  /// cluster at level 5 would hand out dumps that it can't restore.
  var exchangesDumps: Bool { logLevel >= 6 }
  /// Whether a HyperLogLog in the sparse format of Redis is valid.
  var readsSparseCounts: Bool { level >= 6 }

  // MARK: - Since version 0.3

  /// Whether ``WorkMeter`` limits work and answers. Before, ``LegacyByteBudget`` did.
  var limitsWork: Bool { level >= 1 }
  /// Whether deleting an expired key leaves it to be reclaimed. Before, it was removed at once.
  var leavesExpiredKeys: Bool { level >= 1 }
  /// Whether RANDOMKEY chooses among the first 1,000 keys. Before, it chose among all.
  var limitsRandomKey: Bool { level >= 1 }
  /// Whether a cursor of SCAN is a ``ScanCursor``. Before, it was a ``LegacyScanCursor``.
  var scansAlongPaths: Bool { level >= 1 }
  /// Whether the parts of a Bloom filter have a smallest error rate. Before, the rate halved without end.
  var limitsErrorRates: Bool { level >= 1 }
  /// Whether a HyperLogLog with a longer run than a hash can have is invalid.
  var checksRuns: Bool { level >= 1 }
  /// Whether INCRBYFLOAT accepts a number that is rounded up to the smallest one of the 80-bit format.
  var acceptsNumbersBelowSmallest: Bool { level >= 1 }
  /// Whether a value that isn't valid JSON is stored as a string. Before, it was stored as JSON.
  var checksJSON: Bool { level >= 1 }
  /// Whether options are short and ASCII. Before, they were compared as Unicode, and errors quoted all of them.
  var limitsOptions: Bool { level >= 1 }

  // MARK: - Since version 0.4: work of real size

  /// Whether a call can be an ``InternalOperationCall``. Before, it was an unknown command.
  var hasReservedCalls: Bool { level >= 6 }
  /// Whether the limits are ``ClusterSettings``. Before, they were constants, and memory had none.
  var takesLimitsFromSettings: Bool { level >= 6 }
  /// Whether units of work decide only if a command is rejected. Before, they also seeded random choices, set the
  /// amount to reclaim, ended XAUTOCLAIM, and chose the method of ZREMRANGEBY.
  var unitsOnlyReject: Bool { level >= 6 }
  /// Whether changes that may be undone cost no extra lookup, and clear ranges. Before, they cleared key by key.
  var undoesCheaply: Bool { level >= 6 }
  /// Whether DEL in a script or a transaction only looks up absent keys. Before, those after the first present one were
  /// removed and charged too.
  var skipsAbsentKeys: Bool { level >= 6 }
  /// Whether the last few records of a range are found from its end. Before, that took the ranks of both ends.
  var readsBackByBlocks: Bool { level >= 6 }
  /// Whether KEYS is rejected before its scan if the number of keys already exceeds the budget.
  var rejectsLongScansEarly: Bool { level >= 6 }
  /// Whether a script that the cluster has stored isn't charged for compiling.
  var compilesKnownScriptsFree: Bool { level >= 6 }

  // MARK: - Closer to Redis, since version 0.4

  /// Whether scripts run in the second edition of Lua's library.
  var runsSecondEdition: Bool { level >= 6 }
  /// Whether ``KeyTombstones`` notes removals. Before, WATCH missed a key that was set and removed again.
  var notesRemovals: Bool { level >= FeatureLevel.ofAbsentKeys }
  /// Whether a range of ranks ignores the offset of LIMIT. Before, it skipped that many members.
  var ignoresOffsetOfRanks: Bool { level >= 6 }

  // MARK: - Commands as in newer Redis, since version 0.5

  /// Whether SET takes a ``ValueCondition``. Before, that was a syntax error.
  var comparesValues: Bool { level >= 7 }
  /// Whether groups have a ``StreamConsumerIndexKeys``, and XINFO tells when a consumer last got entries.
  var indexesConsumers: Bool { level >= 7 }
  /// Whether a group counts what it reads entry by entry, and its lag leaves out trimmed entries.
  var countsEachDelivery: Bool { level >= 7 }
  /// Whether SINTERCARD and ZINTERCARD stop at their LIMIT. Before, they built the whole intersection.
  var stopsCountingAtLimit: Bool { level >= 7 }
  /// Whether `+` in XREAD stands for the last entry. Before, it was an invalid ID.
  var readsLastEntry: Bool { level >= 7 }
  /// Whether scripts run in the third edition of Lua, see version 7.4 and the name `server`, and can call INFO. Reads
  /// follow the log in this. Otherwise, EVAL_RO and EVAL would report different versions.
  var runsThirdEdition: Bool { logLevel >= 7 }
  /// Whether the first line of a library may have quotes and capitals.
  var readsQuotedMetadata: Bool { level >= 7 }
  /// Whether ZUNION and ZINTER go from the smallest set to the largest, and keep the earlier of two equal scores. That
  /// decides the sign of a zero, and the rounding of a sum. Before, they went by the order of the keys.
  var joinsSmallestFirst: Bool { level >= 7 }
  /// Whether a score or weight that is too close to zero for a double is invalid. Before, it became 0 or -0.
  var rejectsUnderflow: Bool { level >= 7 }
  /// Whether ZADD NX INCR leaves a member alone even if the sum is not a number. Before, that was an error.
  var skipsBeforeAdding: Bool { level >= 7 }
  /// Whether SORT reads a number after white space. Before, that was an error.
  var sortsPaddedNumbers: Bool { level >= 7 }

  // MARK: - Since version 0.5

  /// Whether small collections are ``PackedSmallCollection``, in the order of Redis. Before, each member had a record.
  var packsCollections: Bool { level >= 7 }
  /// Whether ZRANK and ZREVRANK accept WITHSCORE, and HSCAN accepts NOVALUES.
  var hasMemberOptions: Bool { level >= 7 }
  /// Whether a failed backup gets the time of its next attempt. Before, it was listed under that of the first.
  var datesRetriedBackups: Bool { level >= 7 }
  /// Whether a new schedule stores the log, and keeps the last backup before the data shrank.
  var keepsBackupHistory: Bool { level >= FeatureLevel.ofStoredLog }
  /// Whether the backup state has the writer of the last backup, and a schedule that was turned off.
  var auditsBackups: Bool { level >= FeatureLevel.ofBackupChecks }
  /// Whether a call can give settings their first values. Before, it was an unknown command.
  var hasFirstSettings: Bool { level >= FeatureLevel.ofFirstSettings }
  /// Whether a change of the data's limit or policy cancels the evictions that were chosen earlier. Before, they ran.
  var settingsCancelEvictions: Bool { level >= 7 }

  // MARK: - Since version 0.6

  /// Whether the indexes of keys count as data, and an eviction counts the expiry record of a long key as freed.
  var countsIndexes: Bool { level >= 8 }
  /// Whether OBJECT HELP describes what a node does. Before, it described Redis.
  var hasOwnHelp: Bool { level >= 8 }
  /// Whether changing a part of a long string or Bloom filter makes it a ``PagedValueHead``. Before, all of it was rewritten.
  var pagesLongValues: Bool { level >= 8 }
  /// Whether memory that is only held during a call counts toward the limit, such as the lists of Lua's library.
  var countsPassingMemory: Bool { level >= 8 }
  /// Whether a request group can have several transactions, can end at a command that has to wait, and gives each script its own
  /// random numbers. A denied call then undoes its transaction, which may have waited since its connection checked it.
  var sharesGroups: Bool { level >= FeatureLevel.ofSharedGroups }
  /// Whether commands and scripts answer as Redis 7.4 does, where they followed 7.0 or differed from both. Reads follow
  /// the log in this. Otherwise, ZINCRBY and ZSCORE would write one score in two ways.
  var followsRedis74: Bool { logLevel >= 8 }

  // MARK: - Since version 0.7

  /// Whether replies have the details that version 0.6 left out, such as the descriptions and flags in FUNCTION LIST.
  var completesReplies: Bool { level >= 9 }
  /// Whether a pipeline can stop once its replies are long or its entry has created much data, and a ``LoggedReadQuery`` can have a rank.
  var hasBackpressure: Bool { level >= 9 }
  /// Whether collections that aren't packed get a tree, ticks convert the older ones, and commands avoid scans. Before,
  /// each member had a record. Reads follow the log in this, so that a leader proposes such ticks only when they work.
  var storesTrees: Bool { logLevel >= 9 }

  // MARK: - Since version 0.8

  /// Whether ``ReplicatedCommandMemoryBudget`` counts the data that a command adds. Before, it also counted the copies for undoing, so a command
  /// that pops a long element seemed to create one.
  var countsNetGrowth: Bool { level >= 10 }
  /// Whether namespaces can have settings and a ``NamespaceRecord``, and the cluster LFU policies and more databases. Flushing a
  /// large namespace then leaves its expiries to ticks, and aborts no WATCH in another one.
  var isolatesNamespaces: Bool { level >= 10 }
  /// Whether a call can store what the nodes' provision files declare. Before, it was an unknown command.
  var recordsProvisioning: Bool { level >= 10 }
  /// Whether commands touch only the pages that they must. Short members are in a ``BucketTable``, results are built and ranges
  /// removed by whole pages, a long string is apart from its key, and trimming a stream with `~` keeps up. Reads follow the log
  /// in this, as in ``storesTrees``.
  var worksByPages: Bool { logLevel >= 10 }

  // MARK: - Since version 0.9

  /// Whether random choices stay even after any removals, trimming a stream with `~` heeds the size of entries and any LIMIT,
  /// and SORT without sorting reads only the range that it returns.
  var scalesLikeRedis: Bool { level >= 11 }
  /// Whether the functions that a user with a single namespace loads belong to that namespace, and a call can be a
  /// ``NamespaceOperation``. Before, confined users changed the functions of all namespaces.
  var scopesNamespaces: Bool { level >= 11 }
  /// Whether a call can change ``ClusterSetting/outageReplies``. Before, it was an unknown command.
  var choosesOutageReplies: Bool { level >= 11 }
  /// Whether pages take no more of a command's limits than the records that they have replaced. A large command may then leave
  /// new members loose for the ticks, and bytes that only move from a page to the ``UndoLog`` count once.
  var boundsPageCosts: Bool { level >= 11 }
  /// Whether each namespace works off its own ``GarbageQueues``, and can't grow far beyond its limit. Before, all shared a
  /// ``LegacyGarbageList``. Reads follow the log in this, as in ``storesTrees``.
  var ownsGarbage: Bool { logLevel >= 11 }

  // MARK: - Since version 0.10

  /// Whether an admin's existence keeps `default` from managing the cluster, and out of the namespaces of owners, even
  /// former ones. Reads follow the log in this, so that nodes know what they may propose.
  var limitsDefault: Bool { logLevel >= 12 }
  /// The level by whose commands an owner's rules are compared with others; nil while owners can't manage their namespaces.
  var selfServiceLevel: UInt8? { logLevel >= 12 ? logLevel : nil }
  /// Whether DUMP writes an array or an object as a document of Redis, and RESTORE reads those. Reads follow the log in
  /// this, as in ``exchangesDumps``.
  var exchangesDocuments: Bool { logLevel >= 12 }
  /// Whether commands have the options and replies of Redis 8.8 and Valkey 9.1, and scripts see that version. Reads follow the log
  /// in this, as in ``exchangesDumps``.
  var followsRedis88: Bool { logLevel >= 12 }
  /// Whether a large removal from a sorted set leaves ``StaleScores``. Before, it needed memory for each member.
  var leavesStaleScores: Bool { level >= 12 }
  /// Whether the scripts of a namespace's owners count toward its size, and have to fit into its room.
  var countsScripts: Bool { level >= 12 }
  /// Whether a namespace can keep versions, and a call can be a ``VersionOperation``. Before, both were unknown commands.
  var keepsVersions: Bool { level >= 12 }
  /// Whether the ``NamespaceClaims`` keep the users that a split has taken away.
  var remembersMovedUsers: Bool { level >= 12 }
  /// Whether limits have their ``ReservedRoom``, and a raise beyond the capacity is refused. Reads follow the log in this, as in
  /// ``storesTrees``.
  var reservesRoom: Bool { logLevel >= FeatureLevel.ofReservedRoom }

  // MARK: - Since version 0.11

  /// Whether a merge into a string is refused, and so is a JSON client's merge that would replace a whole array or object.
  var guardsMerges: Bool { level >= 13 }
  /// Whether ``LeasedKeys`` count as absent in the versions, and no revert touches them. Reads follow the log in this, so that
  /// a comparison shows what a revert would do.
  var sparesLeases: Bool { logLevel >= 13 }
  /// Whether each member that a command lists counts with its overhead toward the memory of the smallest member. Before, at most its bytes did.
  var countsItems: Bool { level >= 13 }
  /// Whether a call can set the ``VersionRoom``. Before, it was an unknown command, and versions grew at a full cluster.
  var boundsVersions: Bool { level >= 13 }
}
