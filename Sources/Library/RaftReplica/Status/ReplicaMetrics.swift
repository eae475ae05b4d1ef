import RaftCore
import RaftTransport
import Synchronization

/// Measurements of a replica since startup. Together with ``NodeStatus``, they show how well it works.
public struct ReplicaMetrics: Hashable, Sendable {
  /// The number of leaders that the replica has followed, including itself. A leader that is lost and found
  /// again in the same term counts once.
  public internal(set) var leaderChanges: UInt64 = 0
  /// The number of pending writes from callers of this replica.
  public internal(set) var pendingWrites = 0
  /// The number of writes that were rejected and have no effect.
  public internal(set) var refusedWrites: UInt64 = 0
  /// The number of writes whose outcome is unknown.
  public internal(set) var unknownWrites: UInt64 = 0
  /// The time from proposal to outcome for successful writes at this replica.
  public internal(set) var writeDurations = DurationHistogram()
  /// The time that linearizable reads waited before the replica could answer them.
  public internal(set) var readDurations = DurationHistogram()
  /// The time that the store took to make entries durable. Empty with the memory store, and if syncing is
  /// off.
  public internal(set) var syncDurations = DurationHistogram()
  /// The number of snapshots that replaced the replica's state.
  public internal(set) var installedSnapshots: UInt64 = 0
  /// The number of snapshots that this replica, as leader, has sent to members that lagged too far behind.
  public internal(set) var sentSnapshots: UInt64 = 0
  /// The size in bytes of the applied entries kept for members that lack them.
  public internal(set) var logBytes: UInt64 = 0
  /// The size of the files in the replica's directory, in bytes; nil with the memory store.
  public internal(set) var databaseBytes: UInt64?
  /// The delay of the timers on the replica's loop.
  public internal(set) var loopDelays = DurationHistogram()
  /// Measurements of the links to the other members.
  public internal(set) var peers: [PeerMetrics] = []
  /// The number of rejected connections, by reason.
  public internal(set) var refusedConnections = ConnectionRefusals()
  /// The expiry time of the replica's certificate, in seconds since 1970; nil without encryption.
  public internal(set) var certificateExpiry: Int64?
  /// The same for the certificate that clients get instead; nil if there is none.
  package internal(set) var clientsCertificateExpiry: Int64?
  /// The earliest expiry time of a trusted authority, in seconds since 1970; nil without encryption.
  public internal(set) var authorityExpiry: Int64?
  /// The memory of the idempotency keys; nil for the key-value store, and until the replica is in a cluster.
  public internal(set) var idempotencyKeys: IdempotencyKeyUsage?
  /// The number of this replica's writes that were rejected with ``IdempotencyKeyError/tooManyKeys``.
  public internal(set) var rejectedIdempotencyKeys: UInt64 = 0

  fileprivate var latestLedTerm = Term.zero
}

/// Measurements of the link to another member.
public struct PeerMetrics: Hashable, Sendable {
  /// The address of the member.
  public var address: String
  /// The number of bytes sent to the member.
  public var sentBytes: UInt64
  /// The round-trip times of messages to the member, excluding the time that it held them.
  public var roundTrips: DurationHistogram
}

/// The storage for a replica's measurements.
///
/// It is an object so that closures waiting for a response can hold it without holding the replica.
final class ReplicaMetricsStorage {
  var metrics = ReplicaMetrics()
  var board = ActiveProblems()
  var harm = RecurringProblemDetector()
  /// Returns whether clients must log in; nil without a server that has users.
  var needsLogin: (() -> Bool?)?
  var health = MemberHealthTable()
  var clientAddresses = AdvertisedClientAddresses()
  /// Returns the latencies of client requests; nil until a source is set.
  var clientDurations: (() -> RequestDurations)?
  private(set) var traffic: ClientTraffic?
  private var summedUp: (durations: RequestDurations, nanoseconds: UInt64)?

  /// Takes a program's calls for its traffic, because its own state machine has no server that counts requests.
  func measureCalls() {
    clientDurations = { [unowned self] in
      var durations = RequestDurations()
      durations.writes = metrics.writeDurations
      durations.reads = metrics.readDurations
      return durations
    }
  }

  /// Summarizes the requests since the last call.
  func sumUpTraffic(at now: UInt64) {
    guard let durations = clientDurations?() else { return }
    if let summedUp {
      traffic = ClientTraffic(
        from: summedUp.durations, to: durations, nanoseconds: now &- summedUp.nanoseconds)
    }
    summedUp = (durations, now)
  }

  func note(_ event: ReplicaEvent) {
    switch event {
    case .leaderChanged(_?, let term) where term > metrics.latestLedTerm:
      metrics.latestLedTerm = term
      metrics.leaderChanges &+= 1
    case .roleChanged(let role, _): harm.note(role)
    case .snapshotInstalled: metrics.installedSnapshots &+= 1
    default: break
    }
  }

  /// Records the end of a write that began at `begin`, in nanoseconds.
  func writesEnded(_ count: Int, _ error: WriteFailure?, after nanoseconds: UInt64) {
    metrics.pendingWrites -= count
    switch error {
    case nil: return metrics.writeDurations.record(nanoseconds, times: UInt64(count))
    case .replica(.notExecuted), .idempotencyKey: metrics.refusedWrites &+= UInt64(count)
    case .replica(.unknown): metrics.unknownWrites &+= UInt64(count)
    }
    if case .idempotencyKey(.tooManyKeys) = error { metrics.rejectedIdempotencyKeys &+= UInt64(count) }
    if case .replica(let error) = error, error.reason == .deadline || error.reason == .busy {
      harm.hasWriteFailed = true
    }
  }
}
