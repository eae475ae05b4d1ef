import RaftCore
import RaftOperator
import RaftRDB
import RaftSystem

/// Compares the cluster with a source that is being followed: all keys once, and each again after it has changed.
///
/// The source is ahead of the cluster, so a key that differs is at first only a suspect. The difference is real if the
/// changes reach the offset at which the key was read, and none of them has named it.
final class LiveImportVerifier {
  /// The checks that follow the last write, in order.
  private enum FinalCheckPhase: Equatable {
    case counting
    /// Like a suspect, a wrong count is real once the changes have reached the offsets of its reading.
    case miscounted(databases: [UInt64], offsets: [UInt64])
    case rechecking, done
  }

  private static let batchCount = 1_000
  /// The maximum size of the changed keys that wait. Beyond it, all keys are compared again.
  private static let changedBytesMax = 32 << 20
  private static let (gatheringMilliseconds, restMilliseconds) = (200, 10_000)
  private static let (repairsMax, namedMax) = (3, 1_000)

  /// The number of comparisons of keys, and the number of keys that differed and were copied again.
  private(set) var (count, repaired) = (0, 0)
  /// Whether a verdict has been given, after which clients may have begun to use the cluster.
  var mayHaveClients = false

  private let sides: SourceAndTargetReader
  private let loader: ImportKeyWriter
  private let line: ProgressLine
  private let sweep: SourceAndTargetKeyScanner
  /// The databases whose sweep must start; nil for all.
  private var unswept: Set<UInt64>?
  private var (changed, changedBytes, gatheredAt) = (Set<RDBKey>(), 0, 0)
  private var queues: [SourceAndTargetReader.LargeValuePolicy: [RDBKey]] = [:]
  /// Large values that have changed, with the time. A busy one would otherwise be read without a pause.
  private var resting: [RDBKey: Int] = [:]
  private var suspects: [RDBKey: SourceAndTargetReader.KeyComparison] = [:]
  /// The number of repairs since the last change, for keys that haven't been found equal since.
  private var repairs: [RDBKey: Int] = [:]
  /// The streams with groups. Redis doesn't pass on all their changes, such as a second delivery of an entry.
  private var streams = Set<RDBKey>()
  /// The keys of commands whose outcome is unknown. A node that was suspended may still run them.
  private var unconfirmed = Set<RDBKey>()
  private var (areLibrariesDue, haveLibrariesChanged) = (true, false)
  private var closing = FinalCheckPhase.counting
  /// The databases whose keys are only named if they differ. Counter-example to repairing them: the clients have
  /// switched, a forgotten job writes to the source, and all that the clients have written is undone.
  private var inUse = Set<UInt64>()
  /// The suspects that were equal before the closing checks, and so may have been changed by such clients.
  private var foreign = Set<RDBKey>()
  /// The cluster's count of evicted keys when all keys were last due.
  private var evictions: String?

  init(_ sides: SourceAndTargetReader, _ loader: ImportKeyWriter, _ line: ProgressLine) {
    (self.sides, self.loader, self.line, sweep) = (sides, loader, line, SourceAndTargetKeyScanner(sides))
  }

  /// Whether more is left than fits into a short pause of the clients.
  var isFarBehind: Bool { unswept != [] || !sweep.isDone || waitingCount > 20_000 }
  /// Whether all keys have been found equal or named since they last changed, and the closing checks have passed.
  var isComplete: Bool { isIdle && closing == .done }

  private var isIdle: Bool { !isFarBehind && !sweep.needsCatalogs && waitingCount == 0 && !areLibrariesDue }
  private var waitingCount: Int {
    queues.values.reduce(changed.count + resting.count + suspects.count) { $0 + $1.count }
  }

  // MARK: - What must be compared

  func note(changed key: RDBKey) {
    repairs[key] = nil
    foreign.remove(key)
    note(copied: key)
  }

  func note(copied key: RDBKey) {
    (suspects[key], resting[key]) = (nil, nil)
    guard unswept != nil, changed.insert(key).inserted else { return }
    changedBytes += key.name.count + 96
    if changedBytes > Self.changedBytesMax { note(changedDatabases: nil) }
  }

  /// Notes the removal of what had already expired in the cluster, which leaves equal keys equal.
  func note(expired key: RDBKey) { if suspects[key] != nil { note(copied: key) } }

  func note(unconfirmed keys: [RDBKey]) { unconfirmed.formUnion(keys) }

  /// - Parameter databases: Nil for all.
  func note(changedDatabases databases: [UInt64]?) {
    if let databases {
      unswept?.formUnion(databases)
    } else {
      (unswept, changed, changedBytes, queues) = (nil, [], 0, [:])
    }
    repairs = [:]
    // Counter-example to doing this first: `changed` is full, so each suspect calls this method again, one level deeper.
    for key in Array(suspects.keys) { note(copied: key) }
  }

  func noteChangedLibraries() { (areLibrariesDue, haveLibrariesChanged) = (true, true) }

  /// Makes the closing checks due again.
  func reopen() { closing = .counting }

  // MARK: - Comparing

  /// Compares some keys, and has real differences repaired. After an error, it can be called again.
  ///
  /// - Parameter isQuiet: Whether the source seems to have had its last write.
  /// - Returns: Whether there is more to do at once.
  func advance(_ appliers: [ReplicationStreamApplier], isQuiet: Bool) throws -> Bool {
    for finding in Array(suspects.values) where appliers[finding.shard].offset >= finding.offset {
      try repair(finding, with: appliers[finding.shard])
      suspects[finding.key] = nil
    }
    let doubtfulCount = appliers.reduce(0) { $0 + $1.doubtfulCount }
    // Finding differences is faster than repairing them.
    guard doubtfulCount + suspects.count < 10 * Self.batchCount else { return false }
    if isQuiet, isIdle, doubtfulCount == 0 { try close(appliers) }
    if isQuiet, haveLibrariesChanged {
      sides.source.forgetLibraries()
      (areLibrariesDue, haveLibrariesChanged) = (true, false)
    }
    try fillQueues(isQuiet: isQuiet)
    if areLibrariesDue { try loader.libraries.match(try sides.source.libraries()) }
    areLibrariesDue = false
    for large in SourceAndTargetReader.LargeValuePolicy.allCases {
      guard let batch = queues[large].map({ Array($0.suffix(Self.batchCount)) }) else { continue }
      // A key that is changed or doubtful comes back by itself.
      let keys = batch.filter { key in
        !changed.contains(key) && !loader.lacks(key) && !appliers.contains { $0.doubts(key) }
      }
      try compare(keys, large: large)
      queues[large]?.removeLast(batch.count)
      if queues[large]?.isEmpty == true { queues[large] = nil }
    }
    return !queues.isEmpty || !sweep.isDone
  }

  private func fillQueues(isQuiet: Bool) throws {
    if unswept == nil { evictions = try sides.evictions() }
    if unswept != [] { try sweep.start { [unswept] in unswept?.contains($0) != false } }
    unswept = []
    // No change is applied while a catalog arrives. Counter-example to fetching each at once: the changes that have
    // waited make all keys due again, and the source forks without end.
    if isQuiet || !sweep.hasFetchedCatalogs { try sweep.fetchCatalogs() }
    if queues[.read] == nil, !sweep.isDone { queues[.read] = try sweep.next() }
    let now = SystemClock.milliseconds
    guard queues[.skipped] == nil, isQuiet || now - gatheredAt >= Self.gatheringMilliseconds else { return }
    (queues[.skipped], changed, changedBytes, gatheredAt) = (Array(changed), [], 0, now)
    for (key, time) in resting where isQuiet || now - time >= Self.restMilliseconds {
      queues[.read, default: []].append(key)
      resting[key] = nil
    }
  }

  private func compare(_ keys: [RDBKey], large: SourceAndTargetReader.LargeValuePolicy) throws {
    let findings = try sides.compare(keys, large: large)
    count += findings.count
    if findings.count < keys.count {
      for key in Set(keys).subtracting(findings.map(\.key)) { resting[key] = SystemClock.milliseconds }
    }
    for finding in findings {
      if finding.original.positions.isEmpty {
        streams.remove(finding.key)
      } else {
        streams.insert(finding.key)
      }
      if mayHaveClients, closing == .done, let difference = finding.difference, difference != .groups,
        difference != .positions
      {
        foreign.insert(finding.key)
      }
      if finding.difference == nil { repairs[finding.key] = nil } else { suspects[finding.key] = finding }
    }
  }

  private func repair(_ finding: SourceAndTargetReader.KeyComparison, with applier: ReplicationStreamApplier)
    throws
  {
    let (key, earlier) = (finding.key, repairs[finding.key] ?? 0)
    guard let difference = finding.difference else { return }
    guard foreign.remove(key) == nil, !inUse.contains(key.database) else {
      return loader.report(
        unequal: key,
        "\(difference). It isn't copied again, because a client or an eviction has changed the cluster")
    }
    guard earlier < Self.repairsMax else {
      repairs[key] = nil
      return loader.report(unequal: key, "after \(earlier) more copies, \(difference)")
    }
    if difference == .positions, earlier == 0 {
      // This is usual: before 7.4, Redis doesn't tell replicas how many entries a group has read.
      _ = try sides.target.run(finding.original.positions.map { key.command("XGROUP SETID", $0) })
      queues[.withoutEntries, default: []].append(key)
    } else {
      try applier.doubt([key])
      repaired += 1
      let action = difference == .extra ? "removed" : "copied again"
      if repaired <= Self.namedMax { line.warn("\(action): \(key.title): \(difference)") }
    }
    repairs[key] = earlier + 1
  }

  private func close(_ appliers: [ReplicationStreamApplier]) throws {
    switch closing {
    case .counting:
      // This finds a key that has come or gone in the cluster, although no change has named it.
      let evicted = try sides.evictions()
      guard evicted == evictions else {
        // The counts can't show a lost key that has an expiry. Copying it again would only evict another one.
        inUse = Set(try sides.target.usableDatabases(nil))
        closing = .rechecking
        return note(changedDatabases: nil)
      }
      let databases = try sides.miscounted(excused: loader.missingCount(in:))
      let offsets = sides.source.probes.map(\.offset)
      inUse = []
      closing = databases.isEmpty ? .rechecking : .miscounted(databases: databases, offsets: offsets)
    case .miscounted(let databases, let offsets):
      guard zip(appliers, offsets).allSatisfy({ $0.offset >= $1 }) else { return }
      note(changedDatabases: databases)
      (inUse, closing) = (mayHaveClients ? Set(databases) : [], .rechecking)
    case .rechecking:
      if loader.isComplete { inUse = [] }
      queues = [.withoutEntries: Array(streams), .read: Array(unconfirmed)]
      (areLibrariesDue, closing) = (true, .done)
    case .done: break
    }
  }
}
