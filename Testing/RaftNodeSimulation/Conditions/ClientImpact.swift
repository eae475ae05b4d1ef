/// Something that harms clients, or will at the next failure.
enum ClientImpact: Equatable {
  case down(Int)
  /// The node runs, but its clients can't write or read.
  case unserved(Int)
  /// The node serves, but the others don't count it as a voter.
  case noVote(Int)
  /// A read lacks a write that some node has acknowledged.
  case missingWrites
  case clocksDiffer
  /// Keys with a time of expiry vanish minutes early or late.
  case wrongTime
  case slowDisks
  /// Each write travels to the second site, although the first has a majority.
  case farLeader

  /// The codes of problems that say that there are two clusters, histories or nodes where one should be.
  static let doubles = ["second_cluster", "other_cluster", "conflicting_history", "duplicate_identity"]
  private static let outsiders = [
    "not_founded", "not_admitted", "wrong_peers", "empty_member", "new_incarnation",
  ]

  /// The codes of the problems that would explain it to an operator.
  var codes: [String] {
    switch self {
    case .down: ["no_answer", "stopped", "store_failed", "duplicate_identity"]
    case .unserved:
      ["no_quorum", "no_leader", "cut_off", "lost_entries", "behind", "catching_up"] + Self.outsiders
        + Self.doubles
    case .noVote: Self.outsiders + Self.doubles
    case .missingWrites: Self.doubles
    case .clocksDiffer: ["clock"]
    case .wrongTime: ["cluster_time"]
    case .slowDisks: ["slow_syncs"]
    case .farLeader: ["far_leader"]
    }
  }
}
