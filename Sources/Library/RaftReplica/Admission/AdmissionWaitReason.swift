/// The reason why a request waits for its turn. Metrics and `INFO` show the raw values, so scripts rely on them.
package enum AdmissionWaitReason: String, CaseIterable, Sendable {
  case writes
  case largeWrites = "large_writes"
  case dataGrowth = "data_growth"
  case eviction
  case flush
  case majorityLag = "majority_lag"
  case memory

  /// What the request waits for.
  package var awaited: String {
    switch self {
    case .writes: "earlier writes to be committed"
    case .largeWrites: "other large writes"
    case .dataGrowth: "other commands that create much data"
    case .eviction: "keys to be evicted or reclaimed"
    case .flush: "the disk to flush earlier changes"
    case .majorityLag: "a majority of the members to apply earlier writes"
    case .memory: "free memory"
    }
  }

  /// The text of the error for a write that has waited in vain.
  package var explanation: String { "the deadline passed while the write waited for \(awaited)" }

  /// Returns the problem of a node at which requests wait long for this reason.
  func problem(at address: String) -> Problem {
    Problem(
      .requestsWaiting, at: address, "Requests at \(address) wait for more than a second, for \(awaited).",
      advice: advice)
  }

  private var advice: String {
    switch self {
    case .writes: "Write less at once, or look for a slow command, disk or link."
    case .largeWrites: "Store smaller values, or fewer large ones at once. They travel one at a time."
    case .dataGrowth: "Send fewer commands that create megabytes, such as COPY or SUNIONSTORE."
    case .eviction: "Write more slowly, or raise maxmemory."
    case .flush: "Write less, or give the node a faster disk."
    case .majorityLag: "Check the disks and the CPU of the other members."
    case .memory:
      "Send fewer large requests at once, or spread them over the nodes. More memory helps up to 2 GiB."
    }
  }
}

/// How much requests have waited for one reason, since the node joined its cluster or started.
package struct AdmissionWaitTotals: Hashable, Sendable {
  package let reason: AdmissionWaitReason
  /// The number of requests that wait now.
  package internal(set) var waiting = 0
  /// The sum of all waiting times.
  package internal(set) var milliseconds: UInt64 = 0
  /// The number of requests that were rejected.
  package internal(set) var rejected: UInt64 = 0

  /// The figures of all reasons before any request has waited.
  static var initial: [AdmissionWaitTotals] {
    AdmissionWaitReason.allCases.map { AdmissionWaitTotals(reason: $0) }
  }
}
