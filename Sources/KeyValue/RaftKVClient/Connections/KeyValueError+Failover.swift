import RaftReplica

// The key-value protocols in the terms of `RequestFailoverState` and `NodeSelector`.

extension RequestFailoverState {
  package mutating func note(_ error: KeyValueError) { note(error.failedAttempt) }

  package mutating func step(after error: KeyValueError, at node: String, among nodes: inout NodeSelector)
    -> Step
  {
    step(after: error.failedAttempt, at: node, among: &nodes)
  }

  package func mayHaveRun(despite error: KeyValueError) -> Bool { mayHaveRun(despite: error.failedAttempt) }
}

extension KeyValueError {
  fileprivate var failedAttempt: RequestFailoverState.Failure {
    let kind: RequestFailoverState.Failure.Kind =
      switch code {
      // After a split, some of the client's nodes may belong to the namespace's new cluster.
      case .namespaceClosed: .rejection
      // During a split, the other nodes may be those of the old cluster.
      case .namespaceMoving: .temporaryEverywhere
      default: isRejection ? .rejection : isTemporary ? .temporary : .permanent
      }
    return .init(kind, mayHaveRun: mayHaveBeenApplied, isVerdict: isVerdict)
  }
}

extension ClusterView {
  init(_ status: NodeResponseMessage) {
    self.init()
    address = status["addr"]?.string ?? ""
    (leader, cluster) = (status["leader"]?.string, status["cluster"]?.string)
    activeSite = status["active_site"]?.string ?? Member.defaultSite
    members = status.objects("members").compactMap { member in
      member["addr"]?.string.map {
        Node(
          address: $0, site: member["site"]?.string ?? Member.defaultSite,
          isReachable: member["reachable"]?.bool == true)
      }
    }
  }
}
