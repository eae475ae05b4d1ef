import RaftKVClient
import RaftOperator
import RaftProcess
import RaftReplica
import RaftSystem
import Synchronization

/// Follows the source until the operator interrupts, and tells when it's safe to switch.
final class ImportCutoverMonitor {
  private enum CatchUpPhase: Equatable {
    /// The cluster lacks changes that are more than a second old.
    case behind
    /// The cluster keeps up with the writes, but many keys must still be compared.
    case comparing
    /// The comparison keeps up too.
    case following
    /// One side has a problem, or the source can't vouch for its data.
    case waiting(String)
    /// The source gets no writes, and both sides are equal.
    case safe
    /// The same, except for the keys that were named.
    case incomplete
  }

  private static let isInterrupted = Atomic<Bool>(false)
  private static let (pollMilliseconds, lagMilliseconds) = (200, 1_000)
  private static let (quietMilliseconds, reportMilliseconds) = (2_000, 10_000)
  /// A primary pings its replicas every ten seconds by default.
  private static let pingMilliseconds = 12_000
  private static let silentPrimary = "the source is a replica, and has yet to hear from its primary"

  private let source: ImportSourceShards
  private let appliers: [ReplicationStreamApplier]
  private let comparison: LiveImportVerifier
  private let loader: ImportKeyWriter
  private let line: ProgressLine
  private let isJSON: Bool
  /// The offsets of the shards that the cluster hasn't reached, with a time before they were read.
  private var samples: [(offsets: [UInt64], time: Int)] = []
  /// The times of the latest sample, and of the latest one that the cluster has reached.
  private var (polledAt, reachedAt) = (0, 0)
  /// The time of the latest write or problem, and the latest time when the comparison had work left.
  private var (disturbedAt, comparedAt) = (SystemClock.milliseconds, 0)
  private var writtenOffsets: [UInt64] = []
  private var isStopping = false
  private var told: (state: CatchUpPhase, time: Int)?

  /// - Parameter feeds: The changes of each shard, with the database of the first ones.
  init(
    _ source: ImportSourceShards, _ feeds: [(RedisReplicationStream, UInt64)], _ loader: ImportKeyWriter,
    _ line: ProgressLine,
    isJSON: Bool
  ) {
    let comparison = LiveImportVerifier(
      SourceAndTargetReader(source: source, target: loader.target), loader, line)
    (self.source, self.comparison, self.loader, self.line, self.isJSON) = (
      source, comparison, loader, line, isJSON
    )
    appliers = zip(feeds, source.probes).map {
      ReplicationStreamApplier($0.0, in: $0.1, $1, loader, comparison)
    }
    source.patience.announce = { [weak self] reason in
      self?.disturb()
      self?.report(.waiting(reason))
    }
    loader.target.announce = source.patience.announce
  }

  /// Returns after SIGINT or SIGTERM, once the cluster has all changes up to that moment. A second signal ends the
  /// process at once.
  ///
  /// - Returns: Whether the comparison was completed.
  func run() throws -> Bool {
    for number in [SIGINT, SIGTERM] {
      signal(number) { number in
        ImportCutoverMonitor.isInterrupted.store(true, ordering: .relaxed)
        signal(number, SIG_DFL)
      }
    }
    while !Self.isInterrupted.load(ordering: .relaxed) { try step() }
    let obstacle = try finish()
    line.end()
    if let obstacle { line.warn("not safe to switch: \(obstacle)") }
    let isEqual = obstacle == nil && loader.isComplete
    let verdict = isEqual ? ", with both sides equal" : ""
    ImportCommand.say(
      isJSON
        ? JSONLine.text([
          "state": "stopped", "changes": changes, "copied_again": comparison.repaired,
          "not_imported": loader.failureCount, "equal": isEqual,
        ])
        : "stopped following after \(TextFormatting.count(changes, "change"))\(verdict); later writes to the source are not copied"
    )
    return obstacle == nil
  }

  /// Applies and compares the last changes.
  ///
  /// - Returns: The reason why the comparison can't be completed.
  private func finish() throws -> String? {
    isStopping = true
    try poll()
    disturb()
    let (last, start) = (source.probes.map(\.offset), polledAt)
    while !isProven {
      try step()
      guard reachedAt >= start else { continue }
      if zip(writtenOffsets, last).contains(where: >) { return "the source still gets writes" }
      if source.isMovingSlots { return ImportSourceShards.slotsMove }
      let patience = max(source.patience.seconds * 1_000, Self.pingMilliseconds)
      if !hearsPrimary, SystemClock.milliseconds - disturbedAt > patience { return Self.silentPrimary }
    }
    return nil
  }

  private func step() throws {
    if SystemClock.milliseconds - polledAt >= Self.pollMilliseconds { try poll() }
    var isBusy = false
    for applier in appliers {
      try applier.feed.receive()
      if try loader.target.repeating(applier.advance) { isBusy = true }
    }
    if exchange(&writtenOffsets, with: appliers.map(\.writtenOffset)) != writtenOffsets { disturb() }
    while let sample = samples.first, zip(appliers, sample.offsets).allSatisfy({ $0.offset >= $1 }) {
      reachedAt = samples.removeFirst().time
    }
    report(state)
    if isProven { comparison.mayHaveClients = true }
    if !isCompared {
      if !isBehind, try compare() { isBusy = true }
      comparedAt = SystemClock.milliseconds
    }
    if !isBusy { RedisConnection.wait(for: appliers.compactMap(\.feed.link)) }
  }

  private func poll() throws {
    // A key that has moved may have escaped the scans of both shards.
    if try source.refresh() { comparison.note(changedDatabases: nil) }
    polledAt = SystemClock.milliseconds
    for probe in source.probes { try probe.poll() }
    samples.append((source.probes.map(\.offset), polledAt))
  }

  private func compare() throws -> Bool {
    do {
      return try loader.target.repeating { try comparison.advance(appliers, isQuiet: isQuiet) }
    } catch is ImportSourceQueryClient.Redirection {
      return false
    }
  }

  /// Starts the wait for a quiet source again.
  private func disturb() {
    disturbedAt = SystemClock.milliseconds
    comparison.reopen()
  }

  // MARK: - The verdict

  private var changes: Int { appliers.reduce(0) { $0 + $1.count } }
  private var lag: Int { samples.first.map { SystemClock.milliseconds - $0.time } ?? 0 }
  private var isBehind: Bool { reachedAt == 0 || lag > Self.lagMilliseconds }
  private var isQuiet: Bool { reachedAt - disturbedAt >= (isStopping ? 0 : Self.quietMilliseconds) }
  private var isCompared: Bool { comparison.isComplete && appliers.allSatisfy { $0.doubtfulCount == 0 } }

  /// Whether the silence of a replica is that of its primary. Counter-example to trusting the state of its link: the
  /// network drops all packets, and the replica needs a minute to notice.
  private var hearsPrimary: Bool {
    let start = max(disturbedAt + (isStopping ? 0 : Self.quietMilliseconds), polledAt - Self.pingMilliseconds)
    return source.probes.allSatisfy { !$0.isReplica || $0.grewAfter >= start }
  }

  /// The source is asked once more after the comparison, which may have taken long.
  private var isProven: Bool {
    isQuiet && isCompared && reachedAt > comparedAt && hearsPrimary && !source.isMovingSlots
  }

  private var state: CatchUpPhase {
    if isBehind { return .behind }
    if isProven { return loader.isComplete ? .safe : .incomplete }
    if source.isMovingSlots { return .waiting(ImportSourceShards.slotsMove) }
    if isCompared, !hearsPrimary { return .waiting(Self.silentPrimary) }
    return comparison.isFarBehind ? .comparing : .following
  }

  private func report(_ state: CatchUpPhase) {
    let bytes = zip(source.probes, appliers).reduce(UInt64(0)) {
      $0 &+ ($1.0.offset - min($1.0.offset, $1.1.offset))
    }
    let (name, text) = words(for: state, "lag \(lag) ms, \(bytes) bytes")
    guard !isStopping else {
      return line.tell("applying and comparing the last changes; \(name == "waiting" ? text : name)")
    }
    let now = SystemClock.milliseconds
    let isRepeated =
      !isProven && isatty(STDERR_FILENO) != 1 && now - (told?.time ?? 0) >= Self.reportMilliseconds
    guard state != told?.state || isRepeated else { return line.tell(text) }
    told = (state, now)
    line.end()
    var fields: [String: any JSONConvertible] = [
      "state": name, "lag_ms": lag, "lag_bytes": bytes, "changes": changes, "compared": comparison.count,
      "copied_again": comparison.repaired,
    ]
    if case .waiting(let reason) = state { fields["reason"] = reason }
    ImportCommand.say(isJSON ? JSONLine.text(fields) : text)
  }

  private func words(for state: CatchUpPhase, _ lag: String) -> (name: String, text: String) {
    switch state {
    case .behind: ("behind", "catching up: \(lag)")
    case .comparing:
      ("comparing", "comparing: \(TextFormatting.count(comparison.count, "key")) so far; \(lag)")
    case .following: ("following", "following: \(lag). To switch, stop the clients that write")
    case .waiting(let reason): ("waiting", "waiting: \(reason)")
    case .safe:
      (
        "safe",
        "safe to switch: the source gets no writes, and a comparison shows that the cluster has all its data"
      )
    case .incomplete:
      (
        "incomplete",
        "the source gets no writes, but the cluster lacks the keys that were reported as not imported"
      )
    }
  }
}
