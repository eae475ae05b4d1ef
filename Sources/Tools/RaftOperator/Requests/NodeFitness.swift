import RaftServer

/// How well a listed node suits a command, best first.
enum NodeFitness: Comparable {
  case serving
  /// The node is down, frozen or busy. A write could get stuck at a frozen node, and run long after its command has ended.
  case doubtful
  /// The node is fenced, or in no cluster. It answers `status` without an error, but a shell that lists both sites would then
  /// see the cluster from before the failover.
  case outsideCluster

  init(_ view: NodeStatus) { self = view.isFenced || view.clusterID == nil ? .outsideCluster : .serving }

  /// Asks a node for its status, for a second at most.
  ///
  /// - Throws: The refusal of the password, because each further attempt would count as another failed login.
  init(of address: String) throws(NodeError) {
    do throws(NodeError) {
      self = Self(
        try NodeStatus(try NodeRequestClient.askOnce(.status, at: address, seconds: 1), of: address))
    } catch {
      switch error {
      case .refused(let failure) where failure.code == "wrong_password": throw error
      case .refused(let failure): self = failure.isTemporary ? .doubtful : .serving
      case .unreachable: self = .doubtful
      default: self = .serving
      }
    }
  }
}
