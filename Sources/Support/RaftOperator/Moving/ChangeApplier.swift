import RaftCore
import RaftProcess
import RaftRDB

/// Applies the changes of a Redis to the cluster, in order.
///
/// A change may not have the same effect there: nodes lack the command, it's too much work, or its key has expired. Its
/// keys are then in doubt, and so are those of later changes that involve them. The applier reads such keys from the
/// source together with its offset, and replaces them when it reaches exactly that offset.
final class ChangeApplier {
  /// The number of changes so far, and the offset after the latest one that wasn't an expiry.
  private(set) var (count, writtenOffset) = (0, UInt64(0))

  private let feed: ReplicaFeed
  private let probe: SourceProbe
  private let loader: KeyLoader
  private var database: UInt64 = 0
  private var expiries = ExpiryWatch()
  private var doubtful = Set<RDBKey>()
  /// The streams whose groups have read entries. Before 7.4, Redis doesn't tell replicas how many.
  private var readStreams = Set<RDBKey>()
  private var copies: SourceProbe.Copies?

  private static let (batchCountMax, batchBytesMax) = (4_096, UInt64(4 << 20))
  private static let copiesMax = 64
  private static let doubtfulMax = 500_000

  init(_ feed: ReplicaFeed, _ probe: SourceProbe, _ loader: KeyLoader) {
    (self.feed, self.probe, self.loader) = (feed, probe, loader)
    loader.expires = { [weak self] in self?.expiries.set($1, of: $0, now: Timestamp.now.sinceEpoch) }
  }

  /// The number of keys that must still be read from the source.
  var doubtfulCount: Int { doubtful.count + readStreams.count }

  /// Applies the next changes that have arrived.
  ///
  /// - Parameter isCalm: Whether there is time for the positions of groups, which no change depends on.
  /// - Returns: Whether there was anything to do.
  func advance(isCalm: Bool) throws -> Bool {
    if copies == nil, !doubtful.isEmpty || isCalm && !readStreams.isEmpty {
      copies = try probe.copy(
        Array(doubtful.prefix(Self.copiesMax)),
        groupsOf: isCalm ? Array(readStreams.prefix(Self.copiesMax)) : [])
    }
    let start = feed.offset
    var (batch, isAsked) = ([(change: SourceChange, end: UInt64)](), false)
    while feed.offset < min(copies?.offset ?? .max, start + Self.batchBytesMax),
      batch.count < Self.batchCountMax,
      let words = try feed.next()
    {
      let change = SourceChange(words, in: database)
      isAsked = isAsked || change.name == "replconf"
      batch += try commands(for: change).map { ($0, feed.offset) }
    }
    let answers = try loader.target.run(batch.map { ($0.change.database, $0.change.words) })
    let now = Timestamp.now.sinceEpoch
    for (item, answer) in zip(batch, answers) { try check(item.change, answer, end: item.end, now: now) }
    let isRepaired = try repair()
    if doubtful.isEmpty { feed.applied = feed.offset }
    if isAsked { feed.acknowledge() }
    return feed.offset > start || isRepaired
  }

  /// Returns what the cluster runs for a change.
  private func commands(for change: SourceChange) throws(NodeError) -> [SourceChange] {
    switch change.name {
    case "select":
      guard let number = UInt64(change.option(1)) else { throw feed.link.unreadable }
      database = number
      return []
    // Nobody reads the cluster yet, and it must take transactions of any size. Messages aren't data.
    case "multi", "exec", "ping", "replconf", "publish", "spublish", "": return []
    // The cluster may have other namespaces, which aren't the source's to flush.
    case "flushall":
      loader.forgetMissing()
      return ImportTarget.databases(probe.databaseCount).map {
        SourceChange([Bytes](command: "FLUSHDB"), in: $0)
      }
    default: return [change]
    }
  }

  private func check(_ change: SourceChange, _ answer: RedisAnswer, end: UInt64, now: UInt64) throws {
    count += 1
    let keys = try change.keys ?? probe.keys(of: change)
    let hasExpired = keys.contains { expiries.mayHaveExpired($0, now: now) }
    if !(hasExpired && keys.count == 1 && ["del", "unlink"].contains(change.name)) { writtenOffset = end }
    expiries.follow(change, keys, now: now)
    if keys.isEmpty, let failure = answer.failure {
      if change.name == "function", change.option(1) == "load", let text = change.words.last {
        return loader.report(library: text, failure)
      }
      throw NodeError.notInTime(
        "the source has run \(change.name.uppercased()), which can't be followed: \(failure). "
          + "Run the import again with --flush")
    }
    if change.name == "xclaim" { readStreams.formUnion(keys) }
    let isTainted = keys.contains { doubtful.contains($0) || loader.missing.contains($0.hashValue) }
    // SORT can read any key through a pattern.
    guard
      isTainted || change.isContradicted(by: answer) || hasExpired && !change.replacesKeys
        || change.name == "sort"
    else { return }
    doubtful.formUnion(keys)
    guard doubtful.count <= Self.doubtfulMax else {
      throw NodeError.notInTime(
        "more than \(Self.doubtfulMax) keys must be copied again; import at a quieter time, with --flush")
    }
  }

  /// Replaces the keys that were read from the source, if the changes have reached that point.
  private func repair() throws -> Bool {
    guard let due = copies, feed.offset >= due.offset else { return false }
    copies = nil
    // A source that has gone back in time can't vouch for the present values.
    guard feed.offset == due.offset else { return false }
    for (key, dump, expiry) in due.values {
      expiries.set(nil, of: key, now: 0)
      try loader.replace(key, with: dump, expiry: expiry)
      doubtful.remove(key)
    }
    try loader.settle()
    _ = try loader.target.run(due.positions)
    readStreams.subtract(due.streams)
    return true
  }
}
