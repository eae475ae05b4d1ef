import RaftServer

enum RequestKind: String, CaseIterable {
  case read
  case write
  /// Any other request, such as a command on the connection, on users, or on the node.
  case other
}

enum RequestOutcomeMetricLabel: String, CaseIterable {
  /// The node answered the request, possibly with an error about the request itself.
  case ok
  /// The node could not execute the request, and it has no effect.
  case notExecuted = "not_executed"
  /// The request may or may not have had an effect.
  case unknown

  init<Value>(_ result: Result<Value, ReplicaError>) {
    switch result {
    case .success: self = .ok
    case .failure(.notExecuted): self = .notExecuted
    case .failure(.unknown): self = .unknown
    }
  }
}

/// The number of requests that a node has answered since it started. Counting allocates no memory.
struct RequestCounts {
  private var counts = [UInt64](
    repeating: 0,
    count: ClientProtocol.allCases.count * RequestKind.allCases.count
      * RequestOutcomeMetricLabel.allCases.count)
  /// The time from the arrival of each read or write to its answer.
  private(set) var durations = RequestDurations()

  private static func position(
    _ client: ClientProtocol, _ kind: RequestKind, _ outcome: RequestOutcomeMetricLabel
  ) -> Int {
    let kinds = (client.position * 3 + kind.position) * 3
    return kinds + outcome.position
  }

  /// Returns the number of requests of a kind with a given outcome.
  func count(_ client: ClientProtocol, _ kind: RequestKind, _ outcome: RequestOutcomeMetricLabel) -> UInt64 {
    counts[Self.position(client, kind, outcome)]
  }

  /// Counts completed requests.
  mutating func note(
    _ client: ClientProtocol, _ kind: RequestKind, _ outcome: RequestOutcomeMetricLabel = .ok, times: Int = 1,
    nanoseconds: UInt64 = 0
  ) {
    guard times > 0 else { return }
    counts[Self.position(client, kind, outcome)] &+= UInt64(times)
    switch kind {
    case .read: durations.reads.record(nanoseconds, times: UInt64(times))
    case .write: durations.writes.record(nanoseconds, times: UInt64(times))
    case .other: break
    }
  }
}

extension ClientProtocol {
  fileprivate var position: Int {
    switch self {
    case .json: 0
    case .resp: 1
    case .http: 2
    }
  }
}

extension RequestKind {
  fileprivate var position: Int {
    switch self {
    case .read: 0
    case .write: 1
    case .other: 2
    }
  }
}

extension RequestOutcomeMetricLabel {
  fileprivate var position: Int {
    switch self {
    case .ok: 0
    case .notExecuted: 1
    case .unknown: 2
    }
  }
}
