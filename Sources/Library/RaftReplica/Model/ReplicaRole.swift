import RaftCore

/// A replica's role, as clients and operators see it.
public enum ReplicaRole: String, Hashable, Sendable {
  /// Leads the cluster.
  case leader
  /// Follows the leader and votes.
  case follower
  /// Campaigns, or asks whether a campaign would succeed.
  case candidate
  /// Follows without a vote. A node that is waiting for its cluster to be bootstrapped is also a learner.
  case learner
}
