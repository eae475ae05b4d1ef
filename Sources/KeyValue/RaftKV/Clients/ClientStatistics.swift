import RaftCore
import RaftServer
import RaftTransport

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
  /// The number of clients that were disconnected because all clients together took too much memory.
  var evictedClients: UInt64 = 0
  let byCommand = CommandCounts()
  /// These counts aren't reset, because metrics show them.
  let namespaces = NamespaceTraffic()
  /// The number of keys that had expired at the last reset.
  private(set) var expiredBefore: UInt64 = 0

  /// The latest requests that were rejected because of missing permissions.
  var denials = DenialLog()

  /// The requests answered since the node started, for metrics.
  var requests = RequestCounts()

  /// Runs once a second, from the first client on.
  var eachSecond: () -> Void = {}

  private var rate = CommandRate()
  /// The traffic of Redis clients in the last full second.
  private(set) var bytesPerSecond: (received: UInt64, sent: UInt64) = (0, 0)
  private var lastTraffic: (received: UInt64, sent: UInt64, milliseconds: UInt64) = (0, 0, 0)

  package init() {}

  /// Counts a client, and gives the replica access to the request durations.
  func connect(_ client: ClientProtocol, to replica: KeyValueReplica) {
    replica.measureClients { [self, loop = replica.loop] in
      measureTraffic(at: loop.milliseconds)
      eachSecond()
      return requests.durations
    }
    connectedBy[client, default: 0] += 1
    connections &+= 1
  }

  /// Ends a second. The replica asks for the durations that often, so this needs no timer.
  private func measureTraffic(at now: UInt64) {
    let last = exchange(&lastTraffic, with: (byCommand.receivedBytes, byCommand.sentBytes, now))
    let span = last.milliseconds == 0 ? 1_000 : max(now - last.milliseconds, 1)
    bytesPerSecond.received = (lastTraffic.received &- last.received) &* 1_000 / span
    bytesPerSecond.sent = (lastTraffic.sent &- last.sent) &* 1_000 / span
  }

  func disconnect(_ client: ClientProtocol) { connectedBy[client, default: 1] -= 1 }

  func countCommand() { commands &+= 1 }

  func count(_ tally: CompletedRequestCounts) {
    if tally.writes > 0 {
      requests.note(.resp, .write, tally.outcome, times: tally.writes, nanoseconds: tally.nanoseconds)
    }
    guard tally.reads > 0 else { return }
    requests.note(.resp, .read, tally.outcome, times: tally.reads, nanoseconds: tally.nanoseconds)
    (hits, misses) = (hits &+ UInt64(tally.hits), misses &+ UInt64(tally.misses))
  }

  /// Resets the counts, except for the number of connected clients.
  func reset(expired: UInt64) {
    (connections, commands, hits, misses, rejectedConnections) = (0, 0, 0, 0, 0)
    (evictedClients, denials.totals, lastTraffic.received, lastTraffic.sent) = (0, [:], 0, 0)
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

/// The requests of a Redis client that have ended together. A transaction is one request.
struct CompletedRequestCounts {
  let outcome: RequestOutcomeMetricLabel
  /// The time since they arrived.
  let nanoseconds: UInt64
  var reads = 0
  var writes = 0
  var hits = 0
  var misses = 0

  mutating func note(isWrite: Bool) { if isWrite { writes += 1 } else { reads += 1 } }

  /// Counts the values that a read has found and missed.
  @inline(__always)
  mutating func noteValues(in reply: Reply, of info: @autoclosure () -> CommandInfo?) {
    switch reply {
    case .bulk: hits += 1
    case .null: misses += 1
    case .array(let values) where info()?.name == "mget":
      let absent = values.count { if case .null = $0 { true } else { false } }
      (hits, misses) = (hits + values.count - absent, misses + absent)
    default: break
    }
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
    if now > second {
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
