import RaftCore
import RaftServer

/// Statistics about a node's clients, for all protocols.
///
/// `@unchecked Sendable`: confined to the node's loop.
package final class ClientStatistics: @unchecked Sendable {
  /// The number of connected clients.
  var connected: Int { connectedBy.values.reduce(0, +) }
  /// The number of connected clients by protocol.
  private(set) var connectedBy: [ClientProtocol: Int] = [:]

  // The following counts start with the node, or with the last reset.
  private(set) var connections: UInt64 = 0
  private(set) var commands: UInt64 = 0
  /// The number of values found by Redis clients outside of transactions.
  private(set) var hits: UInt64 = 0
  /// The number of values that they requested but that were absent.
  private(set) var misses: UInt64 = 0
  /// The number of clients that were turned away because there were too many.
  var rejectedConnections: UInt64 = 0
  let byCommand = CommandCounts()
  /// The number of keys that had expired at the last reset.
  private(set) var expiredBefore: UInt64 = 0

  /// The latest requests that were rejected because of missing rights.
  var denials = DenialLog()

  /// The requests answered since the node started, for metrics.
  var requests = RequestCounts()

  private var rate = CommandRate()

  package init() {}

  /// Counts a client, and gives the replica access to the request durations.
  func connect(_ client: ClientProtocol, to replica: KeyValueReplica) {
    replica.measureClients { [weak self] in self?.requests.durations ?? RequestDurations() }
    connectedBy[client, default: 0] += 1
    connections &+= 1
  }

  func disconnect(_ client: ClientProtocol) { connectedBy[client, default: 1] -= 1 }

  func countCommand() { commands &+= 1 }

  /// Counts the calls of a Redis client that have ended together.
  ///
  /// - Parameters:
  ///   - isTransaction: Whether they are one request.
  ///   - isRepeated: Whether the call has run before, and then waited. It counts as a command only the first time.
  ///   - nanoseconds: The time since they arrived.
  func count(
    _ calls: ArraySlice<KeyValueCall>, _ result: Result<KeyValueOutcome, ReplicaError>, isTransaction: Bool,
    isRepeated: Bool, nanoseconds: UInt64
  ) {
    var replies: [Reply]?
    if case .success(.replies(let found)) = result { replies = found }
    let (outcome, reads) = (
      RequestOutcome(result), isTransaction ? 0 : countReads(among: calls, replies ?? [])
    )
    requests.note(.resp, .read, outcome, times: reads, nanoseconds: nanoseconds)
    requests.note(
      .resp, .write, outcome, times: isTransaction ? 1 : calls.count - reads, nanoseconds: nanoseconds)
    // A transaction whose watched keys have changed has run no command.
    if !isRepeated, replies != nil || outcome != .ok {
      byCommand.note(calls, replies, nanoseconds: nanoseconds)
    }
  }

  /// Counts the values that reads have found and missed, and returns the number of reads.
  private func countReads(among calls: ArraySlice<KeyValueCall>, _ replies: [Reply]) -> Int {
    var (reads, found, missed) = (0, 0, 0)
    for position in calls.indices where calls[position].info?.isWrite == false {
      reads += 1
      guard position < replies.count else { continue }
      switch replies[position] {
      case .bulk: found += 1
      case .null: missed += 1
      case .array(let values) where calls[position].info?.name == "mget":
        let absent = values.count { $0 == .null }
        (found, missed) = (found + values.count - absent, missed + absent)
      default: break
      }
    }
    if reads > 0 { (hits, misses) = (hits &+ UInt64(found), misses &+ UInt64(missed)) }
    return reads
  }

  /// Resets the counts, except for the number of connected clients.
  func reset(expired: UInt64) {
    (connections, commands, hits, misses, rejectedConnections) = (0, 0, 0, 0, 0)
    byCommand.reset()
    expiredBefore = expired
    rate = CommandRate()
  }

  /// Records the current number of commands for ``commandsPerSecond(at:)``.
  func note(_ milliseconds: UInt64) { rate.note(commands, at: milliseconds) }

  /// Returns the number of commands in the last second.
  func commandsPerSecond(at milliseconds: UInt64) -> UInt64 {
    rate.note(commands, at: milliseconds)
    return rate.perSecond(at: milliseconds)
  }
}

/// The growth rate of a count over the last second. It combines the current calendar second with the matching
/// share of the previous one.
struct CommandRate: Hashable, Sendable {
  private var second: UInt64 = 0
  /// The count at the start of the current second, and the latest count.
  private var first: UInt64 = 0
  private var latest: UInt64 = 0
  /// The growth during the previous second.
  private var before: UInt64 = 0

  mutating func note(_ count: UInt64, at milliseconds: UInt64) {
    let now = milliseconds / 1_000
    if now != second {
      before = now == second + 1 ? latest - first : 0
      first = latest
      second = now
    }
    latest = count
  }

  func perSecond(at milliseconds: UInt64) -> UInt64 {
    latest - first + before * (1_000 - milliseconds % 1_000) / 1_000
  }
}
